//! Request and response bodies of /v1/inventory.

use super::{Command, Levels, ON_HAND_MAX, Setting, State, Stock, Units, shelf::is_zero, sku};
use crate::{
    fields::{Checks, FieldError},
    openapi::delta,
};
use quorate_http::resource::Shown;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use utoipa::ToSchema;

/// The longest SKU that is its own entity id, in bytes. See [`sku`].
pub const SKU_BYTES_MAX: usize = 64;
/// Maximum number of rows that [`StockRow::validate`] accepts.
const ROWS_MAX: usize = 10_000;
/// The longest reason of an adjustment, in characters.
const REASON_CHARS_MAX: usize = 500;

/// Body of `PUT` and `PATCH /v1/inventory/{sku}`. `PUT` needs `on_hand` or `counted`; neither takes both.
// Numbers are signed so that a negative one is reported as an error of its field.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"on_hand": 100}))]
pub struct SetStock {
    /// Units that are not sold.
    #[serde(default)]
    #[schema(minimum = 0, maximum = 1_000_000_000_000_u64)]
    pub on_hand: Option<i64>,
    /// Units on the shelf. It sets `on_hand` to `counted` − `unshipped`.
    #[serde(default)]
    #[schema(minimum = 0, maximum = 1_000_000_000_000_u64)]
    pub counted: Option<i64>,
    /// Maximum number of units by which `available` can be negative. If absent, `PUT` sets 0 and `PATCH` keeps it.
    #[serde(default)]
    #[schema(minimum = 0, maximum = 1_000_000_000_000_u64)]
    pub backorder_limit: Option<i64>,
}

// Generated clients know the two bodies by these names.
#[derive(ToSchema)]
#[schema(as = PutStock, example = json!({"on_hand": 100}))]
pub(super) struct PutStockBody(
    #[expect(dead_code, reason = "it only describes")]
    #[schema(inline)]
    SetStock,
);

#[derive(ToSchema)]
#[schema(as = UpdateStock, example = json!({"on_hand": 100}))]
pub(super) struct UpdateStockBody(
    #[expect(dead_code, reason = "it only describes")]
    #[schema(inline)]
    SetStock,
);

/// A `PUT` of stock, without a count.
// Numbers are signed so that a negative one is reported as an error of its field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"on_hand": 100}))]
pub struct PutStock {
    /// Units that are not sold, including reserved ones.
    #[schema(minimum = 0, maximum = 1_000_000_000_000_u64)]
    pub on_hand: i64,
    /// Maximum number of units by which `available` can be negative.
    #[serde(default)]
    #[schema(minimum = 0, maximum = 1_000_000_000_000_u64)]
    pub backorder_limit: Option<i64>,
}

/// A `PATCH` of stock, without a count. Fields that are absent stay.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"on_hand": 100}))]
pub struct UpdateStock {
    /// Units that are not sold, including reserved ones.
    #[serde(default)]
    #[schema(minimum = 0, maximum = 1_000_000_000_000_u64)]
    pub on_hand: Option<i64>,
    /// Maximum number of units by which `available` can be negative.
    #[serde(default)]
    #[schema(minimum = 0, maximum = 1_000_000_000_000_u64)]
    pub backorder_limit: Option<i64>,
}

/// A row of an import.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StockRow {
    /// The SKU to set. It is created if it is new.
    #[schema(min_length = 1, max_length = 64, pattern = "^[!-.0-~]+$", example = "mug-blue")]
    pub sku: String,
    /// Units that are not sold, including reserved ones.
    #[schema(minimum = 0, maximum = 1_000_000_000_000_u64)]
    pub on_hand: i64,
    /// If absent, the limit stays.
    #[serde(default)]
    #[schema(minimum = 0, maximum = 1_000_000_000_000_u64)]
    pub backorder_limit: Option<i64>,
}

/// Body of `POST /v1/inventory/import`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"items": [{"sku": "mug-blue", "on_hand": 100}]}))]
#[allow(dead_code, reason = "it only describes")]
pub struct ImportStock {
    /// One row per SKU.
    #[schema(min_items = 1, max_items = 10_000)]
    pub items: Vec<StockRow>,
}

/// Body of `POST /v1/inventory/{sku}/adjustments`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"delta": -2, "reason": "broken"}))]
pub struct AdjustStock {
    /// Must not be 0.
    #[schema(schema_with = delta)]
    pub delta: i64,
    /// Free text that says why the stock changes. It is kept with the adjustment.
    #[schema(min_length = 1, max_length = 500, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub reason: String,
}

/// The stock of one SKU.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = Stock, example = json!({
    "sku": "mug-blue", "on_hand": 98, "reserved": 3, "available": 95, "committed": 2, "backordered": 0,
    "backorder_limit": 0, "unshipped": 2, "version": 9
}))]
#[non_exhaustive]
pub struct StockView {
    /// The stock keeping unit: the name of the item.
    pub sku: String,
    /// Units that are not sold, including reserved ones.
    pub on_hand: u64,
    /// Units that are held for orders and reservations, and not committed yet.
    pub reserved: u64,
    /// `on_hand - reserved - backordered`. Negative if the backorders exceed the free units.
    pub available: i64,
    /// Units taken by orders and reservations. Those that a cancelled order has put back do not count. It rises a
    /// moment after an order is confirmed, and `Prefer: wait` waits for that.
    pub committed: u64,
    /// Units that backorders wait for.
    pub backordered: u64,
    /// Maximum number of units by which `available` can be negative.
    pub backorder_limit: u64,
    /// Units that are sold and still on the shelf. It is absent while the shop cannot add them up from the SKU's
    /// orders, which it does once for data in format 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unshipped: Option<u64>,
    /// Units that customers returned. Absent if there are none.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schema(value_type = Option<u64>)]
    pub returned: u64,
    /// Reserved or unshipped units that the last count has not found. Absent if there are none.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schema(value_type = Option<u64>)]
    pub missing: u64,
    /// Increases with every change. It is also the `ETag`.
    pub version: u64,
}

