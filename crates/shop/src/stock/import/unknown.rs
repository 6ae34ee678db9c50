//! Explains why a table has no header that an import can read, and lists the headers that the caller can name.

use super::{columns::Header, named::NamedColumns, source::Source, units::Units};
use quorate_http::{
    problem::Problem,
    table::{Errors, Position, Record, Records, SEPARATORS, Syntax, UNDECODED, excerpt, is_undecoded},
};

/// The header is looked for in this many rows and bytes.
const ROWS_MAX: usize = 50;
const BYTES_MAX: usize = 256 << 10;
/// A longer cell is not offered as the name of a column.
const HEADER_BYTES_MAX: usize = 256;
pub const NAME_SKU: &str = "choose the column of SKUs (`column.sku`)";
pub const NAME_UNITS: &str = "choose the column of units (`column.on_hand` or `column.counted`)";
pub const NO_QUANTITIES: &str = "is Shopify's product export without quantities; import Shopify's inventory export \
                                 (Products > Inventory > Export)";

/// True for Shopify's export of products. It has no quantities if the store has several locations.
pub fn is_product_export(header: &Header<'_>) -> bool {
    header.source == Source::Shopify
        && (header.keys.has("urlhandle") || header.keys.has("handle") && header.keys.has("variantsku"))
}

/// The headers of a table, for a response.
pub fn headers(row: &Record<'_>) -> Vec<String> {
    let names = row.cells.iter().filter(|name| (1..=HEADER_BYTES_MAX).contains(&name.len()));
    names.map(|name| name.clone().into_owned()).collect()
}

pub fn no_header(text: &str, named: &NamedColumns) -> Problem {
    if Syntax::of(text) != Syntax::Delimited {
        let what = "the file is JSON, but its content type is that of a table; send it as application/json, or as \
                    application/jsonl if it has one object on each line";
        return Errors::only("items", Position::default(), what);
    }
    let Some(row) = likely_header(text) else {
        let is_empty = text.chars().all(|c| c.is_whitespace() || SEPARATORS.contains(&c));
        let what =
            if is_empty { "the file is empty" } else { "the file has no header, or a quote in it is not closed" };
        return Errors::only("items", Position::default(), what);
    };
    let header = Header::of(&row, named);
    let line = text.split_inclusive('\n').flat_map(|line| line.trim_end_matches(['\r', '\n']).split('\r'));
    let value = line.map(str::trim).nth(row.line - 1);
    let (field, mut what) = match (header.missing().next(), header.sku_columns().is_empty(), Units::exist(&header)) {
        (Some((parameter, name)), ..) => (parameter, format!("has no column `{}`", excerpt(name))),
        (None, true, true) => ("items", format!("has no known column of SKUs; {NAME_SKU}")),
        (None, false, _) if is_product_export(&header) => ("items", format!("{NO_QUANTITIES}, or {NAME_UNITS}")),
        (None, false, _) => ("items", format!("has no known column of units; {NAME_UNITS}")),
        (None, true, false) => ("items", format!("has no known column of SKUs or units; {NAME_SKU}, and {NAME_UNITS}")),
    };
    if row.cells.iter().any(|cell| is_undecoded(cell)) {
        what = format!("{UNDECODED}. As it was read, it {what}");
    }
    Errors::only(field, Position { value, ..Position::line(row.line) }, &what).with("headers", headers(&row).into())
}

/// The first row with the most words. The row below it must have as many cells, which rules out a wrong separator.
fn likely_header(text: &str) -> Option<Record<'_>> {
    let start = &text[..(0..=BYTES_MAX.min(text.len())).rfind(|end| text.is_char_boundary(*end))?];
    let candidates = SEPARATORS.into_iter().flat_map(|separator| {
        let mut rows = Records::new(start, separator).take(ROWS_MAX).map_while(Result::ok).peekable();
        std::iter::from_fn(move || {
            let row = rows.next()?;
            let words = row.cells.iter().filter(|cell| cell.contains(char::is_alphabetic)).count();
            Some((words.min(rows.peek().map_or(1, |next| next.cells.len())), row))
        })
    });
    let best = candidates.min_by_key(|(words, row)| (std::cmp::Reverse(*words), row.line));
    best.map(|(_, row)| row)
}
