//! The checked rows of a file, one per SKU. The readers of tables and of JSON share these rules.

use super::{ImportedStock, RefusedRow, doubts::Doubts};
use crate::stock::{ON_HAND_MAX, Setting, Units, sku};
use quorate_http::{
    problem::Problem,
    table::{Errors, Position, UNDECODED, excerpt, is_undecoded},
};
use std::collections::HashMap;

/// Maximum number of SKUs of an import.
const SKUS_MAX: usize = 100_000;
/// Maximum number of rows of a file, with those that are skipped and those of further locations.
const ROWS_MAX: usize = 500_000;

#[derive(Debug, Default)]
pub struct Plan {
    pub rows: Vec<Row>,
    /// Rows that are totals, unless their SKU exists.
    pub totals: Vec<Row>,
    /// What is known before the stocks answer.
    pub answer: ImportedStock,
    pub doubts: Doubts,
}

#[derive(Debug)]
pub struct Row {
    pub line: usize,
    pub sku: String,
    /// Can be negative in the export of another shop.
    pub units: Option<i64>,
    /// The units that another shop has sold. They are not part of `units`.
    pub sold: u64,
    /// The units of a count that the file has as sold or set aside. They are part of `units`.
    pub withheld: u64,
    pub is_count: bool,
    pub backorder_limit: Option<i64>,
    /// The version that the stock must have; 0 if the SKU must be new.
    pub if_version: Option<u64>,
}

/// Collects the rows and the errors of a file.
#[derive(Debug, Default)]
pub struct Planner {
    pub plan: Plan,
    errors: Errors,
    /// Number of rows that have begun.
    begun: usize,
    /// The index of each SKU in the plan, and the number of its first location.
    skus: HashMap<String, (usize, usize)>,
    locations: HashMap<[u8; 32], usize>,
    /// The line of each further location of a SKU.
    further: HashMap<(usize, usize), usize>,
    /// The SKU of the current row, if its errors do not refuse the whole file.
    confined_to: Option<String>,
    /// The first such error of each SKU.
    refused: HashMap<String, RefusedRow>,
}

impl Row {
    /// A row of which no unit is sold or set aside.
    pub fn new(line: usize, sku: String, units: Option<i64>, is_count: bool, backorder_limit: Option<i64>) -> Self {
        Self { line, sku, units, sold: 0, withheld: 0, is_count, backorder_limit, if_version: None }
    }

    /// The row's SKU stays as it is. `what` continues a sentence that begins with the SKU.
    pub fn refusal(&self, reason: &'static str, what: &str) -> RefusedRow {
        RefusedRow { sku: self.sku.clone(), reason, detail: format!("line {}: `{}` {what}", self.line, self.sku) }
    }

    pub fn setting(&self) -> Setting {
        let kind = if self.is_count { Units::Counted } else { Units::OnHand };
        let units = self.units.map(|units| kind(units.max(0).unsigned_abs()));
        let create = units.is_some() && !sku::needs_escaped_path(&self.sku);
        Setting { units, backorder_limit: self.backorder_limit.map(i64::unsigned_abs), create }
    }
}

impl Planner {
    /// Begins the next row. Beyond a limit, the rest of the file is not read.
    pub fn begin_row(&mut self) -> Result<(), Problem> {
        self.begun += 1;
        self.confined_to = None;
        self.check_size()
    }

    /// From now on, an error of the current row refuses only this SKU. The refusal includes the SKU's other rows,
    /// because their sum would lack this one.
    pub fn confine_errors_to(&mut self, text: &str) {
        self.confined_to = Some(sku::normal(text));
    }

    /// Adds an error of the current row, or of one of its fields.
    pub fn wrong(&mut self, field: &str, at: Position<'_>, what: &str) {
        let what = if at.value.is_some_and(is_undecoded) { UNDECODED } else { what };
        self.refuse("invalid-row", field, at, what);
    }

    fn refuse(&mut self, reason: &'static str, field: &str, at: Position<'_>, what: &str) {
        match self.confined_to.clone() {
            Some(sku) => self.refuse_sku(&sku, reason, at, what),
            None => self.refuse_file(field, at, what),
        }
    }

