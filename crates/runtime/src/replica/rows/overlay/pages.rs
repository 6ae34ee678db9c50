//! The memory of changed rows. It grows page by page, so a row is never moved to make room for another.

use super::spare::Spare;

/// Pages begin small, because a node can have hundreds of shards with few changes.
const PAGE_BYTES_MIN: usize = 1 << 10;
const PAGE_BYTES_MAX: usize = 32 << 10;
/// A larger row gets a page of its own, so that little of each page stays unused.
const SHARED_BYTES_MAX: usize = PAGE_BYTES_MAX / 8;
/// Maximum number of pages that are kept for reuse. Further ones are freed.
const SPARE_PAGES_MAX: usize = 128;

#[derive(Clone, Default)]
pub struct Pages {
    pages: Vec<Vec<u8>>,
    /// The page that takes the next small row.
    open: Option<usize>,
    bytes: usize,
    /// Pages of the largest size.
    spare: Spare<Vec<u8>, SPARE_PAGES_MAX>,
}

impl Drop for Pages {
    fn drop(&mut self) {
        for mut page in self.pages.drain(..).filter(|page| page.capacity() == PAGE_BYTES_MAX) {
            page.clear();
            self.spare.keep(page);
        }
    }
}

impl Pages {
    /// Empty pages, which use the memory of these once they are dropped.
    pub fn successor(&self) -> Self {
        Self { pages: Vec::new(), open: None, bytes: 0, spare: self.spare.clone() }
    }

    pub fn free_spare(&self) {
        self.spare.clear();
    }

    /// Stores the parts one after the other. Returns their page, and their offset in it.
    pub fn push(&mut self, parts: [&[u8]; 3]) -> (u32, u16) {
        let bytes = parts[0].len() + parts[1].len() + parts[2].len();
        let number = match self.open {
            _ if bytes > SHARED_BYTES_MAX => self.add_page(Vec::with_capacity(bytes)),
            Some(open) if self.pages[open].len() + bytes <= self.pages[open].capacity() => open,
            _ => {
                let room = self.bytes.clamp(PAGE_BYTES_MIN, PAGE_BYTES_MAX).max(bytes);
                let new = self.add_page(self.spare.take().unwrap_or_else(|| Vec::with_capacity(room)));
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

    fn add_page(&mut self, page: Vec<u8>) -> usize {
        self.pages.push(page);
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

    #[test]
    fn successor_uses_dropped_pages_until_they_are_freed() {
        let mut pages = Pages::default();
        (0..200).for_each(|_| _ = pages.push([b"p", b"k", &[7; 1000]]));
        let (mut busy, mut idle) = (pages.successor(), pages.successor());
        drop(pages);
        let (page, offset) = busy.push([b"p", b"k", b"v"]);
        assert_eq!((busy.at(page, offset), offset, busy.pages[0].capacity()), (&b"pkv"[..], 0, PAGE_BYTES_MAX));
        idle.free_spare();
        idle.push([b"p", b"k", b"v"]);
        assert_eq!(idle.pages[0].capacity(), PAGE_BYTES_MIN);
    }
}
