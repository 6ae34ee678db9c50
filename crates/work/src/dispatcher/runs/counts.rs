//! The numbers of a shard's runs by kind and status, and their metrics.

use crate::{
    dispatcher::gauges::Reported,
    runs::{
        Run,
        rows::{KIND_STATUS, parse_kind_status, with_status},
        state::Status,
    },
};
use metrics::gauge;
use quorate_runtime::cluster::{ChangesOf, OwnedShard, Unavailable};
use std::{collections::HashMap, time::Duration};

const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// Maximum number of kinds that are counted per shard: the first by name, actors before workflows.
const KINDS_MAX: usize = 1000;

pub fn read(shard: &OwnedShard) -> Result<Vec<(String, u64)>, Unavailable> {
    shard.counts::<Run>((KIND_STATUS, ""), None, KINDS_MAX * Status::ALL.len())
}

/// Runs until the session ends. It rests while no run changes.
pub async fn measure(shard: OwnedShard, mut changes: ChangesOf) {
    let mut gauges = HashMap::new();
    loop {
        match read(&shard) {
            Ok(counts) => set_gauges(&mut gauges, counts.into_iter().collect()),
            Err(error) => tracing::error!(%error, "the dispatcher cannot count its runs"),
        }
        tokio::time::sleep(MEASURE_EVERY).await;
        changes.next().await;
    }
}

fn set_gauges(gauges: &mut HashMap<String, Reported>, mut counts: HashMap<String, u64>) {
    // Each kind shows its number of blocked runs, also if that is 0.
    let kinds: Vec<String> = counts.keys().filter_map(|value| Some(value.split_once(' ')?.0.to_owned())).collect();
    for kind in kinds {
        counts.entry(with_status(&kind, Status::Blocked)).or_insert(0);
    }
    gauges.retain(|value, _| counts.contains_key(value));
    for (value, count) in counts {
        let Some((of, kind, status)) = parse_kind_status(&value).filter(|(.., status)| !status.has_ended()) else {
            continue;
        };
        let reported = gauges.entry(value.clone()).or_insert_with(|| {
            Reported(match status {
                Status::Blocked => gauge!("quorate_runs_blocked", "type" => of.name(), "kind" => kind.to_owned()),
                _ => gauge!("quorate_runs", "type" => of.name(), "kind" => kind.to_owned(), "status" => status.name()),
            })
        });
        reported.0.set(count as f64);
    }
}
