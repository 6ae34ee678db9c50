//! Evidence of the data that a node holds: receipts, state hashes, violations.
//!
//! Each response is about this node's own replicas. To learn what the cluster holds, a client asks every
//! node and counts the answers, as `quorate verify` does.

use crate::{
    api::{
        Api,
        extract::{Params, invalid},
        problem::{Code, Problem},
        reply::List,
        schemas::ProblemResponse,
        time::rfc3339,
    },
    routes,
    routes::Routes,
};
use axum::{
    Json,
    extract::{Path, State},
    http::Uri,
};
use quorate_entity::{EntityKey, GroupId, ShardId};
use quorate_runtime::cluster::{Finding, LogPlace, Mark, Receipt, ReceiptStatus, ShardHash, Verdict, Violation};
use serde::Serialize;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![receipt, state_hashes, violations]
}

/// A receipt as one node sees it.
#[derive(Serialize, ToSchema)]
#[schema(as = ReceiptStatus)]
pub struct ReceiptView {
    #[schema(example = "3-2-1047-9c0b7e11")]
    receipt: String,
    #[schema(value_type = u16)]
    shard: ShardId,
    term: u64,
    index: u64,
    #[schema(example = "9c0b7e11")]
    entry_hash: String,
    #[schema(inline)]
    verdict: Verdict,
    /// The node that responds.
    node: Option<u64>,
    /// The nodes that hold a replica of the shard; empty if there is no such shard, or if resharding has replaced it.
    replicas: Vec<u64>,
    /// The last entry that this node's replica has applied.
    applied_index: Option<u64>,
    /// The last entry in the log of this node's replica, applied or not.
    last_log_index: Option<u64>,
    /// The entry that this node's replica applied at that index.
    found: Option<FoundView>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = AppliedEntry)]
struct FoundView {
    term: u64,
    #[schema(example = "9c0b7e11")]
    entry_hash: String,
}

impl From<ReceiptStatus> for ReceiptView {
    fn from(status: ReceiptStatus) -> Self {
        let Receipt { shard, term, index, entry_hash } = status.receipt;
        let found = |place: LogPlace| FoundView { term: place.term, entry_hash: format!("{:08x}", place.entry_hash) };
        Self {
            receipt: status.receipt.to_string(),
            // A receipt names a group, whose number differs from its shard's after resharding.
            shard: GroupId(shard.0).shard(),
            term,
            index,
            entry_hash: format!("{entry_hash:08x}"),
            verdict: status.verdict,
            node: status.node.map(|node| node.0),
            replicas: status.replicas.iter().map(|node| node.0).collect(),
            applied_index: status.applied_index,
            last_log_index: status.last_log_index,
            found: status.applied.map(found),
        }
    }
}

/// Check a receipt against this node's replica.
///
/// A write is proven once a majority of `replicas` confirms its receipt. `quorate verify` asks all of them. A receipt
/// from before resharding is `forgotten`.
#[utoipa::path(
    get, operation_id = "check_receipt", path = "/admin/v1/receipts/{receipt}", tag = "administration",
    params(("receipt" = String, Path, description = "The `x-receipt` of a write", example = "3-2-1047-9c0b7e11")),
    responses(
        (status = 200, description = "The receipt, compared with this node's replica", body = ReceiptView),
        (status = 400, response = ProblemResponse), (status = 503, response = ProblemResponse),
    )
)]
pub async fn receipt(
    State(api): State<Api>,
    Path(receipt): Path<String>,
    uri: Uri,
) -> Result<Json<ReceiptView>, Problem> {
    Params::none(&uri)?;
    let receipt: Receipt = receipt
        .parse()
        .map_err(|error: quorate_runtime::cluster::InvalidReceipt| invalid("receipt", error.to_string()))?;
    let status = api.cluster.check_receipt(receipt).map_err(|error| {
        tracing::error!(%receipt, %error, "a receipt cannot be checked");
        Problem::new(Code::Internal, "the applied state cannot be read")
    })?;
    Ok(Json(status.into()))
}

/// The running hash of everything that one replica has applied.
#[derive(Serialize, ToSchema)]
#[schema(as = StateHash)]
pub struct StateHashView {
    #[schema(value_type = u16)]
    shard: ShardId,
    /// The last entry that the hash includes.
    applied_index: u64,
    /// The hash after that entry; 16 hexadecimal digits.
    #[schema(example = "5f1d7a84db00d2fc")]
    hash: String,
    /// The entry after which the hash began: always 0, because every hash begins with its shard.
    since: u64,
    /// The hash after every 64th entry, oldest first; the last 128.
    marks: Vec<MarkView>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = StateMark)]
struct MarkView {
    index: u64,
    #[schema(example = "5f1d7a84db00d2fc")]
    hash: String,
}

impl From<Mark> for MarkView {
    fn from(mark: Mark) -> Self {
        Self { index: mark.index, hash: format!("{:016x}", mark.hash) }
    }
}

