//! Leads a resharding. The catalog's owner does this, and the next one continues from the catalog's state.
//!
//! ```text
//! all shards are ready ─▶ Seal ─▶ each parent finishes in time? ─ yes ─▶ Switch
//!                                                               └ no ──▶ Abort, and a pause
//! ```

use super::shard::{Finish, MoveAnswer, Progress, ReadProgress};
use crate::{
    catalog::{Command, Layout, Move, MoveStep},
    owner::ShardHost,
    probe::{self, Point},
    request::{Consistency, Unavailable},
    routing::{InCluster, Router, Routes},
};
use futures::future::join_all;
use quorate_entity::{__private::backoff, GroupId};
use quorate_telemetry::names;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const TICK: Duration = Duration::from_millis(250);
const LOOK_TIMEOUT: Duration = Duration::from_secs(1);
/// Requests wait during an attempt, so this bounds their pause.
const ATTEMPT_MAX: Duration = Duration::from_secs(2);
/// After so many aborted attempts, the next ones get the longer time. Distant nodes need it.
const SHORT_ATTEMPTS: u32 = 2;
const LONG_ATTEMPT_MAX: Duration = Duration::from_secs(5);
/// The pause after an aborted attempt doubles up to this time.
const ABORT_PAUSE_MAX: Duration = Duration::from_secs(60);

/// The progress of each shard of a layout.
pub async fn look(router: &Router, layout: Layout) -> Vec<Result<Progress, Unavailable>> {
    join_all(layout.groups().map(|group| router.ask_group(group, ReadProgress, LOOK_TIMEOUT))).await
}

/// Gives the router each step of a resharding at once. The usual checks of the catalog would add a second to the pause.
pub async fn follow(member: InCluster) {
    let mut layouts = member.router.layouts();
    while layouts.wait_for(|layouts| layouts.next.is_some()).await.is_ok() {
        match member.changed_catalog(member.router.version()).await {
            Some(view) => member.router.set_routes(Routes::from(&view)),
            None => sleep(TICK).await,
        }
    }
}

/// Runs until the node stops.
pub async fn coordinate(member: InCluster) {
    // Alerts need the metrics before the first resharding.
    metrics::counter!(names::MOVE_ATTEMPTS_ABORTED).increment(0);
    set_gauges([0; 4]);
    let (mut layouts, mut gauges) = (member.router.layouts(), None);
    loop {
        let next = layouts.borrow_and_update().next;
        let leads = member.router.host(GroupId::CATALOG).is_some_and(|host| host.is_serving());
        gauges = gauges.filter(|gauges: &Gauges| leads && next.is_some_and(|next| next.to == gauges.to));
        match next {
            None if layouts.changed().await.is_err() => return,
            None => {}
            Some(_) if !leads => sleep(TICK).await,
            Some(next) if next.is_sealing => attempt(&member, next).await,
            Some(next) => {
                let parents = look(&member.router, next.from).await;
                gauges.get_or_insert_with(|| Gauges::new(next.to)).show(&parents);
                if are_ready(&parents) && are_ready(&look(&member.router, next.to).await) {
                    take_step(&member, next, MoveStep::Seal { attempt: next.attempts + 1 }).await;
                } else {
                    sleep(TICK).await;
                }
            }
        }
    }
}

/// WRONG-REPLICA-NEVER-SERVES: a barred replica may have been the owner, and have sent wrong rows to the children.
/// Returns `false` while the resharding goes on.
pub async fn cancel_for_barred(member: &InCluster, host: &ShardHost) -> bool {
    let copying = || member.router.layouts().borrow().next.filter(|next| next.from.has(host.group().id()));
    if let Some(next) = copying() {
        let reason = format!("a replica of shard {} was wrong, and may have been copied", host.shard());
        take_step(member, next, MoveStep::Cancel { reason }).await;
    }
    copying().is_none()
}

fn are_ready(shards: &[Result<Progress, Unavailable>]) -> bool {
    shards.iter().all(|shard| shard.as_ref().is_ok_and(|progress| progress.is_ready))
}

