//! Reads the rows of a table with a header.

use super::{
    columns::{Columns, Source},
    labels::{self, Label},
    plan::{Plan, Planner, Row},
};
use quorate_http::{
    problem::Problem,
    table::{Decoded, Errors, Position, Record, SEPARATORS, Table, text, whole_number},
};

/// Quantities of products without a stock of their own, in Shopify and in WooCommerce.
const NOT_TRACKED: [&str; 2] = ["not stocked", "parent"];

struct Reader<'a> {
    header: Record<'a>,
    columns: Columns,
    planner: Planner,
    /// The units of all rows so far, and of those since the last total.
    sums: [i64; 2],
}

pub fn read(file: &Decoded<'_>) -> Result<Plan, Problem> {
    let Table { header, records } = Table::find(&file.text, Columns::is_header).ok_or_else(|| no_header(&file.text))?;
    let (columns, mut planner) = (Columns::of(&header)?, Planner::new(file.is_guessed));
    planner.plan.answer.columns = columns.named(&header);
    if let Some(detail) = columns.warning(&header) {
        planner.plan.answer.warnings.note(header.line, "", "locations", &detail);
    }
    let mut reader = Reader { header, columns, planner, sums: [0; 2] };
    for record in records {
        reader.planner.begin_row()?;
        match record {
            Ok(record) => _ = reader.row(&record),
            Err(malformed) => reader.planner.wrong("", Position::line(malformed.line), malformed.detail),
        }
    }
    reader.planner.finish()
}

