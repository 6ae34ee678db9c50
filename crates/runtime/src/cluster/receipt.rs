//! Receipts: their text form, and their check against this node's replica.

use crate::{
    replica::{LogPlace, machine::Found},
    replication::Machine as _,
    request::Receipt,
    routing::InCluster,
};
use quorate_entity::{GroupId, NodeId, ShardId};
use quorate_storage as storage;
use serde::Serialize;
use std::{fmt, str::FromStr};

impl fmt::Display for Receipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}-{:08x}", self.shard, self.term, self.index, self.entry_hash)
    }
}

/// The text is not a receipt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a receipt is a shard, a term, an index and a hash of eight hexadecimal digits, as in 3-2-1047-9c0b7e11")]
pub struct InvalidReceipt;

impl FromStr for Receipt {
    type Err = InvalidReceipt;

    fn from_str(text: &str) -> Result<Self, InvalidReceipt> {
        let mut parts = text.split('-');
        let mut next = || parts.next().ok_or(InvalidReceipt);
        let shard = next()?.parse().map_err(|_| InvalidReceipt)?;
        let term = next()?.parse().map_err(|_| InvalidReceipt)?;
        let index = next()?.parse().map_err(|_| InvalidReceipt)?;
        let entry_hash = u32::from_str_radix(next()?, 16).map_err(|_| InvalidReceipt)?;
        let receipt = Self { shard: ShardId(shard), term, index, entry_hash };
        // Accept only the canonical form: no signs, no leading zeros, nothing after the hash.
        if receipt.to_string() == text { Ok(receipt) } else { Err(InvalidReceipt) }
    }
}

/// One replica's verdict on a receipt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub enum Verdict {
    /// It applied this entry at this position.
    Confirmed,
    /// It applied another entry at this position.
    Contradicted,
    /// It has not applied the log up to this position yet.
    NotAppliedYet,
    /// The position is older than the kept history (`shard.receipts_kept`). Or the shard was restored from a backup:
    /// then the receipt is not from this cluster's log, but may be from the cluster that was backed up. Or the
    /// cluster has moved to more shards since, whose logs begin anew.
    Forgotten,
    /// This node holds no replica of the shard.
    NotAReplica,
}

/// The verdict of one node on a receipt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceiptStatus {
    /// The receipt that was checked.
    pub receipt: Receipt,
    /// The result of the check.
    pub verdict: Verdict,
    /// The node that gave the verdict.
    pub node: Option<NodeId>,
    /// The nodes that hold a replica of the shard. Empty if there is no such shard.
    pub replicas: Vec<NodeId>,
    /// The applied index of this node's replica.
    pub applied_index: Option<u64>,
    /// The last entry in the log of this node's replica, applied or not.
    pub last_log_index: Option<u64>,
    /// The entry that was applied at the receipt's index.
    pub applied: Option<LogPlace>,
}

/// `member` is `None` until the node has joined.
pub fn check(member: Option<InCluster>, receipt: Receipt) -> Result<ReceiptStatus, storage::Error> {
    let group = GroupId(receipt.shard.0);
    let placement = member.as_ref().and_then(|m| m.router.placement(group));
    let placement = placement.filter(|_| group != GroupId::CATALOG);
    let host = member.as_ref().and_then(|m| m.router.host(group)).filter(|_| placement.is_some());
    let has_moved = member.as_ref().is_some_and(|m| m.router.layouts().borrow().has_retired(group));
    let mut status = ReceiptStatus {
        receipt,
        verdict: if has_moved { Verdict::Forgotten } else { Verdict::NotAReplica },
        node: member.map(|m| m.node),
        replicas: placement.map(|p| p.replicas).unwrap_or_default(),
        applied_index: None,
        last_log_index: None,
        applied: None,
    };
    let Some(host) = host else { return Ok(status) };
    // Read the log first: an entry that is missing in it then had not been applied before, either.
    status.last_log_index = Some(host.lag().last_log_index);
    // A barred replica knows again after its refill.
    let found = if host.machine().is_barred() { Found::NotYet } else { host.machine().applied_at(receipt.index)? };
    status.applied_index = Some(host.machine().progress().borrow().1);
    let is_restored = host.machine().was_restored();
    let is_beyond = status.last_log_index.is_some_and(|last| last < receipt.index);
    (status.verdict, status.applied) = match found {
        Found::NotYet if is_restored && is_beyond => (Verdict::Forgotten, None),
        Found::NotYet => (Verdict::NotAppliedYet, None),
        Found::Forgotten => (Verdict::Forgotten, None),
        Found::Applied(place) => match judge(receipt, place) {
            Verdict::Contradicted if is_restored => (Verdict::Forgotten, None),
            verdict => (verdict, Some(place)),
        },
    };
    Ok(status)
}

fn judge(receipt: Receipt, place: LogPlace) -> Verdict {
    let same = (place.term, place.entry_hash) == (receipt.term, receipt.entry_hash);
    if same { Verdict::Confirmed } else { Verdict::Contradicted }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECEIPT: Receipt = Receipt { shard: ShardId(3), term: 2, index: 1047, entry_hash: 0x000b_7e11 };

    #[test]
    fn a_receipt_is_written_in_one_way_only() {
        assert_eq!(RECEIPT.to_string(), "3-2-1047-000b7e11");
        assert_eq!("3-2-1047-000b7e11".parse(), Ok(RECEIPT));
        for bad in [
            "",
            "3-2-1047",
            "3-2-1047-b7e11",
            "3-2-1047-000B7E11",
            "03-2-1047-000b7e11",
            "+3-2-1047-000b7e11",
            "3-2-1047-000b7e11-1",
            "3-2-1047-000b7e11 ",
            "70000-2-1047-000b7e11",
            "3-2-99999999999999999999-000b7e11",
        ] {
            assert_eq!(bad.parse::<Receipt>(), Err(InvalidReceipt), "{bad:?}");
        }
    }

    #[test]
    fn another_term_or_another_hash_contradicts() {
        let place = LogPlace { term: 2, index: 1047, entry_hash: 0x000b_7e11 };
        assert_eq!(judge(RECEIPT, place), Verdict::Confirmed);
        assert_eq!(judge(RECEIPT, LogPlace { term: 3, ..place }), Verdict::Contradicted);
        assert_eq!(judge(RECEIPT, LogPlace { entry_hash: 1, ..place }), Verdict::Contradicted);
    }
}
