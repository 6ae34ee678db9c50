//! [`Window`]: the first entries of a list, in memory.
//!
//! ```text
//! in memory: every entry up to here ─┐
//!   ■ ■ ■ ■ ■ ■ ■ ■ ■ ■ ■ ■ ■ ■ ■ ■ ■│□ □ □ □ □ □ …   only in the shard's rows
//! ```
//!
//! The rest is read when the entries in memory are used up. So the memory in use does not depend on the length of the
//! list, and no entry is read twice.

use quorate_entity::Place;
use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

/// Maximum number of entries in memory.
pub const ENTRIES_MAX: usize = 4096;
/// Number of entries that are read at once.
pub const READ_STEP: usize = 512;

type Entry = (u64, Arc<str>);

pub struct Window {
    entries: BTreeSet<Entry>,
    orders: HashMap<Arc<str>, u64>,
    /// All entries up to this one are in memory; `None`: all entries of the list.
    known_to: Option<Entry>,
}

impl Default for Window {
    /// Nothing is known yet.
    fn default() -> Self {
        Self { entries: BTreeSet::new(), orders: HashMap::new(), known_to: Some((0, "".into())) }
    }
}

impl Window {
    /// Notes the order of an entry, or that it is not in the list. Returns `true` if it is in memory at a new
    /// place.
    pub fn set(&mut self, id: &Arc<str>, order: Option<u64>) -> bool {
        let before = self.remove(id);
        let Some(order) = order else { return false };
        let entry = (order, id.clone());
        if self.known_to.as_ref().is_some_and(|known_to| entry > *known_to) {
            return false;
        }
        self.insert(entry);
        self.truncate(ENTRIES_MAX);
        before != Some(order)
    }

    /// Keeps only the first entries in memory, and at least one.
    pub fn truncate(&mut self, entries_max: usize) {
        while self.entries.len() > entries_max.max(1)
            && let Some((_, dropped)) = self.entries.pop_last()
        {
            self.orders.remove(&dropped);
            self.known_to = self.entries.last().cloned();
        }
    }

    /// Frees the room of the entries that have left.
    pub fn shrink(&mut self) {
        self.orders.shrink_to(2 * self.entries.len());
    }

    pub fn remove(&mut self, id: &str) -> Option<u64> {
        let (id, order) = self.orders.remove_entry(id)?;
        self.entries.remove(&(order, id));
        Some(order)
    }

    fn insert(&mut self, entry: Entry) {
        self.orders.insert(entry.1.clone(), entry.0);
        self.entries.insert(entry);
    }

    /// The first entry. `read` reads entries after a place; it is called when those in memory are used up.
    pub fn first<E>(
        &mut self,
        mut read: impl FnMut(&Place, usize) -> Result<Vec<Place>, E>,
    ) -> Result<Option<(u64, Arc<str>)>, E> {
        while self.entries.is_empty()
            && let Some((order, id)) = &self.known_to
        {
            let found = read(&Place { order: *order, id: id.to_string() }, READ_STEP)?;
            let is_all = found.len() < READ_STEP;
            let last = found.last().map(|place| (place.order, Arc::from(place.id.as_str())));
            found.into_iter().for_each(|place| self.insert((place.order, place.id.into())));
            self.known_to = last.filter(|_| !is_all);
        }
        Ok(self.entries.first().cloned())
    }

    /// The lowest order in memory.
    pub fn lowest(&self) -> Option<u64> {
        self.entries.first().map(|(order, _)| *order)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*};
    use std::convert::Infallible;

    /// The rows of a list, as the shard stores them.
    #[derive(Default)]
    struct Rows(BTreeSet<(u64, String)>);

    impl Rows {
        fn read(&self, after: &Place, limit: usize) -> Result<Vec<Place>, Infallible> {
            let rest = self.0.iter().filter(|(order, id)| (*order, id) > (after.order, &after.id)).take(limit);
            Ok(rest.map(|(order, id)| Place { order: *order, id: id.clone() }).collect())
        }
    }

    fn first(window: &mut Window, rows: &Rows) -> Option<(u64, String)> {
        let Ok(first) = window.first(|after, limit| rows.read(after, limit));
        first.map(|(order, id)| (order, id.to_string()))
    }

    proptest! {
        #[test]
        fn its_first_entry_is_that_of_the_list(
            before in vec((0..50_u64, 0..2000_u32), 0..3000),
            steps in vec((0..2000_u32, prop::option::of(0..60_u64)), 0..300),
        ) {
            let (mut rows, mut window) = (Rows::default(), Window::default());
            let mut orders: HashMap<String, u64> = HashMap::new();
            let mut set = |rows: &mut Rows, id: &str, order: Option<u64>| {
                if let Some(old) = orders.remove(id) {
                    rows.0.remove(&(old, id.to_owned()));
                }
                if let Some(order) = order {
                    orders.insert(id.to_owned(), order);
                    rows.0.insert((order, id.to_owned()));
                }
            };
            before.iter().for_each(|(order, id)| set(&mut rows, &id.to_string(), Some(*order)));
            for (id, order) in steps {
                let id = id.to_string();
                set(&mut rows, &id, order);
                window.set(&id.as_str().into(), order);
                if order == Some(0) {
                    window.truncate(2);
                    prop_assert!(window.entries.len() <= 2);
                }
                prop_assert_eq!(first(&mut window, &rows), rows.0.first().cloned());
                prop_assert!(window.entries.len() <= ENTRIES_MAX);
                if let Some((_, id)) = first(&mut window, &rows) {
                    set(&mut rows, &id, None);
                    window.remove(&id);
                }
            }
        }
    }

    #[test]
    fn a_long_list_is_read_in_parts_and_its_window_is_bounded() {
        let (mut rows, mut window) = (Rows::default(), Window::default());
        assert_eq!(first(&mut window, &rows), None);
        assert!(window.known_to.is_none());
        for number in 0..ENTRIES_MAX as u64 + 1000 {
            let id = format!("{number:05}");
            rows.0.insert((number, id.clone()));
            window.set(&id.as_str().into(), Some(number));
        }
        assert!(window.entries.len() == ENTRIES_MAX && window.known_to.is_some());
        let mut seen = 0;
        while let Some((order, id)) = first(&mut window, &rows) {
            assert_eq!(order, seen);
            rows.0.remove(&(order, id.clone()));
            window.remove(&id);
            seen += 1;
        }
        assert_eq!(seen, ENTRIES_MAX as u64 + 1000);
    }
}
