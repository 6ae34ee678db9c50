//! Finds the separator and the header of a table.

use super::{Record, Records, SEPARATORS};

/// The header is among this many rows with content.
const TITLE_ROWS_MAX: usize = 50;
/// The header begins and ends within this many bytes.
const TITLE_BYTES_MAX: usize = 256 << 10;

/// A table's header, and the records below it.
#[derive(Debug)]
pub struct Table<'a> {
    /// The row that names the columns.
    pub header: Record<'a>,
    /// The rows below the header.
    pub records: Records<'a>,
}

impl<'a> Table<'a> {
    /// The table below the first row that `is_header` accepts, with any usual separator or that of a line `sep=;`.
    /// Rows above it are titles.
    pub fn find(text: &'a str, is_header: impl Fn(&Record<'_>) -> bool) -> Option<Self> {
        let start = (0..=TITLE_BYTES_MAX).rev().find_map(|end| text.get(..end.min(text.len())))?;
        let found = declared_separator(text).into_iter().chain(SEPARATORS).filter_map(|separator| {
            let mut titles = Records::new(start, separator).take(TITLE_ROWS_MAX).map_while(Result::ok);
            let position = titles.position(|record| is_header(&record))?;
            let mut records = Records::new(text, separator);
            Some(Self { header: records.nth(position)?.ok()?, records })
        });
        found.min_by_key(|table| table.header.line)
    }
}

/// A header without its letter case, accents, spaces and punctuation: `On hand` and `on_hand` are both `onhand`.
/// A letter that could not be decoded stays U+FFFD.
pub fn column_key(header: &str) -> String {
    let is_letter = |c: &char| c.is_alphanumeric() || *c == char::REPLACEMENT_CHARACTER;
    let letters = header.chars().flat_map(char::to_lowercase).filter(is_letter);
    letters.map(without_accent).collect()
}

fn without_accent(letter: char) -> char {
    match letter {
        'à'..='å' => 'a',
        'ç' => 'c',
        'è'..='ë' => 'e',
        'ì'..='ï' => 'i',
        'ñ' => 'n',
        'ò'..='ö' => 'o',
        'ù'..='ü' => 'u',
        other => other,
    }
}

fn declared_separator(text: &str) -> Option<char> {
    let (word, rest) = text.trim_start_matches('"').split_at_checked(4)?;
    rest.chars().next().filter(|c| word.eq_ignore_ascii_case("sep=") && !['"', '\r', '\n'].contains(c))
}
