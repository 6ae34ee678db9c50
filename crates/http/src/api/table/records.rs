//! Splits delimited text into records.
//!
//! The crate `csv` does not fit files that people edit: it counts no lines that end in CR, takes a quote after a space
//! for text, and lets a quote that is never closed swallow the rest of the file without an error.

use std::borrow::Cow;

/// The usual separators of cells.
pub const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];
/// Maximum number of cells of a record: the number of columns of a spreadsheet.
const CELLS_MAX: usize = 16_384;

/// One row of a table.
#[derive(Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// The line on which it begins, from 1.
    pub line: usize,
    /// Without quotes, and without white space around them.
    pub cells: Vec<Cow<'a, str>>,
}

/// A record whose end cannot be found. No record follows it.
#[derive(Debug, PartialEq, Eq)]
pub struct Malformed {
    /// The line at which reading stopped, from 1.
    pub line: usize,
    /// Says what is wrong, for people.
    pub detail: &'static str,
}

/// The records of a text that have content. Lines end in LF, CRLF or CR.
#[derive(Debug, Clone)]
pub struct Records<'a> {
    rest: &'a str,
    line: usize,
    separator: char,
}

impl Record<'_> {
    /// The cell of a column; empty if the record is shorter.
    pub fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", |cell| cell)
    }
}

impl<'a> Iterator for Records<'a> {
    type Item = Result<Record<'a>, Malformed>;

    fn next(&mut self) -> Option<Self::Item> {
        while !self.rest.is_empty() {
            match self.record() {
                Ok(record) if record.cells.iter().all(|cell| cell.is_empty()) => {}
                Ok(record) => return Some(Ok(record)),
                Err(detail) => {
                    self.rest = "";
                    return Some(Err(Malformed { line: self.line, detail }));
                }
            }
        }
        None
    }
}

impl<'a> Records<'a> {
    /// Reads `text` from its first line, with `separator` between the cells.
    pub fn new(text: &'a str, separator: char) -> Self {
        Self { rest: text, line: 1, separator }
    }

    fn record(&mut self) -> Result<Record<'a>, &'static str> {
        let mut record = Record { line: self.line, cells: Vec::new() };
        while record.cells.len() < CELLS_MAX {
            let cell = self.quoted_cell()?;
            record.cells.push(cell.unwrap_or_else(|| self.bare_cell()));
            let Some(rest) = self.rest.strip_prefix(self.separator) else {
                self.rest = self.rest.strip_prefix("\r\n").or(self.rest.get(1..)).unwrap_or_default();
                self.line += 1;
                return Ok(record);
            };
            self.rest = rest;
        }
        Err("the row has more than 16384 cells")
    }

    fn bare_cell(&mut self) -> Cow<'a, str> {
        let (cell, rest) = self.rest.split_at(self.rest.find(|c| self.ends_cell(c)).unwrap_or(self.rest.len()));
        self.rest = rest;
        trim(cell).into()
    }

    /// `None` if the cell is not in quotes. Quotes around a part of it are text, as in `"Big" mug`.
    fn quoted_cell(&mut self) -> Result<Option<Cow<'a, str>>, &'static str> {
        const OPEN: &str = "a cell begins with a quote that is not closed; close it, or remove it";
        let Some(inside) = self.skip_spaces(self.rest).strip_prefix('"') else { return Ok(None) };
        let (text, after) = split_at_closing_quote(inside).ok_or(OPEN)?;
        let (rest, lines) = (self.skip_spaces(after), line_ends(text));
        if rest.starts_with(|c| !self.ends_cell(c)) {
            return if text.contains(|c| self.ends_cell(c)) { Err(OPEN) } else { Ok(None) };
        }
        (self.rest, self.line) = (rest, self.line + lines);
        let text = trim(text);
        Ok(Some(if text.contains('"') { text.replace("\"\"", "\"").into() } else { text.into() }))
    }

    fn ends_cell(&self, c: char) -> bool {
        c == self.separator || c == '\n' || c == '\r'
    }

    fn skip_spaces(&self, text: &'a str) -> &'a str {
        text.trim_start_matches(|c| is_padding(c) && !self.ends_cell(c))
    }
}

/// The number of line ends in a text: LF, CRLF or CR.
pub fn line_ends(text: &str) -> usize {
    text.matches('\n').count() + text.matches('\r').count() - text.matches("\r\n").count()
}

/// The text before and after the first quote that is not doubled.
fn split_at_closing_quote(text: &str) -> Option<(&str, &str)> {
    let mut from = 0;
    loop {
        let quote = from + text[from..].find('"')?;
        if !text[quote + 1..].starts_with('"') {
            return Some((&text[..quote], &text[quote + 1..]));
        }
        from = quote + 2;
    }
}

/// The text without white space and invisible characters around it.
pub fn trim(text: &str) -> &str {
    text.trim_matches(is_padding)
}

/// White space, and the invisible characters that copied text, joined files and old exports leave.
fn is_padding(c: char) -> bool {
    c.is_whitespace() || matches!(c, '\0' | '\u{1a}' | '\u{200b}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*, test_runner::RngSeed};

    fn read(text: &str) -> Vec<Result<(usize, String), usize>> {
        let shown = |record: Record<'_>| (record.line, record.cells.join("|"));
        Records::new(text, ',').map(|record| record.map(shown).map_err(|malformed| malformed.line)).collect()
    }

    #[test]
    fn records_have_the_lines_of_an_editor() {
        let rows = [(1, "a|b"), (4, "c\r\nd|e"), (6, "f, g|h\"i"), (7, "\"Big\" mug|12\" pot")];
        let text = "a,b\r\r , \n\"c\r\nd\",e\r\n \"f, g\" , \"h\"\"i\"\n\"Big\" mug,12\" pot";
        assert_eq!(read(text), rows.map(|(line, cells)| Ok((line, cells.to_owned()))));
    }

    #[test]
    fn an_open_quote_swallows_no_rows() {
        for text in ["a\n\"b,1\nc,2\n", "a\n\"b,1\n\"c\",2\n"] {
            assert_eq!(read(text), [Ok((1, "a".to_owned())), Err(2)], "{text}");
        }
    }

    #[test]
    fn a_row_has_a_bounded_number_of_cells() {
        assert_eq!(read(&"a,".repeat(CELLS_MAX)), [Err(1)]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn what_a_csv_writer_wrote_is_read_back(rows in vec(vec("[aö\",]([aö\",; \r\n]{0,4}[a\"])?", 3), 1..5)) {
            let mut writer = csv::Writer::from_writer(Vec::new());
            rows.iter().for_each(|row| writer.write_record(row).expect("in memory"));
            let text = String::from_utf8(writer.into_inner().expect("in memory")).expect("UTF-8");
            let read: Vec<_> = Records::new(&text, ',').map(|record| record.expect("well-formed").cells).collect();
            prop_assert_eq!(read, rows);
        }
    }
}