impl From<ShardHash> for StateHashView {
    fn from(ShardHash { shard, hash }: ShardHash) -> Self {
        let MarkView { index, hash: now } = hash.now.into();
        let marks = hash.marks.into_iter().map(MarkView::from).collect();
        Self { shard, applied_index: index, hash: now, since: 0, marks }
    }
}

/// List the running hash of everything that each of this node's replicas has applied.
///
/// Replicas of one shard have the same hash after the same entry. Compare only hashes with the same `since`.
#[utoipa::path(
    get, operation_id = "list_state_hashes", path = "/admin/v1/state-hashes", tag = "administration",
    responses(
        (status = 200, description = "One hash for each replica on this node", body = List<StateHashView>),
        (status = 400, response = ProblemResponse),
    )
)]
pub async fn state_hashes(State(api): State<Api>, uri: Uri) -> Result<Json<List<StateHashView>>, Problem> {
    Params::none(&uri)?;
    Ok(list(api.cluster.state_hashes()))
}

/// A broken invariant.
#[derive(Serialize, ToSchema)]
#[schema(as = Violation)]
pub struct ViolationView {
    #[schema(value_type = u16)]
    shard: ShardId,
    #[schema(inline)]
    invariant: Invariant,
    /// For `conservation`.
    entity: Option<EntityKey>,
    /// For `conservation`: the version of the entity when the violation was found.
    version: Option<u64>,
    /// For `state_hash`: the node whose replica differs from this one's.
    peer: Option<u64>,
    /// For `state_hash`: the first entry after which a difference was found.
    index: Option<u64>,
    detail: String,
    /// True if the entity accepts no commands.
    frozen: bool,
    #[schema(format = DateTime)]
    found_at: String,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Invariant {
    /// The state of an entity is inconsistent.
    Conservation,
    /// Two replicas differ.
    StateHash,
}

impl From<Finding> for ViolationView {
    fn from(finding: Finding) -> Self {
        let (shard, found_at) = (finding.shard, rfc3339(finding.found_at_ms));
        match finding.violation {
            Violation::Conservation { entity, version, detail } => Self {
                shard,
                invariant: Invariant::Conservation,
                entity: Some(entity),
                version: Some(version),
                peer: None,
                index: None,
                detail,
                frozen: true,
                found_at,
            },
            Violation::StateHash { peer, index } => Self {
                shard,
                invariant: Invariant::StateHash,
                entity: None,
                version: None,
                peer: Some(peer.0),
                index: Some(index),
                detail: format!("after entry {index} this node's replica and that of node {peer} differ"),
                frozen: false,
                found_at,
            },
        }
    }
}

/// List the broken invariants that this node has found and that still exist.
///
/// An entity with an inconsistent state is frozen: it can be read, and its commands are refused with 409 `frozen`.
#[utoipa::path(
    get, operation_id = "list_violations", path = "/admin/v1/violations", tag = "administration",
    responses(
        (status = 200, description = "The broken invariants", body = List<ViolationView>),
        (status = 400, response = ProblemResponse),
    )
)]
pub async fn violations(State(api): State<Api>, uri: Uri) -> Result<Json<List<ViolationView>>, Problem> {
    Params::none(&uri)?;
    Ok(list(api.cluster.findings()))
}

fn list<T, V: From<T>>(all: Vec<T>) -> Json<List<V>> {
    Json(List { data: all.into_iter().map(V::from).collect(), has_more: false })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receipt_is_shown_with_its_verdict_and_hash() {
        let status = ReceiptStatus {
            receipt: "3-2-1047-9c0b7e11".parse().expect("a receipt"),
            verdict: Verdict::NotAppliedYet,
            node: None,
            replicas: Vec::new(),
            applied_index: Some(1),
            last_log_index: Some(2),
            applied: Some(LogPlace { term: 2, index: 1047, entry_hash: 1 }),
        };
        let json = serde_json::to_value(ReceiptView::from(status)).expect("JSON");
        assert_eq!((&json["verdict"], &json["entry_hash"]), (&"not-applied-yet".into(), &"9c0b7e11".into()));
    }

    #[test]
    fn hashes_are_shown_in_hex_and_only_a_broken_entity_is_frozen() {
        let mark = Mark { index: 64, hash: 0xab };
        let hash = quorate_runtime::cluster::StateHash { now: Mark { index: 70, hash: 1 }, marks: vec![mark] };
        let json = serde_json::to_value(StateHashView::from(ShardHash { shard: ShardId(3), hash })).expect("JSON");
        assert_eq!((&json["applied_index"], &json["marks"][0]["hash"]), (&70.into(), &"00000000000000ab".into()));
        let entity = EntityKey::new("stock", "mug").expect("a name");
        let broken = Violation::Conservation { entity, version: 7, detail: "x".into() };
        let differs = Violation::StateHash { peer: serde_json::from_str("2").expect("a node"), index: 64 };
        for (violation, frozen) in [(broken, true), (differs, false)] {
            let view = ViolationView::from(Finding { shard: ShardId(1), violation, found_at_ms: 1 });
            assert_eq!(view.frozen, frozen);
        }
    }
}
