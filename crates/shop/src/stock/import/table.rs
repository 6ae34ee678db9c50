//! Reads the rows of a table with a header.

use super::{
    columns::{Columns, Header},
    doubts::{self, UNCLEAR_QUANTITY},
    labels::{self, Label},
    named::NamedColumns,
    plan::{Plan, Planner, Row},
    source::{self, Source},
    unknown::{self, NAME_UNITS},
};
use quorate_http::{
    problem::Problem,
    table::{Position, Record, SEPARATORS, Table, UNDECODED, is_undecoded, text},
};
use std::collections::HashMap;

/// The reason for a skipped row, and its text.
type Note = (&'static str, &'static str);

struct Reader<'a> {
    header: Record<'a>,
    columns: Columns,
    planner: Planner,
    /// The units of all rows so far, and of those since the last total.
    sums: [i64; 2],
    /// The units that were left out of each SKU. A total of its locations contains them.
    subtracted: HashMap<String, i128>,
}

/// The plan and its errors both have the headers of the table, so that the caller can name other columns.
pub fn read(file: &str, named: &NamedColumns) -> Result<Plan, Problem> {
    let table = Table::find(file, |row| Header::of(row, named).is_complete());
    let table = table.ok_or_else(|| unknown::no_header(file, named))?;
    let headers = unknown::headers(&table.header);
    match read_rows(table, named) {
        Ok(mut plan) => {
            plan.answer.headers = headers;
            Ok(plan)
        }
        Err(problem) => Err(problem.with("headers", headers.into())),
    }
}

fn read_rows(Table { header, records }: Table<'_>, named: &NamedColumns) -> Result<Plan, Problem> {
    let columns = Columns::of(Header::of(&header, named), records.clone())?;
    let mut planner = Planner::default();
    planner.plan.doubts = columns.doubts(&header);
    planner.plan.answer.columns = columns.by_field(&header);
    if let Some(detail) = columns.locations_note(&header) {
        planner.plan.answer.warnings.note(header.line, "", "locations", &detail);
    }
    let mut reader = Reader { header, columns, planner, sums: [0; 2], subtracted: HashMap::new() };
    for record in records {
        reader.planner.begin_row()?;
        match record {
            Ok(record) => _ = reader.row(&record),
            Err(malformed) => reader.planner.wrong("", Position::line(malformed.line), malformed.detail),
        }
    }
    let mut plan = reader.planner.finish()?;
    if plan.rows.is_empty()
        && plan.answer.refused.is_empty()
        && unknown::is_product_export(&Header::of(&reader.header, named))
    {
        let detail = format!("the file {}", unknown::NO_QUANTITIES);
        plan.answer.warnings.note(reader.header.line, "", "no-quantities", &detail);
    }
    Ok(plan)
}

