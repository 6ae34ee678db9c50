//! A run with the user's load. It needs only the routes that the nodes of every app have.

use super::{
    Error, Extras, Observations,
    testbed::Testbed,
    under_load::{self, Outcome},
};
use crate::{check, load, local::POLL, meter::Meter, script::Script};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

/// The faults wait for the load's first write for the run's duration, but within these limits.
const FIRST_WRITE_WAIT_MIN: Duration = Duration::from_secs(15);
const FIRST_WRITE_WAIT_MAX: Duration = Duration::from_secs(60);
/// Longest wait for the start of the worker.
const WORKER_STARTS_WITHIN: Duration = Duration::from_secs(5);
/// A worker has started if it has sent a request, and then written nothing for this time.
const WORKER_SILENCE: Duration = Duration::from_millis(500);

pub(super) async fn run(
    testbed: &Arc<Testbed>,
    extras: &Extras,
    load: &Script,
) -> Result<(Outcome, Observations), Error> {
    let urls = testbed.cluster.urls();
    let meter = Meter::new(&testbed.cluster);
    testbed.scripts.start_worker();
    wait_for_worker(testbed, &meter).await;
    meter.reset();
    let started = testbed.begin_load();
    let watch = load::watch(urls.clone(), started);
    load.start();
    let wrote_before_faults = AtomicBool::new(false);
    let first_write = async {
        wrote_before_faults.store(wait_for_first_write(testbed, load, &meter).await, Ordering::Relaxed);
    };
    let sample = || meter.total().fill(watch.sample());
    let mut outcome = tokio::select! {
        ended = under_load::run(testbed, extras, Box::pin(first_write), &sample, started) => ended?,
        () = meter.follow(&testbed.cluster) => unreachable!("the meter never stops"),
    };
    testbed.scripts.stop_load(load).await;
    let counts = meter.read(&testbed.cluster).await;
    testbed.wait_until_idle(&mut outcome.own.heals).await;
    let history = watch.stop().await;
    let seen = check::observe::observe(&history, &urls, testbed.settings.plan.recover_within).await;
    let refused = testbed.judge_refused(Vec::new()).await;
    testbed.scripts.run_check(&*testbed.settings.news).await;

    // A flood writes, too, and so may a worker at each start.
    let has_other_writers = !extras.overloads.is_empty() || !extras.commands.worker_kills.is_empty();
    let is_from_load = wrote_before_faults.load(Ordering::Relaxed) || !has_other_writers;
    let dead_letters = testbed.cluster.node(1).list_all("/admin/v1/dead-letters?limit=100", "id").await;
    let evidence = testbed.evidence().await;
    let mut verdicts = vec![
        check::app::judge_writes(if is_from_load { counts.writes_of_clients() } else { 0 }),
        check::app::judge_invariants(&evidence),
        check::app::judge_dead_letters(dead_letters),
    ];
    verdicts.extend(refused);
    verdicts.extend(check::judge_nodes(&history, &seen));
    verdicts.extend(outcome.overloaded.judge(testbed).await);
    verdicts.push(check::repairs::judge(&evidence));
    Ok((outcome, Observations { history, totals: counts.totals(), verdicts }))
}

/// Reads the meter until the worker has started, so that the writes of its start do not count for the load.
async fn wait_for_worker(testbed: &Testbed, meter: &Meter) {
    let started = Instant::now();
    let mut before = meter.read(&testbed.cluster).await;
    let Some(worker) = &testbed.scripts.worker else { return };
    while started.elapsed() < WORKER_STARTS_WITHIN && !worker.is_gone() {
        tokio::time::sleep(WORKER_SILENCE).await;
        let now = meter.read(&testbed.cluster).await;
        if before.requests > 0 && now.acknowledged == before.acknowledged {
            return;
        }
        before = now;
    }
}

/// Returns false if the load has ended without a write, or has not written in time.
async fn wait_for_first_write(testbed: &Testbed, load: &Script, meter: &Meter) -> bool {
    let within = testbed.settings.plan.duration.clamp(FIRST_WRITE_WAIT_MIN, FIRST_WRITE_WAIT_MAX);
    let started = Instant::now();
    loop {
        let is_over = load.is_gone() || testbed.scripts.failed.is_cancelled() || started.elapsed() > within;
        if meter.read(&testbed.cluster).await.writes_of_clients() > 0 {
            return true;
        }
        if is_over {
            testbed.note("the load has written nothing so far");
            return false;
        }
        tokio::time::sleep(POLL * 10).await;
    }
}
