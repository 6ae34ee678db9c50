//! Compares the headers of a table with lists of names. A list has spaces between its names, and each name is written
//! as [`column_key`] writes it.

use quorate_http::table::{Record, column_key, is_undecoded};

/// The key of every header that is a question. WooCommerce's `In stock?` holds yes or no.
pub const QUESTION: &str = "?";
/// Ends of names that do not change their meaning, as in `Quantity (pcs)`.
const SUFFIXES: [&str; 7] = ["noteditable", "pcs", "pieces", "units", "stk", "stuck", "ea"];

/// The letters that stand for those with an accent in a key.
const ACCENTED: [&str; 8] = ["a", "c", "e", "i", "n", "o", "u", "ß"];

/// The key of each column of a table.
#[derive(Debug, Clone)]
pub struct Keys(pub Vec<String>);

impl Keys {
    pub fn of(header: &Record<'_>) -> Self {
        let key = |name: &str| if name.ends_with(['?', '？']) { QUESTION.to_owned() } else { column_key(name) };
        Self(header.cells.iter().map(|name| key(name)).collect())
    }

    /// The same keys, in which these columns match no name.
    pub fn without(&self, columns: impl IntoIterator<Item = usize>) -> Self {
        let mut keys = self.clone();
        columns.into_iter().for_each(|at| keys.0[at].clear());
        keys
    }

    /// The columns that have one of the names.
    pub fn all(&self, names: &str) -> Vec<usize> {
        (0..self.0.len()).filter(|at| self.is(*at, names)).collect()
    }

    pub fn first(&self, names: &str) -> Option<usize> {
        (0..self.0.len()).find(|at| self.is(*at, names))
    }

    pub fn has(&self, names: &str) -> bool {
        self.first(names).is_some()
    }

    /// The columns of the first list that has any.
    pub fn best(&self, lists: &[&str]) -> Vec<usize> {
        lists.iter().map(|names| self.all(names)).find(|found| !found.is_empty()).unwrap_or_default()
    }

    pub fn is(&self, column: usize, names: &str) -> bool {
        self.0.get(column).is_some_and(|key| is_among(key, names))
    }
}

/// A letter that could not be decoded matches any letter with an accent. The import would otherwise ignore a damaged
/// header such as `Gezählt`, and read another column in its place.
pub fn is_among(key: &str, names: &str) -> bool {
    if is_undecoded(key) {
        return ACCENTED.iter().any(|letter| is_among(&key.replace(char::REPLACEMENT_CHARACTER, letter), names));
    }
    let is_name = |name: &str| key.strip_prefix(name).is_some_and(|rest| rest.is_empty() || SUFFIXES.contains(&rest));
    names.split_whitespace().any(is_name)
}
