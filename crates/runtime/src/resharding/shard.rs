//! The part of a shard's owner in a resharding.
//!
//! ```text
//! parent: the catalog has a resharding ─▶ Track ─▶ sends rows ─▶ Seal ─▶ a sealed session sends the rest
//! child:  takes chunks ─▶ the catalog has switched ─▶ Open ─▶ a session that serves
//! ```
//!
//! A session ends whenever the shard's [`Access`] changes. A session that is not open runs no entity, effect or service.
//! Requests then get `NotOwner`, so their senders wait, and follow the catalog to the shard that serves.

use super::sender::{self, Sending, propose_step};
use crate::{
    catalog::Layouts,
    owner::{DRAIN_MAX, Owner, Session, ShardHost},
    probe::{self, Point},
    replica::{
        entry::Item,
        integrity::standing::Standing,
        transfer::moving::{Access, Chunk, Step},
    },
    replication::{Capacity, Machine as _},
    routing::{Receiver, Refusal, Request, Router, Tags},
};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// A parent with more records of received tells could not hand them over in time.
const RECEIVED_MAX: usize = 20_000;
/// A child takes no chunk while the changes of this many checkpoints are not written.
const CHECKPOINTS_WAITING: usize = 4;
/// So many attempts are given up for a service that does not finish its requests. Later ones seal the shard nevertheless.
const WAITING_ATTEMPTS: u32 = 3;
/// The longest wait for hosted actors and the last work of services. It is short, because other shards are already sealed.
const LAST_WORK_MAX: Duration = Duration::from_millis(500);

/// Asks a parent or a child for its progress.
#[derive(Clone, Serialize, Deserialize)]
pub struct ReadProgress;

impl Request for ReadProgress {
    type Response = Progress;
    const TAGS: Tags = Tags::new(&[15, 0], &[18, 0]);
    // The time limits of a resharding bound its pause.
    const WAITS_FOR_SWITCH: bool = false;

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let owner = any_owner(at)?;
        let read = async {
            owner.session.group.read_barrier().await.ok()?;
            Some(progress(&owner.session, &Sending::of(&owner)))
        };
        in_session(at, &owner, read).await
    }
}

/// Makes a parent seal itself for this attempt, and send the rest.
#[derive(Clone, Serialize, Deserialize)]
pub struct Finish {
    pub layout: u16,
    pub attempt: u32,
}

impl Request for Finish {
    type Response = MoveAnswer;
    const TAGS: Tags = Tags::new(&[15, 1], &[18]).numbered_from(1);
    const WAITS_FOR_SWITCH: bool = false;

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let owner = any_owner(at)?;
        in_session(at, &owner, finish(&owner, self.layout, self.attempt)).await
    }
}

impl Request for Chunk {
    type Response = MoveAnswer;
    const TAGS: Tags = Tags::new(&[15, 2], &[18]).numbered_from(1);
    const WAITS_FOR_SWITCH: bool = false;

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let owner = any_owner(at)?;
        in_session(at, &owner, take(&owner.session, self)).await
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum MoveAnswer {
    Done,
    /// The attempt has ended, or the child has a later chunk.
    Outdated,
}

/// The progress of one shard.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Progress {
    /// Number of scanned rows that the children have committed.
    pub rows: u64,
    /// The rough value of `rows` at the end of the scan; `None` until they are counted.
    pub rows_estimated: Option<u64>,
    /// True if the scan of all rows has ended.
    pub is_catching_up: bool,
    /// Number of log entries whose changes the children may lack.
    pub backlog: u64,
    /// True if an attempt to switch could begin.
    pub is_ready: bool,
    /// The reason why the shard waits, for the operator.
    pub problem: Option<String>,
}

/// Starts a session's part in resharding.
pub fn start(owner: &Owner, router: &Router) {
    let session = owner.session.clone();
    // The session ends when the shard is sealed, unsealed or opened.
    owner.session.spawn(async move {
        session.machine.until_access_differs(session.access).await;
        session.lost.tell();
    });
    owner.session.spawn(follow_moves(owner.session.clone(), router.clone(), Sending::of(owner)));
}

