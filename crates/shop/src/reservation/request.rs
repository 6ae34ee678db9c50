//! The bodies of the `/v1/reservations` routes, and their validation.

use super::Command;
use crate::{
    fields::{Checks, FieldError},
    order::{LINES_MAX, QUANTITY_MAX},
    stock::Leg,
};
use quorate_http::time::duration_ms;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Minimum time that one request can ask for, in milliseconds.
pub const TTL_MIN_MS: u64 = 1000;
/// Maximum time that one request can ask for, in milliseconds.
pub const TTL_MAX_MS: u64 = 24 * 60 * 60 * 1000;

/// Body of `POST /v1/reservations`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"items": [{"sku": "mug-blue", "quantity": 2}], "ttl": "15m"}))]
pub struct MakeReservation {
    /// Lines with the same SKU are merged.
    #[schema(min_items = 1, max_items = 1500)]
    pub items: Vec<ReserveItem>,
    /// Time for which the units are held: a duration such as `15m` or `1h 30m`, from `1s` to `24h`.
    #[schema(example = "15m", pattern = "^[0-9]+(ms|s|m|h|d)( ?[0-9]+(ms|s|m|h|d))*$")]
    pub ttl: String,
}

// The number is signed so that a negative one is reported as an error of its field.
/// One line of a request for a reservation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReserveItem {
    /// The SKU to hold units of.
    #[schema(min_length = 1, max_length = 64, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$", example = "mug-blue")]
    pub sku: String,
    /// Number of units to hold.
    #[schema(value_type = u32, minimum = 1, maximum = 1_000_000)]
    pub quantity: i64,
}

/// Body of `PATCH /v1/reservations/{id}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"items": [{"sku": "mug-blue", "quantity": 3}]}))]
pub struct ChangeReservation {
    /// All items that the reservation should hold. A SKU that is left out is released. Lines with the same SKU are merged.
    #[schema(min_items = 1, max_items = 1500)]
    pub items: Vec<ReserveItem>,
}

/// Body of `POST /v1/reservations/{id}/extend`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"ttl": "15m"}))]
pub struct ExtendReservation {
    /// The new time, counted from now: a duration such as `15m` or `1h 30m`, from `1s` to `24h`.
    #[schema(example = "15m", pattern = "^[0-9]+(ms|s|m|h|d)( ?[0-9]+(ms|s|m|h|d))*$")]
    pub ttl: String,
}

/// A validated request for a reservation. The same SKU can be in it several times.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewReservation {
    /// The units to hold, in the order of the request.
    pub items: Vec<Leg>,
    /// The time for which to hold them, in milliseconds.
    pub ttl_ms: u64,
}

impl MakeReservation {
    /// Reports all wrong fields at once.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let items = check_items(&mut checks, self.items);
        let ttl_ms = check_ttl(&mut checks, &self.ttl);
        checks.finish(Command::Hold(NewReservation { items, ttl_ms }))
    }
}

impl ChangeReservation {
    /// Returns `Command::Change`, or all wrong fields.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let items = check_items(&mut checks, self.items);
        checks.finish(Command::Change { items })
    }
}

impl ExtendReservation {
    /// Returns `Command::Extend`, or the error in `ttl`.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let ttl_ms = check_ttl(&mut checks, &self.ttl);
        checks.finish(Command::Extend { ttl_ms })
    }
}

/// One leg per SKU, sorted: all owners reserve SKUs in the same order. Repeats the checks that the
/// entity relies on, because a command may not come from a validated request.
pub(super) fn merge(items: Vec<Leg>) -> Result<Vec<Leg>, String> {
    if items.is_empty() || items.len() > LINES_MAX {
        return Err(format!("a reservation has 1 to {LINES_MAX} lines"));
    }
    let mut merged: BTreeMap<String, u32> = BTreeMap::new();
    for Leg { sku, quantity } in items {
        if quantity == 0 || i64::from(quantity) > QUANTITY_MAX {
            return Err("a quantity is out of range".to_owned());
        }
        // Cannot overflow: the sum is at most LINES_MAX × QUANTITY_MAX.
        *merged.entry(sku).or_default() += quantity;
    }
    Ok(merged.into_iter().map(|(sku, quantity)| Leg { sku, quantity }).collect())
}

fn check_items(checks: &mut Checks, items: Vec<ReserveItem>) -> Vec<Leg> {
    if items.is_empty() || items.len() > LINES_MAX {
        checks.wrong("items", format!("must have 1 to {LINES_MAX} lines, has {}", items.len()));
    }
    let item = |(at, item): (usize, ReserveItem)| {
        let sku = checks.sku(format!("items[{at}].sku"), &item.sku);
        let quantity = checks.range(format!("items[{at}].quantity"), item.quantity, 1, QUANTITY_MAX);
        Leg { sku, quantity: quantity as u32 }
    };
    items.into_iter().take(LINES_MAX).enumerate().map(item).collect()
}

fn check_ttl(checks: &mut Checks, ttl: &str) -> u64 {
    let ms = duration_ms(ttl).filter(|ms| (TTL_MIN_MS..=TTL_MAX_MS).contains(ms));
    ms.unwrap_or_else(|| {
        let shown: String = ttl.chars().take(40).collect();
        checks.wrong("ttl", format!("must be a duration from \"1s\" to \"24h\", such as \"15m\", is {shown:?}"));
        TTL_MIN_MS
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ttl_can_have_several_units() {
        let extend = ExtendReservation { ttl: "1h 30m".into() }.validate();
        assert!(matches!(extend, Ok(Command::Extend { ttl_ms: 5_400_000 })), "{extend:?}");
    }
}
