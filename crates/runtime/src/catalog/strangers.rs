//! Recognizes strangers: nodes of another cluster that know the secret, as in a restore drill.
//!
//! A stranger may get the address of a seed or member that is down. It causes a warning, and its answers are ignored
//! (NO-ACCIDENTAL-CLUSTER).

use super::{
    View,
    bootstrap::{Hello, Refused, ask_all},
};
use parking_lot::Mutex;
use quorate_entity::ClusterId;
use quorate_net::transport::Transport;
use quorate_telemetry::Limited;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// Minimum time between two warnings of one stranger.
const WARNING_PERIOD: Duration = Duration::from_secs(60);
/// Maximum number of strangers whose last warning is remembered. A further one clears the list.
const STRANGERS_MAX: usize = 256;

/// Limits the warnings, by the address and the cluster of the stranger.
static WARNINGS: Mutex<BTreeMap<(String, ClusterId), Limited>> = Mutex::new(BTreeMap::new());

/// Logs a warning if the node that answered at `address` belongs to another cluster.
pub fn warn_if_stranger(address: &str, answer: &Hello, mine: ClusterId) {
    let Some(theirs) = other_cluster(answer, mine) else { return };
    let mut warnings = WARNINGS.lock();
    if warnings.len() > STRANGERS_MAX {
        warnings.clear();
    }
    let limit = warnings.entry((address.to_owned(), theirs)).or_insert_with(|| Limited::every(WARNING_PERIOD));
    if limit.admit().is_some() {
        let name = answer.name.as_str();
        tracing::warn!(address, name, %theirs, %mine, "a node of another cluster answers; it is ignored");
    }
}

/// Warns of strangers among the seeds.
///
/// # Errors
/// All other seeds are strangers, at addresses that no member in `view` had. Then a stranger has not replaced a member:
/// the data directory or the seeds are wrong.
pub async fn check_seeds(transport: &Arc<dyn Transport>, hello: &Hello, view: &View) -> Result<(), Refused> {
    let mut answers = ask_all(transport, hello, hello.seeds.clone()).await;
    answers.retain(|(_, answer)| !answer.as_ref().is_ok_and(|answer| answer.instance == hello.instance));
    let is_known = |address: &str| view.members.iter().any(|member| member.address == address);
    let mut unrelated = Vec::new();
    for (seed, answer) in &answers {
        let Ok(answer) = answer else { continue };
        warn_if_stranger(seed, answer, view.cluster);
        if !is_known(seed) && !is_known(&answer.address) {
            unrelated.extend(other_cluster(answer, view.cluster).map(|theirs| (seed, theirs)));
        }
    }
    match unrelated.first() {
        Some((seed, theirs)) if unrelated.len() == answers.len() => Err(Refused(format!(
            "the data directory of {} belongs to cluster {}, but the seed {seed} is a member of cluster {theirs}; start \
             with the seeds of its own cluster, or with an empty `node.data_dir`",
            hello.name, view.cluster
        ))),
        _ => Ok(()),
    }
}

fn other_cluster(answer: &Hello, mine: ClusterId) -> Option<ClusterId> {
    answer.cluster.filter(|theirs| *theirs != mine)
}
