//! The part of a run in which the load goes on: all kinds of faults, the reshardings, and the timeline.

use super::{
    Error, Extras, combined,
    growth::{self, Moves},
    injector::{Injector, Own},
    overloads::{self, Overloaded},
    rollout, scripts,
    testbed::Testbed,
};
use crate::{
    load::Sample,
    local::describe,
    progress::{News, Progress},
    report::FaultRecord,
    timeline::{self, Timeline},
    verdict::Verdict,
};
use futures::future::BoxFuture;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Interval at which the processes are checked.
const WATCH_EVERY: Duration = Duration::from_millis(200);

/// The results of a run that do not depend on its kind of load.
pub(super) struct Outcome {
    pub timeline: Timeline,
    pub own: Own,
    /// The records of all faults except overloads.
    pub records: Vec<FaultRecord>,
    pub overloaded: Overloaded,
    pub rollout: Option<Verdict>,
    pub moves: Moves,
}

/// Carries out the faults after `warm_up`, and watches everything else. Ends after the planned time, when the
/// cluster has recovered from every fault, and has made its reshardings.
pub(super) async fn run(
    testbed: &Arc<Testbed>,
    extras: &Extras,
    warm_up: BoxFuture<'_, ()>,
    sample: &(dyn Fn() -> Sample + Sync),
    started: Instant,
) -> Result<Outcome, Error> {
    let plan = &testbed.settings.plan;
    let injector = Arc::new(Injector::new(testbed.clone(), started));
    // The faults are numbered kind by kind. Deploys never overlap, so they share one number.
    let first_combined = plan.events.len() as u64 + 1;
    let first_overload = first_combined + extras.combined.len() as u64;
    let first_kill = first_overload + extras.overloads.len() as u64;
    let deploy_number = first_kill + extras.commands.worker_kills.len() as u64;

    let mut watch = JoinSet::new();
    watch.spawn(watch_processes(injector.clone()));
    let mut timeline = Timeline::default();
    let mut tick = tokio::time::interval(timeline::EVERY);
    tick.tick().await;
    let healed = CancellationToken::new();
    let faults = async {
        warm_up.await;
        let ends = Instant::now() + plan.duration;
        let ((), overloaded, (), rollout) = tokio::join!(
            injector.clone().timed_faults(),
            overloads::run(&injector, &extras.overloads, first_overload),
            scripts::kill_workers(&injector, &extras.commands.worker_kills, first_kill),
            rollout::run(&injector, extras.rollout.as_ref(), deploy_number),
        );
        combined::run(&injector, &extras.combined, first_combined).await;
        healed.cancel();
        testbed.is_due(ends.into()).await;
        (overloaded, rollout)
    };
    let mut work = Box::pin(futures::future::join(faults, growth::run(&injector, &extras.moves, &healed)));
    let ((overloaded, rollout), moves) = loop {
        tokio::select! {
            _ = tick.tick() => record(&injector, &sample(), &mut timeline),
            ended = &mut work => break ended,
        }
    };
    watch.shutdown().await;
    testbed.network.restore_all().await.map_err(Error::Environment)?;
    testbed.note("all faults have ended; waiting until the cluster is quiet");
    let own = injector.own.lock().clone();
    let records = injector.records.lock().clone();
    Ok(Outcome { timeline, own, records, overloaded, rollout, moves })
}

fn record(injector: &Injector, sample: &Sample, timeline: &mut Timeline) {
    let settings = &injector.testbed.settings;
    let elapsed = injector.started.elapsed();
    let point = timeline.add(elapsed, sample);
    let progress = Progress {
        elapsed,
        duration: settings.plan.duration,
        point,
        acknowledged: sample.acknowledged,
        refused: sample.refused,
        unknown: sample.unknown,
        in_force: injector.in_force(),
    };
    (settings.news)(News::Progress(progress));
}

/// Reports a violation when a node ends without a fault that allows it. Starts the node again, so that the run
/// can continue. Also watches the user's commands.
async fn watch_processes(injector: Arc<Injector>) {
    let testbed = &injector.testbed;
    loop {
        for node in testbed.cluster.nodes() {
            let Ok(_turn) = node.busy.try_lock() else { continue };
            if node.is_meddled_with() {
                continue;
            }
            if let Some(status) = node.ended() {
                let how = format!("{} {} by itself: {}", node.name, describe(status), node.last_words());
                testbed.note(&how);
                injector.own.lock().stays_up.violated(how, Vec::new());
            }
            // Also restarts a node after a fault that failed to do so.
            if let Err(error) = node.start(&[]) {
                testbed.note(format!("{} cannot be started: {error}", node.name));
            }
        }
        testbed.scripts.watch();
        tokio::time::sleep(WATCH_EVERY).await;
    }
}