impl SetStock {
    /// `replaces` is true for a `PUT`.
    pub fn validate(self, replaces: bool) -> Result<Setting, Vec<FieldError>> {
        let mut checks = Checks::default();
        let mut units = |field: &str, value: Option<i64>| {
            value.map(|value| checks.range(field, value, 0, ON_HAND_MAX as i64) as u64)
        };
        let (on_hand, counted) = (units("on_hand", self.on_hand), units("counted", self.counted));
        let backorder_limit = units("backorder_limit", self.backorder_limit).or(replaces.then_some(0));
        match (on_hand, counted) {
            (Some(_), Some(_)) => checks.wrong("counted", "must not be given together with `on_hand`"),
            (None, None) if replaces => checks.wrong("on_hand", "missing field `on_hand`; give it or `counted`"),
            _ => {}
        }
        let units = counted.map(Units::Counted).or(on_hand.map(Units::OnHand));
        checks.finish(Setting { units, backorder_limit, create: replaces })
    }
}

impl PutStock {
    /// Returns `Command::Put`, or all wrong fields. An absent `backorder_limit` means 0.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let on_hand = checks.range("on_hand", self.on_hand, 0, ON_HAND_MAX as i64);
        let limit = self.backorder_limit.unwrap_or(0);
        let limit = checks.range("backorder_limit", limit, 0, ON_HAND_MAX as i64);
        checks.finish(Command::Put { on_hand: on_hand as u64, backorder_limit: limit as u64 })
    }
}

impl UpdateStock {
    /// Returns a `Command::Update` that does not create the SKU, or all wrong fields.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let mut units = |field: &str, value: Option<i64>| {
            value.map(|value| checks.range(field, value, 0, ON_HAND_MAX as i64) as u64)
        };
        let (on_hand, backorder_limit) =
            (units("on_hand", self.on_hand), units("backorder_limit", self.backorder_limit));
        checks.finish(Command::Update { on_hand, backorder_limit, create: false })
    }
}

impl StockRow {
    /// Reports all wrong fields of all rows at once.
    pub fn validate(rows: Vec<Self>) -> Result<Vec<(String, Command)>, Vec<FieldError>> {
        let mut checks = Checks::default();
        if !(1..=ROWS_MAX).contains(&rows.len()) {
            checks.wrong("items", format!("must have 1 to {ROWS_MAX} rows, has {}", rows.len()));
        }
        let (mut seen, mut commands) = (HashSet::new(), Vec::new());
        for (at, row) in rows.into_iter().take(ROWS_MAX).enumerate() {
            checks.sku(format!("items[{at}].sku"), &row.sku);
            let most = ON_HAND_MAX as i64;
            let on_hand = checks.range(format!("items[{at}].on_hand"), row.on_hand, 0, most) as u64;
            let limit = row
                .backorder_limit
                .map(|limit| checks.range(format!("items[{at}].backorder_limit"), limit, 0, most) as u64);
            if !seen.insert(row.sku.clone()) {
                checks.wrong(format!("items[{at}].sku"), "is in the table twice");
            }
            commands.push((row.sku, Command::Update { on_hand: Some(on_hand), backorder_limit: limit, create: true }));
        }
        checks.finish(commands)
    }
}

impl AdjustStock {
    /// Returns `Command::Adjust`, or all wrong fields.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        self.check().map(|(delta, reason)| Command::Adjust { delta, reason })
    }

    pub(crate) fn check(self) -> Result<(i64, String), Vec<FieldError>> {
        let mut checks = Checks::default();
        let most = ON_HAND_MAX as i64;
        if checks.range("delta", self.delta, -most, most) == 0 {
            checks.wrong("delta", "must not be 0");
        }
        checks.text("reason", &self.reason, REASON_CHARS_MAX);
        checks.finish((self.delta, self.reason))
    }
}

impl Shown for Stock {
    type View = StockView;
    const NAMED: &'static str = "stock item";

    fn view(id: &str, state: &State, version: u64) -> Option<StockView> {
        StockView::of(&sku::of_entity_id(id), state, version)
    }
}

impl StockView {
    /// `None` for a SKU that was never put.
    #[doc(hidden)]
    pub fn of(sku: &str, state: &State, version: u64) -> Option<Self> {
        let view = Self::of_levels(sku, &state.levels, version)?;
        Some(Self { unshipped: state.unshipped(), missing: state.shelf.missing, ..view })
    }

    /// From the reply to `Put` or `Adjust`.
    #[doc(hidden)]
    pub fn of_levels(sku: &str, levels: &Levels, version: u64) -> Option<Self> {
        levels.listed.then(|| Self {
            sku: sku.to_owned(),
            on_hand: levels.on_hand,
            reserved: levels.reserved,
            available: levels.available(),
            committed: levels.committed,
            backordered: levels.backordered,
            backorder_limit: levels.backorder_limit,
            unshipped: levels.unshipped(),
            returned: levels.returned,
            missing: 0,
            version,
        })
    }
}
