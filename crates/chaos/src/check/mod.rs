//! Checks the guarantees of the cluster: one file per invariant.
//!
//! ```text
//! history ─▶ observe: reads after the run ─────▶ Observed ─┐
//!    └─────────────────────────────────────────────────────┴─▶ judge, one per invariant ─▶ Verdict
//! ```
//!
//! The `judge` functions are pure functions of the history and of the later reads. Each is tested with correct and
//! with faulty histories. A check is skipped, with the reason, if a node does not offer the data for it. Data that
//! cannot be read is a violation, since every node must be readable by then.
//!
//! `quorate chaos`, the simulation and the tests with real processes all use these checks.

#[doc(hidden)]
pub mod account;
mod acknowledged;
pub(crate) mod app;
mod charges;
pub(crate) mod feed;
pub(crate) mod flood;
pub mod idempotency;
pub mod linearizable;
pub(crate) mod meanings;
mod memory;
mod money;
pub mod observe;
pub(crate) mod owned_reads;
mod owners;
mod receipts;
pub(crate) mod refused;
pub(crate) mod repairs;
mod replicas;
pub mod responses;
mod sagas;
mod stock;
mod targets;
#[cfg(test)]
pub mod testing;
pub(crate) mod work;

use super::{history::History, verdict::Verdict};
use observe::Observed;
use quorate_test_gateway::{Gateway, Ledger};
use std::time::Duration;

/// Reads all entities of the history and checks every invariant. Call this when every node runs, no fault is active
/// and the load has stopped.
///
/// It changes nothing. It waits until the last order has ended, for [`observe::QUIET_MAX`] at most.
pub async fn check(history: &History, urls: &[String]) -> Vec<Verdict> {
    check_with(history, urls, None, observe::QUIET_MAX).await
}

/// Like [`check`], with a time limit and with the ledger of the payment gateway.
pub async fn check_with(
    history: &History,
    urls: &[String],
    gateway: Option<&Gateway>,
    quiet_max: Duration,
) -> Vec<Verdict> {
    let seen = observe::observe(history, urls, quiet_max).await;
    // Read the ledger last: until the cluster is idle, orders are still being charged.
    let ledger = gateway.map(|gateway| gateway.ledger().clone());
    judge(history, &seen, ledger.as_ref())
}

/// All verdicts, in the order of the report.
#[must_use]
pub fn judge(history: &History, seen: &Observed, ledger: Option<&Ledger>) -> Vec<Verdict> {
    vec![
        acknowledged::judge(history, seen),
        receipts::judge(history, seen),
        linearizable::judge(history, seen),
        stock::judge(history, seen),
        money::judge(history, seen),
        charges::judge(history, seen, ledger),
        sagas::judge(history, seen),
        idempotency::judge(history),
        responses::judge(history),
        replicas::judge(seen),
        owners::judge(history),
        memory::judge(history),
    ]
}

/// The verdicts that need only the samples of the nodes and their hashes, and no recorded requests.
pub(crate) fn judge_nodes(history: &History, seen: &Observed) -> [Verdict; 3] {
    [replicas::judge(seen), owners::judge_claims(history), memory::judge(history)]
}