async fn attempt(member: &InCluster, next: Move) {
    let (began, layout, attempt) = (Instant::now(), next.to.number, next.attempts);
    probe::pause(Point::AttemptsSwitch, member.node).await;
    let time_max = if attempt <= SHORT_ATTEMPTS { ATTEMPT_MAX } else { LONG_ATTEMPT_MAX };
    let finish = |group| member.router.ask_group(group, Finish { layout, attempt }, time_max);
    let answers = join_all(next.from.groups().map(finish)).await;
    let is_done = |answer: &Result<MoveAnswer, Unavailable>| *answer == Ok(MoveAnswer::Done);
    if answers.iter().all(is_done) {
        probe::pause(Point::Switches, member.node).await;
        take_step(member, next, MoveStep::Switch { attempt }).await;
        tracing::info!(shards = next.to.shards, attempt, took = ?began.elapsed(), "the new shards have everything");
    } else {
        probe::reached(Point::AbortsSwitch, member.node);
        metrics::counter!(names::MOVE_ATTEMPTS_ABORTED).increment(1);
        let late = (0_u16..).zip(&answers).filter(|(_, answer)| !is_done(answer)).collect::<Vec<_>>();
        tracing::warn!(attempt, ?late, "not all shards have finished in time; the old ones go on");
        take_step(member, next, MoveStep::Abort { attempt }).await;
        // Until the catalog has the abort, the shards stay sealed.
        let mut layouts = member.router.layouts();
        if layouts.borrow_and_update().next.is_some_and(|now| !now.is_sealing) {
            let pause = backoff(Duration::from_secs(1), ABORT_PAUSE_MAX, attempt);
            _ = tokio::time::timeout(pause, layouts.changed()).await;
        }
    }
}

/// Asks the catalog for a step, and reads the result.
async fn take_step(member: &InCluster, next: Move, step: MoveStep) {
    if let Err(error) = member.ask_catalog(&Command::StepMove { layout: next.to.number, step }).await {
        tracing::warn!(error, "the catalog cannot be asked for a step of the resharding");
    }
    match member.read_catalog(Consistency::Linearizable).await {
        Some(view) => member.router.set_routes(Routes::from(&view)),
        None => sleep(TICK).await,
    }
    // A catalog that refuses the step must not be asked without a pause.
    if member.router.layouts().borrow().next == Some(next) {
        sleep(TICK).await;
    }
}

/// The metrics of a resharding. They are 0 once this is dropped.
struct Gauges {
    to: Layout,
    /// The most rows of the scan, and the least backlog after it.
    best: (u64, u64),
    advanced: Instant,
}

impl Gauges {
    fn new(to: Layout) -> Self {
        Self { to, best: (0, u64::MAX), advanced: Instant::now() }
    }

    fn show(&mut self, parents: &[Result<Progress, Unavailable>]) {
        let sum = |of: fn(&Progress) -> u64| parents.iter().flatten().map(of).sum::<u64>();
        let (rows, backlog) = (sum(|parent| parent.rows), sum(|parent| parent.backlog));
        let best = match parents.iter().flatten().filter(|parent| parent.is_catching_up).count() == parents.len() {
            true => (self.best.0, self.best.1.min(backlog)),
            false => (sum(|parent| if parent.is_catching_up { 0 } else { parent.rows }), self.best.1),
        };
        if std::mem::replace(&mut self.best, best) != best {
            self.advanced = Instant::now();
        }
        set_gauges([u64::from(self.to.shards), rows, backlog, self.advanced.elapsed().as_secs()]);
    }
}

impl Drop for Gauges {
    fn drop(&mut self) {
        set_gauges([0; 4]);
    }
}

fn set_gauges(values: [u64; 4]) {
    let gauges = [names::MOVE_SHARDS, names::MOVE_ROWS_COPIED, names::MOVE_BACKLOG, names::MOVE_STALLED_SECONDS];
    for (name, value) in gauges.into_iter().zip(values) {
        metrics::gauge!(name).set(value as f64);
    }
}