/// True if this node owns a parent that cannot switch before its replicas were compared.
pub fn awaits_comparison(host: &ShardHost) -> bool {
    host.owner().is_some_and(|owner| lacks_comparison(&owner.session))
}

fn any_owner(at: &Receiver<'_>) -> Result<Arc<Owner>, Refusal> {
    at.check_not_restoring()?;
    let host = at.any_host()?;
    host.any_owner().ok_or_else(|| Refusal::not_owner(host))
}

/// The caller asks the next session if this one ends, or if `work` has no result.
async fn in_session<T>(at: &Receiver<'_>, owner: &Owner, work: impl Future<Output = Option<T>>) -> Result<T, Refusal> {
    let host = at.any_host()?;
    let result = owner.session.stop.run_until_cancelled(work).await.flatten();
    result.ok_or_else(|| Refusal::NotOwner { hint: host.leadership().leader })
}

/// Takes the steps that the catalog's decisions demand, and sends the rows of a parent.
async fn follow_moves(session: Arc<Session>, router: Router, sending: Arc<Sending>) {
    let mut layouts = router.layouts();
    loop {
        let known = layouts.borrow_and_update().clone();
        while let Some((step, point)) = next_step(&session, &known) {
            probe::pause(point, session.group.me()).await;
            if !propose_step(&session, step).await {
                return;
            }
        }
        let outflow = session.machine.look(|state| state.moving.outflow().cloned());
        let send = async {
            if let Some(outflow) = outflow.filter(|outflow| !known.is_retired(outflow.of.from.number)) {
                Box::pin(sender::run(&session, &router, &sending, outflow)).await;
            }
            std::future::pending().await
        };
        tokio::select! {
            biased;
            changed = layouts.changed() => if changed.is_err() { return },
            () = send => {}
        }
    }
}

/// ONE-LAYOUT-SERVES: `known` may be old, but the catalog has committed it. So each step needs a decision in it.
fn next_step(session: &Session, known: &Layouts) -> Option<(Step, Point)> {
    if session.group_id.layout() != Some(known.serving) {
        return None;
    }
    let (access, outflow) = session.machine.look(|state| (state.moving.access(), state.moving.outflow().cloned()));
    let at_ms = session.clock.now_ms();
    let Some(outflow) = outflow else {
        return match access {
            Access::Filling => Some((Step::Open { at_ms }, Point::OpensChild)),
            Access::Open | Access::Sealed => known.next.map(|next| (Step::Track(next), Point::TracksChanges)),
        };
    };
    let layout = outflow.of.to.number;
    if known.is_retired(layout) {
        return Some((Step::Forget { layout, at_ms }, Point::ForgetsMove));
    }
    let attempt = known.next.filter(|next| next.to == outflow.of.to)?.last_aborted();
    let is_news = outflow.attempt < attempt || outflow.attempt == attempt && outflow.is_sealed;
    is_news.then_some((Step::Unseal { layout, attempt, at_ms }, Point::Unseals))
}

/// WRONG-REPLICA-NEVER-SERVES: true from the end of the scan until a later comparison has shown that a majority of the
/// replicas has the same rows as this one.
fn lacks_comparison(session: &Session) -> bool {
    let Some(outflow) = session.machine.look(|state| state.moving.outflow().cloned()) else { return false };
    let is_compared = !session.options.audit_interval.is_zero() && session.group.voters().len() > 1;
    if !is_compared || outflow.is_cancelled || !outflow.position.is_catching_up() {
        return false;
    }
    let layout = outflow.of.to.number;
    let applied = session.machine.position().map_or(0, |position| position.index);
    session.machine.change_standing(session.machine.generation(), |standing| {
        standing.copied_at.entry(layout).or_insert(applied);
        false
    });
    session.machine.standing(|standing| standing.agreed_at < standing.copied_at.get(&layout).copied())
}