impl Reader<'_> {
    /// `None` if the row sets nothing.
    fn row(&mut self, record: &Record<'_>) -> Option<()> {
        if self.repeats_header(record) {
            return None;
        }
        self.check_width(record)?;
        self.check_split_numbers(record)?;
        let Self { header, columns, planner, .. } = self;
        let at = |column| position(header, record, column);
        let cell = record.cell(columns.sku);
        let is_tracked = columns.tracker.is_none_or(|column| !record.cell(column).is_empty());
        let new_units = columns.new_units.filter(|column| !record.cell(*column).is_empty());
        let mut filled = new_units.map_or_else(|| columns.units.clone(), |column| vec![column]);
        filled.retain(|column| !record.cell(*column).is_empty());
        let is_blank = filled.is_empty();
        filled.retain(|column| !NOT_TRACKED.iter().any(|word| record.cell(*column).eq_ignore_ascii_case(word)));
        let limit = columns.backorder_limit.filter(|column| !record.cell(*column).is_empty());
        let skip = match (cell.is_empty(), !is_tracked || filled.is_empty() && limit.is_none()) {
            (true, _) => Some(("no-sku", "the row has no SKU")),
            (_, true) if is_blank && columns.source != Source::OtherShop => {
                Some(("no-quantity", "the row has no quantity"))
            }
            (_, true) => Some(("not-tracked", "the product has no stock of its own here")),
            _ => None,
        };
        if let Some((reason, detail)) = skip {
            planner.plan.answer.skipped.note(record.line, cell, reason, detail);
            return None;
        }

        let sku = sku(planner, cell, at(columns.sku));
        let mut number = |field, column, is_signed| {
            let cell = record.cell(column);
            planner.number(field, whole_number(text::unescape(cell).unwrap_or(cell)), is_signed, at(column))
        };
        let is_signed = columns.source == Source::OtherShop;
        let units: Vec<_> = filled.iter().map(|column| number(columns.units_field(), *column, is_signed)).collect();
        let backorder_limit = match limit {
            Some(column) => Some(number("backorder_limit", column, false)?),
            None => None,
        };
        let units = units.into_iter().collect::<Option<Vec<_>>>()?.into_iter().reduce(i64::saturating_add);
        let is_wrong = |total: &str| !total.is_empty() && whole_number(total).ok() != units;
        if let Some(column) = columns.total.filter(|column| is_wrong(record.cell(*column))) {
            let what = "is not the sum of the locations; correct the row, or remove this column";
            planner.wrong(columns.units_field(), at(column), what);
            return None;
        }
        let row = Row { line: record.line, sku: sku?, units, is_count: columns.is_count, backorder_limit };
        self.add(row, record);
        Some(())
    }

    fn add(&mut self, row: Row, record: &Record<'_>) {
        if self.is_total(&row) {
            self.sums[1] = 0;
            return self.planner.plan.totals.push(row);
        }
        if self.check_location(&row, record).is_none() {
            return;
        }
        self.sums = self.sums.map(|sum| sum.saturating_add(row.units.unwrap_or_default()));
        let location: Vec<_> = self.columns.location.iter().map(|column| record.cell(*column)).collect();
        self.planner.add(row, &location.join("\n"), position(&self.header, record, self.columns.sku));
    }

    /// Skips the total of a SKU's locations, and refuses a row that may be one.
    fn check_location(&mut self, row: &Row, record: &Record<'_>) -> Option<()> {
        let is_sum = row.units.is_some_and(|units| units != 0 && self.planner.units_of(&row.sku) == Some(units));
        for (index, &column) in self.columns.location.iter().enumerate() {
            let cell = record.cell(column);
            // A bin is often empty.
            let is_unnamed_sum = index == 0 && cell.is_empty() && is_sum;
            match (Label::of_cell(cell), is_sum) {
                (Label::Location, _) if !is_unnamed_sum => continue,
                (Label::Total, _) | (Label::Unclear, true) => {
                    let detail = "the row is a total of locations; if it is a location, rename it";
                    self.planner.plan.answer.skipped.note(row.line, &row.sku, "total", detail);
                }
                _ => {
                    let what = "can be a location or a total; remove the row, or give the location another name";
                    self.planner.wrong("location", position(&self.header, record, column), what);
                }
            }
            return None;
        }
        Some(())
    }

    /// A row `Total` is a total. A row such as `Total mugs`, or any row of our own export, must also hold the sum.
    fn is_total(&self, row: &Row) -> bool {
        let is_sum = row.units.is_some_and(|units| units != 0 && self.sums.contains(&units));
        is_sum && row.sku.split(' ').any(labels::is_total)
            || (is_sum || self.columns.source != Source::Export) && labels::is_total(&row.sku)
    }

    fn repeats_header(&self, record: &Record<'_>) -> bool {
        let repeats = |column: &usize| record.cell(*column).eq_ignore_ascii_case(self.header.cell(*column));
        repeats(&self.columns.sku) && self.columns.units.iter().all(repeats)
    }

    /// Refuses a number such as `1,234` whose rest is in a column without a name.
    fn check_split_numbers(&mut self, record: &Record<'_>) -> Option<()> {
        let Self { header, columns, planner, .. } = self;
        let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let is_split = |column: &usize| {
            header.cell(column + 1).is_empty()
                && record.cell(*column).ends_with(|c: char| c.is_ascii_digit())
                && record.cell(column + 1).splitn(2, '.').all(is_digits)
        };
        let mut numbers = columns.units.iter().copied().chain(columns.new_units).chain(columns.backorder_limit);
        let Some(column) = numbers.find(is_split) else { return Some(()) };
        let at = Position { value: Some(record.cell(column + 1)), ..position(header, record, column) };
        let what = "follows in a column without a name and can be the rest of the number; write the number without a \
                    separator, or name that column";
        planner.wrong("", at, what);
        None
    }

    /// Refuses a row whose cells may be in the wrong columns.
    fn check_width(&mut self, record: &Record<'_>) -> Option<()> {
        let width = self.header.cells.len();
        let has_other_separator = |cell: &str| SEPARATORS.iter().any(|c| cell.split(*c).count() == width);
        let (value, what) = match (&record.cells[..], record.cells.iter().skip(width).find(|cell| !cell.is_empty())) {
            (_, Some(cell)) => (cell, "is beyond the last column; put a cell that contains the separator in quotes"),
            ([cell], _) if has_other_separator(cell) => (cell, "has another separator than the header"),
            _ => return Some(()),
        };
        self.planner.wrong("", Position { value: Some(value), ..Position::line(record.line) }, what);
        None
    }
}

fn sku(planner: &mut Planner, cell: &str, at: Position<'_>) -> Option<String> {
    let what = match text::unescape(cell) {
        Some(text) => return planner.sku(text, at),
        None if text::is_scientific(cell) => {
            "is a number that a spreadsheet has shortened; format the column as text, and enter it again"
        }
        None if text::is_error(cell) => "is the error of a formula; if it is a SKU, write `'` before it",
        None => return planner.sku(cell, at),
    };
    planner.wrong("sku", at, what);
    None
}

fn position<'a>(header: &'a Record<'_>, record: &'a Record<'_>, column: usize) -> Position<'a> {
    Position { line: Some(record.line), column: Some(header.cell(column)), value: Some(record.cell(column)) }
}

fn no_header(text: &str) -> Problem {
    let Some((at, first)) = text.split_inclusive('\n').enumerate().find(|(_, line)| !line.trim().is_empty()) else {
        return Errors::only("items", Position::default(), "the file is empty");
    };
    let what = "is no header, and none follows; name one column `sku`, and one `on_hand` or `counted`";
    Errors::only("items", Position { value: Some(first.trim()), ..Position::line(at + 1) }, what)
}