    /// Leaves one SKU as it is, in any kind of file.
    pub fn refuse_sku(&mut self, sku: &str, reason: &'static str, at: Position<'_>, what: &str) {
        self.refused.entry(sku.to_owned()).or_insert_with(|| {
            let detail = Errors::only("", at, what).errors.into_iter().map(|error| error.detail).collect();
            RefusedRow { sku: excerpt(sku), reason, detail }
        });
    }

    /// Adds an error of the current row that is never confined to its SKU.
    pub fn refuse_file(&mut self, field: &str, at: Position<'_>, what: &str) {
        let dot = if field.is_empty() { "" } else { "." };
        self.errors.add(format!("items[{}]{dot}{field}", self.begun - 1), at, what);
    }

    /// The SKU as it is stored, or `None` after an error.
    pub fn sku(&mut self, text: &str, at: Position<'_>) -> Option<String> {
        let sku = sku::normal(text);
        sku::check(&sku).map(|()| sku).map_err(|what| self.wrong("sku", at, &what)).ok()
    }

    /// The number if it is in range, or `None` after an error.
    pub fn number(&mut self, field: &str, number: Result<i64, &str>, is_signed: bool, at: Position<'_>) -> Option<i64> {
        match number {
            Ok(number) if number.unsigned_abs() <= ON_HAND_MAX && (is_signed || number >= 0) => return Some(number),
            Ok(_) => self.wrong(field, at, &format!("must be from 0 to {ON_HAND_MAX}")),
            Err(what) => self.wrong(field, at, what),
        }
        None
    }

    /// The units of a SKU in the rows so far.
    pub fn units_of(&self, sku: &str) -> Option<i64> {
        self.skus.get(sku).and_then(|(index, _)| self.plan.rows[*index].units)
    }

    /// Adds a row. The units of one SKU at several locations are added up. `at` is the position of the SKU.
    pub fn add(&mut self, row: Row, location: &str, at: Position<'_>) {
        let next = self.locations.len();
        let location = *self.locations.entry(blake3::hash(location.as_bytes()).into()).or_insert(next);
        let Some(&(index, first_location)) = self.skus.get(&row.sku) else {
            self.skus.insert(row.sku.clone(), (self.plan.rows.len(), location));
            return self.plan.rows.push(row);
        };
        let first = &mut self.plan.rows[index];
        let differs = first.backorder_limit.zip(row.backorder_limit).is_some_and(|(one, other)| one != other);
        let earlier = match location == first_location || differs {
            true => Some(first.line),
            false => self.further.insert((index, location), row.line),
        };
        if let Some(line) = earlier {
            return self.refuse("duplicate-sku", "sku", at, &format!("is in the table twice: also on line {line}"));
        }
        first.units = [first.units, row.units].into_iter().flatten().reduce(i64::saturating_add);
        first.sold = first.sold.saturating_add(row.sold);
        first.withheld = first.withheld.saturating_add(row.withheld);
        first.backorder_limit = first.backorder_limit.or(row.backorder_limit);
        let detail = format!("the units of this location were added to those of line {}", first.line);
        self.plan.answer.warnings.note(row.line, &row.sku, "locations", &detail);
    }

    pub fn finish(mut self) -> Result<Plan, Problem> {
        if self.begun == 0 {
            return Err(Errors::only("items", Position::default(), "the file has no rows"));
        }
        self.check_size()?;
        self.errors.finish()?;
        self.plan.rows.retain(|row| !self.refused.contains_key(&row.sku));
        self.plan.totals.retain(|row| !self.refused.contains_key(&row.sku));
        self.plan.answer.warnings.remove(|row| !row.sku.is_empty() && self.refused.contains_key(&row.sku));
        self.plan.answer.refused = self.refused.into_values().collect();
        for row in self.plan.rows.iter().filter(|row| row.units.is_some_and(|units| units < 0)) {
            let detail = format!("the stock of {} was imported as 0", row.units.unwrap_or_default());
            self.plan.answer.warnings.note(row.line, &row.sku, "negative", &detail);
        }
        Ok(self.plan)
    }

    fn check_size(&self) -> Result<(), Problem> {
        if self.plan.rows.len().max(self.plan.totals.len()).max(self.refused.len()) <= SKUS_MAX
            && self.begun <= ROWS_MAX
        {
            return Ok(());
        }
        let what = format!("an import has at most {SKUS_MAX} SKUs in at most {ROWS_MAX} rows; split the file");
        Err(Errors::only("items", Position::default(), &what))
    }
}