fn progress(session: &Session, sending: &Sending) -> Progress {
    let (outflow, backlog, received) = session.machine.look(|state| {
        (
            state.moving.outflow().cloned(),
            state.moving.backlog(&state.overlay, state.next_index()),
            state.received.count(),
        )
    });
    // Read first: the comparison that ends the wait may find a difference.
    let is_copied = sending.has_caught_up() && !lacks_comparison(session);
    // A wrong replica may have been the owner before. It cancels the resharding.
    let problem = if !session.machine.may_send() || session.machine.standing(Standing::knows_of_wrong_rows) {
        Some("its replicas differ".to_owned())
    } else if session.group.capacity() != Capacity::Enough {
        Some("its disks are full".to_owned())
    } else if received > RECEIVED_MAX {
        Some(format!("it has {received} records of received tells, because an older tell to another shard is stuck"))
    } else {
        sending.problem()
    };
    let is_ready = match session.access {
        Access::Open => is_copied,
        Access::Sealed => false,
        Access::Filling => true,
    };
    let rows = outflow.as_ref().map_or(0, |outflow| outflow.position.rows);
    let added = session.machine.look(|state| state.overlay.rows_added());
    let counted = outflow.as_ref().and(sending.rows_counted()).map(|counted| counted + added);
    let is_catching_up = outflow.is_some_and(|outflow| outflow.position.is_catching_up());
    Progress {
        rows,
        rows_estimated: if is_catching_up {
            Some(rows)
        } else {
            counted.map(|counted| counted.max(rows.cast_signed()).cast_unsigned())
        },
        is_catching_up,
        backlog: backlog.unwrap_or_default(),
        is_ready: is_ready && problem.is_none(),
        problem,
    }
}

/// `None` if the next session must answer.
async fn finish(owner: &Owner, layout: u16, attempt: u32) -> Option<MoveAnswer> {
    let session = &owner.session;
    // Only the last session can tell. A later one may have taken writes between two seals.
    let is_sealed = || {
        session.machine.look(|state| {
            let outflow = state.moving.outflow().filter(|outflow| outflow.of.to.number == layout);
            let is_sealed = outflow.is_some_and(|outflow| outflow.is_sealed && outflow.attempt == attempt);
            (state.meta.proposal.session == session.number).then_some(is_sealed)
        })
    };
    if !is_sealed()? {
        probe::pause(Point::Seals, session.group.me()).await;
        let _drain = owner.drains.service_requests.drain();
        let drained = tokio::time::timeout(DRAIN_MAX, owner.drains.service_requests.until_drained()).await;
        if drained.is_err() && attempt <= WAITING_ATTEMPTS {
            return Some(MoveAnswer::Outdated);
        }
        let began = Instant::now();
        let services = owner.drains.last_work.drain_within(LAST_WORK_MAX).await;
        let actors = owner.drains.running_actors.drain_within(LAST_WORK_MAX.saturating_sub(began.elapsed())).await;
        owner.keep_until_end(vec![services, actors]);
        propose_step(session, Step::Seal { layout, attempt }).await.then_some(())?;
    }
    match (is_sealed()?, session.access) {
        (false, _) => Some(MoveAnswer::Outdated),
        (true, Access::Sealed) => {
            Sending::of(owner).until_finished().await;
            is_sealed()?.then_some(MoveAnswer::Done)
        }
        (true, Access::Open | Access::Filling) => None,
    }
}

/// `None` if the sender must ask again.
async fn take(session: &Session, chunk: &Chunk) -> Option<MoveAnswer> {
    let (id, last) = (chunk.id, || session.machine.look(|state| state.moving.last_chunk()));
    (session.group.capacity() == Capacity::Enough).then_some(())?;
    session.wait_for_checkpoints(CHECKPOINTS_WAITING).await;
    probe::pause(Point::TakesChunk, session.group.me()).await;
    if last() != Some(id) {
        propose_step(session, Step::Chunk(chunk.clone())).await.then_some(())?;
    }
    let is_taken = last() == Some(id);
    // An index that is ready in the parent must be ready in the child.
    while let Some(step) = session.machine.look(|state| state.indexes.next_steps().pop()).filter(|_| is_taken) {
        session.wait_for_checkpoints(CHECKPOINTS_WAITING).await;
        session.submitter.upkeep(&Item::Index(step)).await.then_some(())?;
    }
    Some(if is_taken { MoveAnswer::Done } else { MoveAnswer::Outdated })
}
