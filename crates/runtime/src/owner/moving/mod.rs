//! The part of a shard's owner in a move to more shards.
//!
//! ```text
//! parent: the catalog has a move ─▶ Track ─▶ sends rows ─▶ Seal ─▶ a sealed session sends the rest
//! child:  takes chunks ─▶ the catalog has switched ─▶ Open ─▶ a session that serves
//! ```
//!
//! A session ends whenever the shard's [`Access`] changes. A session that is not open runs no entity, effect or service.
//! Requests then get `NotOwner`, so their senders wait, and follow the catalog to the shard that serves.

mod estimate;
mod pace;
mod sender;

pub use sender::Sending;

use super::{Answer, ShardHost, drain::DRAIN_MAX, host::OwnerLost, session::Session};
use crate::{
    catalog::Layouts,
    probe::{self, Point},
    replica::{
        entry::Item,
        integrity::standing::Standing,
        transfer::moving::{Access, Chunk, Step},
    },
    replication::{Capacity, Machine as _},
};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// A parent with more records of received tells could not hand them over in time.
const RECEIVED_MAX: usize = 20_000;
/// A child takes no chunk while the changes of this many checkpoints are not written.
const CHECKPOINTS_WAITING: usize = 4;
/// So many attempts are given up for a service that does not finish its requests. Later ones seal the shard nevertheless.
const PATIENT_ATTEMPTS: u32 = 3;
/// The longest wait for hosted actors and the last work of services. It is short, because other shards are already sealed.
const LAST_WORK_MAX: Duration = Duration::from_millis(500);

/// A request about a move. Each may be repeated.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum MoveAsk {
    /// Asks a parent or a child for its progress.
    Look,
    /// Makes a parent seal itself for this attempt, and send the rest.
    Finish { layout: u16, attempt: u32 },
    /// Rows for a child.
    Chunk(Chunk),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum MoveAnswer {
    Progress(Progress),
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

/// A node's room for more shards.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Resources {
    /// Size of the state on its disk.
    pub state_bytes: u64,
    /// The space that it can use before it takes no more writes; `None` if there is no limit.
    pub free_bytes: Option<u64>,
    pub memory_max_bytes: Option<u64>,
}

impl ShardHost {
    /// True if this node owns a parent that cannot switch before its replicas were compared.
    pub fn awaits_comparison(&self) -> bool {
        self.session().is_some_and(|session| session.awaits_comparison())
    }

    pub(super) async fn ask_move(&self, ask: MoveAsk) -> Answer {
        if self.machine().is_restoring() {
            return Answer::Unavailable(self.restoring());
        }
        let Some(session) = self.any_session() else { return Answer::NotOwner { hint: self.not_owner() } };
        let answer = async {
            match ask {
                MoveAsk::Look if self.group().read_barrier().await.is_err() => None,
                MoveAsk::Look => Some(MoveAnswer::Progress(session.progress())),
                MoveAsk::Finish { layout, attempt } => session.finish(layout, attempt).await,
                MoveAsk::Chunk(chunk) => session.take(chunk, self.checkpoint_bytes() * CHECKPOINTS_WAITING).await,
            }
        };
        let answer = session.stop.run_until_cancelled(answer).await.flatten();
        answer.map_or_else(|| Answer::NotOwner { hint: self.leadership().leader }, Answer::Move)
    }
}

impl Session {
    /// Ends the session when the shard is sealed, unsealed or opened.
    pub(super) async fn end_with_access(self: Arc<Self>, lost: OwnerLost) {
        self.machine.until_access_differs(self.access).await;
        lost.tell();
    }

