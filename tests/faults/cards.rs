//! Connects real nodes to the test card gateway, and compares their payments with its ledger.
//!
//! The gateway runs in the test process, so its ledger survives all node kills.

use crate::{harness::Cluster, https::Https};
use quorate_test_gateway::{Gateway, Intent};
use std::{collections::BTreeMap, time::Duration};

/// The timeout of a node's requests to the gateway.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Three nodes that charge cards at `gateway`, whose certificate comes from `https`.
pub async fn cluster_at(gateway: &Gateway, https: &Https) -> Cluster {
    let more = [
        format!("outbound.ca_file={}", https.ca_file().display()),
        format!("gateway.request_timeout={}ms", REQUEST_TIMEOUT.as_millis()),
    ];
    let settings = gateway.settings();
    let arguments: Vec<&str> = settings.iter().chain(&more).flat_map(|key| ["--set", key]).collect();
    Cluster::start_with(3, &arguments).await
}

/// The gateway's intent for each payment. Asserts at most one authorization each, and no protocol violation.
pub fn accounts(gateway: &Gateway) -> BTreeMap<String, Intent> {
    let ledger = gateway.ledger();
    assert_eq!(ledger.offences, Vec::<String>::new());
    let mut accounts = BTreeMap::new();
    for intent in ledger.intents.values() {
        let other = accounts.insert(intent.payment_id.clone(), intent.clone());
        assert_eq!(other, None, "{} was authorized twice", intent.payment_id);
    }
    accounts
}

/// A deterministic hash of `what`, from 0 to `sides` − 1.
pub fn dice(what: &str, sides: u64) -> u64 {
    let hash = blake3::hash(what.as_bytes());
    let (first, _) = hash.as_bytes().split_first_chunk().expect("32 bytes");
    u64::from_le_bytes(*first) % sides
}
