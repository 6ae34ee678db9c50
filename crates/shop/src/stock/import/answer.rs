//! The answer to an import.

use super::{changes::StockChange, plan::Row};
use crate::stock::change::{Changed, Outcome};
use quorate_http::table::excerpt;
use serde::Serialize;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Maximum number of rows in each list of an answer.
const LISTED_MAX: usize = 1000;

/// The result of an import.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, ToSchema)]
pub struct ImportedStock {
    /// Number of SKUs that were created, changed, or already as the file says.
    pub imported: usize,
    /// SKUs that were not imported: for example, because more units are reserved than the row has, or because the
    /// row has two meanings. Each `detail` says what to do.
    pub refused: Vec<RefusedRow>,
    /// True if nothing changed, and the answer says what would.
    pub dry_run: bool,
    /// The header that was read for each of `sku`, `on_hand`, `counted`, `backorder_limit` and `location`.
    #[schema(value_type = BTreeMap<String, String>)]
    pub columns: BTreeMap<&'static str, String>,
    /// SKUs that did not exist before.
    pub created: ImportedRows,
    /// SKUs that existed with other levels.
    pub changed: ImportedRows,
    /// Number of SKUs that were already as the file says.
    pub unchanged: usize,
    /// Rows that set nothing. The reasons are `no-sku`, `no-quantity`, `not-tracked` and `total`.
    pub skipped: NotedRows,
    /// SKUs that were set by `on_hand` and have sold units on the shelf. If the file is a count, import it as `counted`.
    pub unshipped: ImportedRows,
    /// Rows whose units were added up, reduced or left out. The reasons are `locations`, `committed`, `negative`,
    /// `out-of-stock` and `no-quantities`.
    pub warnings: NotedRows,
    /// The headers of a table, which the parameters `column.sku` and so on can name. Absent for JSON. A header of more
    /// than 256 bytes is left out.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<String>,
    /// All SKUs that would be created or changed, if a dry run asks for them. Import them as JSON, so that each SKU
    /// changes as the dry run shows, or is refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changes: Option<Vec<StockChange>>,
}

/// A SKU that an import has refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct RefusedRow {
    /// The SKU of the row.
    #[schema(example = "mug-blue")]
    pub sku: String,
    /// For programs, as in a problem's `reason`.
    #[schema(example = "below-reserved")]
    pub reason: &'static str,
    /// Says why the row was refused, for people.
    pub detail: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, ToSchema)]
pub struct ImportedRows {
    pub count: usize,
    /// The first 1,000.
    pub rows: Vec<ImportedRow>,
}

/// A SKU after the import.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct ImportedRow {
    pub line: usize,
    pub sku: String,
    pub on_hand: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unshipped: Option<u64>,
    /// Reserved or unshipped units that the count has not found. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing: Option<u64>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, ToSchema)]
pub struct NotedRows {
    pub count: usize,
    /// The first 1,000.
    pub rows: Vec<NotedRow>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct NotedRow {
    pub line: usize,
    /// Empty if the row has none.
    pub sku: String,
    #[schema(example = "not-tracked")]
    pub reason: &'static str,
    pub detail: String,
}

impl ImportedStock {
    pub(super) fn add(&mut self, row: &Row, Changed { view, outcome, .. }: Changed) {
        let missing = Some(view.missing).filter(|missing| *missing > 0);
        let shown =
            ImportedRow { line: row.line, sku: view.sku, on_hand: view.on_hand, unshipped: view.unshipped, missing };
        self.imported += 1;
        if row.units.is_some() && !row.is_count && view.unshipped != Some(0) {
            self.unshipped.add(shown.clone());
        }
        match outcome {
            Outcome::Created => self.created.add(shown),
            Outcome::Changed => self.changed.add(shown),
            Outcome::Unchanged => self.unchanged += 1,
        }
    }
}

impl ImportedRows {
    fn add(&mut self, row: ImportedRow) {
        self.count += 1;
        if self.rows.len() < LISTED_MAX {
            self.rows.push(row);
        }
    }
}

impl NotedRows {
    pub(super) fn remove(&mut self, is_obsolete: impl Fn(&NotedRow) -> bool) {
        self.count -= self.rows.extract_if(.., |row| is_obsolete(row)).count();
    }

    pub(super) fn note(&mut self, line: usize, sku: &str, reason: &'static str, detail: &str) {
        self.count += 1;
        if self.rows.len() < LISTED_MAX {
            self.rows.push(NotedRow { line, sku: excerpt(sku), reason, detail: detail.to_owned() });
        }
    }
}
