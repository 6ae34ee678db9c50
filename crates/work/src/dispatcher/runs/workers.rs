//! The workers that serve the kinds of workflows and actors.

use super::{Reply, Request, Runs, ask_owner, counts};
use crate::{
    dispatcher::{Refused, tracker::Tracker, workers::Worker},
    runs::{Run, rows::parse_kind_status, state::Status},
};
use quorate_runtime::cluster::{Cluster, Unavailable};
use std::{collections::BTreeSet, time::Duration};

/// The first `limit` workers of one kind or of all, each with its kind. They are sorted by kind and name.
pub async fn list_workers(
    cluster: &Cluster,
    kind: Option<&str>,
    limit: usize,
    timeout: Duration,
) -> Result<Vec<(String, Worker)>, Refused> {
    let request = Request::Workers { kind: kind.map(str::to_owned), limit };
    let replies = match kind {
        Some(kind) => vec![ask_owner(cluster, kind, &request, timeout).await],
        None => cluster.ask_owners::<Runs>(&request, timeout).await?,
    };
    let mut workers = Vec::new();
    for reply in replies {
        let Reply::Workers(of_shard) = reply? else { return Err(Unavailable::unexpected_reply().into()) };
        workers.extend(of_shard);
    }
    // The sort is stable, and each kind has its workers in order.
    workers.sort_by(|(one, _), (other, _)| one.cmp(other));
    workers.truncate(limit);
    Ok(workers)
}

/// One shard's part of [`list_workers`].
pub(super) fn read(
    tracker: &Tracker<Run>,
    kind: Option<String>,
    limit: usize,
) -> Result<Vec<(String, Worker)>, Unavailable> {
    let kinds = match kind {
        Some(kind) => BTreeSet::from([kind]),
        None => served_kinds(tracker)?,
    };
    let mut workers = Vec::new();
    for kind in kinds {
        if workers.len() >= limit {
            break;
        }
        workers.extend(tracker.workers(&kind)?.into_iter().map(|worker| (kind.clone(), worker)));
    }
    Ok(workers)
}

/// A busy worker asks for nothing, so the kinds of leased runs count, too.
fn served_kinds(tracker: &Tracker<Run>) -> Result<BTreeSet<String>, Unavailable> {
    let mut kinds = BTreeSet::new();
    for (value, _) in counts::read(&tracker.shard)? {
        if let Some((_, kind, Status::Running)) = parse_kind_status(&value) {
            kinds.insert(kind.to_owned());
        }
    }
    kinds.extend(tracker.index.lock().with_workers(tracker.shard.now_ms()).map(str::to_owned));
    Ok(kinds)
}
