//! The memory of changed rows. It grows page by page, so a row is never moved to make room for another.

/// Pages begin small, because a node can have hundreds of shards with few changes.
const PAGE_BYTES_MIN: usize = 1 << 10;
const PAGE_BYTES_MAX: usize = 32 << 10;
/// A larger row gets a page of its own, so that little of each page stays unused.
const SHARED_BYTES_MAX: usize = PAGE_BYTES_MAX / 8;

#[derive(Clone, Default)]
pub struct Pages {
    pages: Vec<Vec<u8>>,
    /// The page that takes the next small row.
    open: Option<usize>,
    bytes: usize,
}

impl Pages {
    /// Stores the parts one after the other. Returns their page, and their offset in it.
    pub fn push(&mut self, parts: [&[u8]; 3]) -> (u32, u16) {
        let bytes = parts[0].len() + parts[1].len() + parts[2].len();
        let number = match self.open {
            _ if bytes > SHARED_BYTES_MAX => self.add_page(bytes),
            Some(open) if self.pages[open].len() + bytes <= self.pages[open].capacity() => open,
            _ => {
                let new = self.add_page(self.bytes.clamp(PAGE_BYTES_MIN, PAGE_BYTES_MAX).max(bytes));
                *self.open.insert(new)
            }
        };
        let page = &mut self.pages[number];
        let offset = page.len().try_into().expect("a shared page is below 64 KiB");
        parts.iter().for_each(|part| page.extend_from_slice(part));
        self.bytes += bytes;
        (number.try_into().expect("the pages fit into memory"), offset)
    }

    /// The bytes from an offset to the end of its page.
    pub fn at(&self, page: u32, offset: u16) -> &[u8] {
        &self.pages[page as usize][offset as usize..]
    }

    /// The total size of all stored parts.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    fn add_page(&mut self, bytes: usize) -> usize {
        self.pages.push(Vec::with_capacity(bytes));
        self.pages.len() - 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_of_all_sizes_keep_their_bytes_and_leave_little_room_unused() {
        let sizes = [0, 1, 100, SHARED_BYTES_MAX - 2, 7, SHARED_BYTES_MAX - 1, 30, 70_000];
        let values: Vec<_> = (0..=255).zip(sizes.iter().cycle()).map(|(byte, size)| vec![byte; *size]).collect();
        let mut pages = Pages::default();
        let places: Vec<_> = values.iter().map(|value| pages.push([b"p", b"k", value])).collect();
        for ((page, offset), value) in places.into_iter().zip(&values) {
            assert!(pages.at(page, offset).starts_with(&[b"pk", &value[..]].concat()));
        }
        let unused = pages.pages.iter().map(Vec::capacity).sum::<usize>() - pages.bytes();
        assert!(unused < 2 * PAGE_BYTES_MAX, "{unused}");
    }
}