    /// Takes the steps that the catalog's decisions demand, and sends the rows of a parent.
    pub(super) async fn follow_moves(self: Arc<Self>) {
        let mut layouts = self.others.layouts();
        loop {
            let known = layouts.borrow_and_update().clone();
            while let Some((step, point)) = self.next_step(&known) {
                probe::pause(point, self.group.me()).await;
                if !self.propose_step(step).await {
                    return;
                }
            }
            let outflow = self.machine.look(|state| state.moving.outflow().cloned());
            let send = async {
                if let Some(outflow) = outflow.filter(|outflow| !known.is_retired(outflow.of.from.number)) {
                    Box::pin(sender::run(&self, outflow)).await;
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
    fn next_step(&self, known: &Layouts) -> Option<(Step, Point)> {
        if self.group_id.layout() != Some(known.serving) {
            return None;
        }
        let (access, outflow) = self.machine.look(|state| (state.moving.access(), state.moving.outflow().cloned()));
        let at_ms = self.clock.now_ms();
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

    async fn propose_step(&self, step: Step) -> bool {
        self.submitter.upkeep(&Item::Move(step)).await
    }

    /// WRONG-REPLICA-NEVER-SERVES: true from the end of the scan until a later comparison has shown that a majority of the
    /// replicas has the same rows as this one.
    fn awaits_comparison(&self) -> bool {
        let Some(outflow) = self.machine.look(|state| state.moving.outflow().cloned()) else { return false };
        let is_compared = !self.options.audit_interval.is_zero() && self.group.voters().len() > 1;
        if !is_compared || outflow.is_cancelled || !outflow.position.is_catching_up() {
            return false;
        }
        let layout = outflow.of.to.number;
        let applied = self.machine.position().map_or(0, |position| position.index);
        self.machine.change_standing(self.machine.generation(), |standing| {
            standing.copied_at.entry(layout).or_insert(applied);
            false
        });
        self.machine.standing(|standing| standing.agreed_at < standing.copied_at.get(&layout).copied())
    }

    fn progress(&self) -> Progress {
        let (outflow, backlog, received) = self.machine.look(|state| {
            (
                state.moving.outflow().cloned(),
                state.moving.backlog(&state.overlay, state.next_index()),
                state.received.count(),
            )
        });
        // Read first: the comparison that ends the wait may find a difference.
        let is_copied = self.sending.has_caught_up() && !self.awaits_comparison();
        // A wrong replica may have been the owner before. It cancels the move.
        let problem = if !self.machine.may_send() || self.machine.standing(Standing::knows_of_wrong_rows) {
            Some("its replicas differ".to_owned())
        } else if self.group.capacity() != Capacity::Enough {
            Some("its disks are full".to_owned())
        } else if received > RECEIVED_MAX {
            Some(format!(
                "it has {received} records of received tells, because an older tell to another shard is stuck"
            ))
        } else {
            self.sending.problem()
        };
        let is_ready = match self.access {
            Access::Open => is_copied,
            Access::Sealed => false,
            Access::Filling => true,
        };
        let rows = outflow.as_ref().map_or(0, |outflow| outflow.position.rows);
        let added = self.machine.look(|state| state.overlay.rows_added());
        let counted = outflow.as_ref().and(self.sending.rows_counted()).map(|counted| counted + added);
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
    async fn finish(&self, layout: u16, attempt: u32) -> Option<MoveAnswer> {
        // Only the last session can tell. A later one may have taken writes between two seals.
        let is_sealed = || {
            self.machine.look(|state| {
                let outflow = state.moving.outflow().filter(|outflow| outflow.of.to.number == layout);
                let is_sealed = outflow.is_some_and(|outflow| outflow.is_sealed && outflow.attempt == attempt);
                (state.meta.proposal.session == self.number).then_some(is_sealed)
            })
        };
        if !is_sealed()? {
            probe::pause(Point::Seals, self.group.me()).await;
            let _drain = self.service_requests.drain();
            let drained = tokio::time::timeout(DRAIN_MAX, self.service_requests.until_drained()).await;
            if drained.is_err() && attempt <= PATIENT_ATTEMPTS {
                return Some(MoveAnswer::Outdated);
            }
            let began = Instant::now();
            let services = self.last_work.drain_within(LAST_WORK_MAX).await;
            let actors = self.running_actors.drain_within(LAST_WORK_MAX.saturating_sub(began.elapsed())).await;
            self.keep_until_end(vec![services, actors]);
            self.propose_step(Step::Seal { layout, attempt }).await.then_some(())?;
        }
        match (is_sealed()?, self.access) {
            (false, _) => Some(MoveAnswer::Outdated),
            (true, Access::Sealed) => {
                self.sending.until_finished().await;
                is_sealed()?.then_some(MoveAnswer::Done)
            }
            (true, Access::Open | Access::Filling) => None,
        }
    }

    /// `None` if the sender must ask again.
    async fn take(&self, chunk: Chunk, dirty_bytes_max: usize) -> Option<MoveAnswer> {
        let (id, last) = (chunk.id, || self.machine.look(|state| state.moving.last_chunk()));
        (self.group.capacity() == Capacity::Enough).then_some(())?;
        self.machine.room(dirty_bytes_max).await;
        probe::pause(Point::TakesChunk, self.group.me()).await;
        if last() != Some(id) {
            self.propose_step(Step::Chunk(chunk)).await.then_some(())?;
        }
        let is_taken = last() == Some(id);
        // An index that is ready in the parent must be ready in the child.
        while let Some(step) = self.machine.look(|state| state.indexes.next_steps().pop()).filter(|_| is_taken) {
            self.machine.room(dirty_bytes_max).await;
            self.submitter.upkeep(&Item::Index(step)).await.then_some(())?;
        }
        Some(if is_taken { MoveAnswer::Done } else { MoveAnswer::Outdated })
    }
}
