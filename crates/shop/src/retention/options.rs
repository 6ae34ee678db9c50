//! The section `[shop]` of the configuration.

use quorate_runtime::config::Invalid;
use serde::{Deserialize, Serialize};
use std::time::Duration;

const AGE_MIN: Duration = Duration::from_secs(1);
const SNAPSHOT_EVERY_MIN: u64 = 10;

/// The settings of the shop. Use the same ones on every node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// The time for which the shop keeps its data. An age counts from the creation of the order, payment or
    /// reservation. See docs/operate/erasure.md#retention.
    pub retention: Retention,
}

/// The time for which the shop keeps its data. An age counts from the creation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Retention {
    /// The age at which orders and payments lose their personal data, at least `1s`. If it is unset, they keep it.
    #[serde(with = "humantime_serde")]
    pub redact_after: Option<Duration>,
    /// The age at which orders, payments and reservations are deleted, at least `redact_after`. If it is unset, they
    /// stay.
    #[serde(with = "humantime_serde")]
    pub delete_after: Option<Duration>,
    /// Also redact and delete orders with units left to ship. Set it if you do not record shipments.
    pub unshipped: bool,
    /// When the history of a SKU's stock has this many events, a snapshot replaces it. The minimum is 10.
    pub stock_snapshot_every: u64,
}

impl Default for Retention {
    fn default() -> Self {
        Self { redact_after: None, delete_after: None, unshipped: false, stock_snapshot_every: 10_000 }
    }
}

impl Retention {
    /// All invalid settings.
    pub fn problems(&self) -> Vec<Invalid> {
        const REDACT: &str = "shop.retention.redact_after";
        const DELETE: &str = "shop.retention.delete_after";
        let mut found = Vec::new();
        for (key, age) in [(REDACT, self.redact_after), (DELETE, self.delete_after)] {
            if age.is_some_and(|age| age < AGE_MIN) {
                found.push(Invalid::new(&[key], "it must be at least 1s", "leave it out to keep the data"));
            }
        }
        if self.redact_after.zip(self.delete_after).is_some_and(|(redact, delete)| redact > delete) {
            let what = "orders would be deleted before they are redacted";
            found.push(Invalid::new(&[REDACT, DELETE], what, "swap the two, or leave one out"));
        }
        if self.stock_snapshot_every < SNAPSHOT_EVERY_MIN {
            let (key, fix) = ("shop.retention.stock_snapshot_every", format!("use at least {SNAPSHOT_EVERY_MIN}"));
            found.push(Invalid::new(&[key], "a stock would store little but snapshots", fix));
        }
        found
    }
}
