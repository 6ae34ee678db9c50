//! The changes that a dry run has found, as the items of a later import.
//!
//! Each item has the version that the dry run saw. So that import does to each SKU what the dry run showed, or refuses
//! the SKU. One condition for the whole file would never hold in a shop that sells all the time.

use super::{RefusedRow, plan::Row};
use crate::stock::{
    Setting, Units,
    change::{Changed, Outcome},
};
use quorate_entity::{Condition, Versions};
use quorate_http::{
    extract::{Params, invalid},
    problem::Problem,
};
use serde::Serialize;
use utoipa::{IntoParams, ToSchema};

/// The query parameters of a dry run.
#[derive(Clone, Copy, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DryRun {
    /// Change nothing, and answer what would happen.
    #[param(value_type = Option<bool>)]
    pub dry_run: bool,
    /// With `dry_run`: the answer also has `changes`.
    #[param(value_type = Option<bool>)]
    pub changes: bool,
}

/// A change that a dry run has found. A JSON import accepts it as an item.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct StockChange {
    /// The SKU that would be created or changed.
    pub sku: String,
    /// Units that are not sold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_hand: Option<u64>,
    /// Units on the shelf.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub counted: Option<u64>,
    /// Absent if the limit stays.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backorder_limit: Option<u64>,
    /// The version of the stock that the dry run saw; 0 for a new SKU.
    pub if_version: u64,
}

impl DryRun {
    pub fn of(params: &mut Params) -> Result<Self, Problem> {
        let asked = Self { dry_run: params.flag("dry_run")?, changes: params.flag("changes")? };
        if asked.changes && !asked.dry_run {
            return Err(invalid("changes", "needs dry_run=true"));
        }
        Ok(asked)
    }
}

impl StockChange {
    /// `None` if the setting changes nothing.
    pub fn of(setting: Setting, previewed: &Changed) -> Option<Self> {
        if previewed.outcome == Outcome::Unchanged {
            return None;
        }
        let (on_hand, counted) = match setting.units {
            Some(Units::OnHand(on_hand)) => (Some(on_hand), None),
            Some(Units::Counted(counted)) => (None, Some(counted)),
            None => (None, None),
        };
        Some(Self {
            sku: previewed.view.sku.clone(),
            on_hand,
            counted,
            backorder_limit: setting.backorder_limit,
            if_version: version_before(previewed),
        })
    }
}

impl Row {
    pub fn condition(&self) -> Condition {
        Condition { one_of: self.if_version.map(|version| Versions::Listed(vec![version])), none_of: None }
    }

    /// The refusal of a row whose condition does not hold.
    pub fn outdated(&self) -> RefusedRow {
        self.refusal("version-mismatch", "has changed since the dry run; check it in another one")
    }
}

/// The version that a dry run has read, as a condition sees it: a removed SKU has 0.
pub fn version_before(previewed: &Changed) -> u64 {
    if previewed.outcome == Outcome::Created { 0 } else { previewed.view.version }
}