impl Reader<'_> {
    /// `None` if the row sets nothing.
    fn row(&mut self, record: &Record<'_>) -> Option<()> {
        if self.repeats_header(record) {
            return None;
        }
        self.check_width(record)?;
        self.check_split_numbers(record)?;
        let cell = record.cell(self.columns.sku);
        let cell = if self.columns.is_sku_in_name { source::reference_in(cell).unwrap_or_default() } else { cell };
        let (units, limit) = match self.filled_columns(record, cell) {
            Ok(filled) => filled,
            Err((reason, detail)) => {
                self.planner.plan.answer.skipped.note(record.line, cell, reason, detail);
                return None;
            }
        };
        if self.columns.source.is_other_shop() {
            self.planner.confine_errors_to(text::unescape(cell).unwrap_or(cell));
        }
        let sku = sku(&mut self.planner, cell, position(&self.header, record, self.columns.sku));
        let units = self.units(record, &units);
        let backorder_limit = match limit {
            Some(column) => Some(self.number(record, "backorder_limit", column, false)?),
            None => None,
        };
        let is_count = self.columns.units.is_count;
        self.add(Row::new(record.line, sku?, units?, is_count, backorder_limit), record);
        Some(())
    }

    /// The columns in which the row has units and a backorder limit, or the reason for which it is skipped.
    fn filled_columns(&self, record: &Record<'_>, sku: &str) -> Result<(Vec<usize>, Option<usize>), Note> {
        let Columns { source, units, backorder_limit, flags, .. } = &self.columns;
        let is_filled = |column: &usize| !record.cell(*column).is_empty();
        let newest = units.columns.iter().map(|column| column.new.filter(is_filled).unwrap_or(column.current));
        let mut filled: Vec<_> = newest.filter(is_filled).collect();
        let is_blank = filled.is_empty();
        filled.retain(|column| !source.is_not_tracked(record.cell(*column)));
        let limit = backorder_limit.filter(is_filled);
        match (sku.is_empty(), !flags.is_tracked(record) || filled.is_empty() && limit.is_none()) {
            (true, _) => Err(("no-sku", "the row has no SKU")),
            (_, true) if is_blank && !source.is_other_shop() => Err(("no-quantity", "the row has no quantity")),
            (_, true) => Err(("not-tracked", "the row has no stock of its own")),
            _ => Ok((filled, limit)),
        }
    }

    /// The sum of these columns, if there are any. The outer `None` follows an error.
    fn units(&mut self, record: &Record<'_>, columns: &[usize]) -> Option<Option<i64>> {
        let (field, source) = (self.columns.units.field(), self.columns.source);
        let each: Vec<_> = columns.iter().map(|at| self.number(record, field, *at, source.is_other_shop())).collect();
        let units = each.into_iter().collect::<Option<Vec<_>>>()?.into_iter().reduce(i64::saturating_add);
        let is_wrong = |at: &usize| {
            !record.cell(*at).is_empty() && source.number(self.header.cell(*at), record.cell(*at)).ok() != units
        };
        if let Some(column) = self.columns.units.total.filter(is_wrong) {
            let what = "is not the sum of the locations; correct the row, or remove this column";
            // No shop writes this column, and it can show that the wrong columns are added up.
            self.planner.refuse_file(field, position(&self.header, record, column), what);
            return None;
        }
        Some(units)
    }

    fn number(&mut self, record: &Record<'_>, field: &str, column: usize, is_signed: bool) -> Option<i64> {
        let number = self.columns.source.number(self.header.cell(column), record.cell(column));
        self.planner.number(field, number, is_signed, position(&self.header, record, column))
    }

    fn add(&mut self, mut row: Row, record: &Record<'_>) {
        if self.is_total(&row, record) {
            self.sums[1] = 0;
            return self.planner.plan.totals.push(row);
        }
        if self.check_location(&row, record).is_none() {
            return;
        }
        self.sums = self.sums.map(|sum| sum.saturating_add(row.units.unwrap_or_default()));
        if row.units > Some(0) {
            self.apply_flags(&mut row, record);
        }
        self.exclude_units(&mut row, record);
        let location: Vec<_> = self.columns.location.iter().map(|column| record.cell(*column)).collect();
        self.planner.add(row, &location.join("\n"), position(&self.header, record, self.columns.sku));
    }

    /// Follows the columns that say what the units of a row mean.
    fn apply_flags(&mut self, row: &mut Row, record: &Record<'_>) {
        if self.columns.flags.is_out_of_stock(record) {
            row.units = Some(0);
            let detail = "the file marks these units as out of stock, so they were left out";
            self.planner.plan.answer.warnings.note(row.line, &row.sku, "out-of-stock", detail);
        } else if let Some(column) = self.columns.flags.other_unit(record)
            && !self.columns.are_units_named
        {
            let what = format!("says that the quantity may not be in pieces; to import it as it is, {NAME_UNITS}");
            self.planner.refuse_sku(&row.sku, UNCLEAR_QUANTITY, position(&self.header, record, column), &what);
        }
    }

    /// Leaves out the units that the other program has sold or set aside, if the quantity is known to contain them.
    fn exclude_units(&mut self, row: &mut Row, record: &Record<'_>) {
        let Columns { excluded, source, .. } = &self.columns;
        let Some(units) = &mut row.units else { return };
        match (excluded.units(*source, &self.header, record), excluded.is_subtracted) {
            (Ok((0, _)), _) => {}
            (Ok((count, sold)), true) => {
                row.sold = sold.unsigned_abs();
                *units = units.saturating_sub(count);
                *self.subtracted.entry(row.sku.clone()).or_default() += i128::from(count);
                let detail = format!("{count} units are sold or set aside, and were left out");
                self.planner.plan.answer.warnings.note(row.line, &row.sku, "committed", &detail);
            }
            (Err(column), true) => {
                self.planner.wrong("", position(&self.header, record, column), "must be a whole number");
            }
            _ if *units <= 0 => {}
            _ if self.columns.are_units_named => {
                let detail = "the file shows units as sold or set aside; the chosen column was imported as it is";
                self.planner.plan.answer.warnings.note(row.line, &row.sku, "committed", detail);
            }
            // They may be the shop's own unshipped units, which every count leaves out.
            (Ok((count, _)), false) if row.is_count => row.withheld = count.unsigned_abs(),
            (Ok((count, _)), false) => {
                let what = format!("`{}` {}", row.sku, doubts::withheld(count.unsigned_abs()));
                self.planner.refuse_sku(&row.sku, UNCLEAR_QUANTITY, Position::line(row.line), &what);
            }
            (Err(column), false) => {
                let what =
                    format!("may mean that units are set aside, but is not a number; correct it, or {NAME_UNITS}");
                self.planner.refuse_sku(&row.sku, UNCLEAR_QUANTITY, position(&self.header, record, column), &what);
            }
        }
    }

    /// Skips the total of a SKU's locations, and refuses a row that may be one.
    fn check_location(&mut self, row: &Row, record: &Record<'_>) -> Option<()> {
        let subtracted = self.subtracted.get(&row.sku).copied().unwrap_or(0);
        let sum = self.planner.units_of(&row.sku).map(|units| i128::from(units) + subtracted);
        let is_sum = row.units.is_some_and(|units| units != 0 && sum == Some(units.into()));
        for (index, &column) in self.columns.location.iter().enumerate() {
            let cell = record.cell(column);
            if is_undecoded(cell) {
                self.planner.wrong("location", position(&self.header, record, column), UNDECODED);
                return None;
            }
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
    /// So must a row with `Total` before the column of SKUs, where a spreadsheet may have added up numeric SKUs.
    fn is_total(&self, row: &Row, record: &Record<'_>) -> bool {
        let is_sum = row.units.is_some_and(|units| units != 0 && self.sums.contains(&units));
        let has_label = || labels::is_total(record.cell(0)) && self.planner.units_of(&row.sku).is_none();
        is_sum && (row.sku.split(' ').any(labels::is_total) || has_label())
            || (is_sum || self.columns.source != Source::Export) && labels::is_total(&row.sku)
    }

    fn repeats_header(&self, record: &Record<'_>) -> bool {
        let repeats = |column: usize| record.cell(column).eq_ignore_ascii_case(self.header.cell(column));
        repeats(self.columns.sku) && self.columns.units.columns.iter().all(|column| repeats(column.current))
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
        let mut numbers = columns.units.all().chain(columns.backorder_limit);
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
