//! Packs the decisions of a shard's actors into log entries, and sends the answers when the entries are committed.
//!
//! While `entries_in_flight` small entries or a large one are in progress, further items are collected for the next one. So
//! entries are large under high load, and are proposed at once under low load. An idle proposer only waits for the decisions
//! that are in progress, so that a tell within the shard shares the entry of its cause.
//!
//! Several small entries are in progress at once, so that a decision does not wait for the sync of the entry before its
//! own. Under a high load, that would only make more and smaller entries, and cost processor time.

mod activity;
mod in_flight;
mod waiting;

pub use activity::Activity;
pub use in_flight::{InFlight, Marks};
pub use waiting::{Answer, Pause, Sender, Ticket};

use super::lost::OwnerLost;
use crate::{
    replica::{
        Options, ShardMachine,
        entry::{self, Item, Outcome, Pack, Proposal},
        registry::Events,
    },
    replication::{Group, Position, ProposeError, Proposed},
    request::{CommandReply, Receipt},
};
use bytes::Bytes;
use parking_lot::Mutex;
use quorate_entity::{__private::invariant, ShardId};
use quorate_net::__private::supervision::{self, TASK};
use std::{sync::Arc, time::Duration};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio_util::task::TaskTracker;
use tracing::Span;

/// Maximum size of an encoded item, in bytes. Larger log entries would delay the others of a shard: each of them is sent
/// and written as a whole.
pub const ITEM_BYTES_MAX: usize = 640 << 10;

/// Maximum number of items that wait for the proposer. Actors wait if there are more.
const QUEUE_MAX: usize = 4096;

/// No entry is proposed while one with more decisions is in progress. Such entries show a high load, and further entries would
/// take processor time from the commands.
const OVERLAPPED_DECISIONS_MAX: usize = 8;

/// Maximum time for which an idle proposer waits for decisions in progress. A further entry would take about as long.
const DECISIONS_WAIT_MAX: Duration = Duration::from_millis(1);

/// The entity's reply to a command, sent when it is durable.
pub enum PendingReply {
    Done(Vec<u8>),
    Rejected(Vec<u8>),
}

enum Work {
    Change {
        item: Vec<u8>,
        is_empty: bool,
        events: Option<Events>,
        answer: Answer,
        pending_reply: PendingReply,
        /// Held until the change is committed or has failed.
        _marks: Marks,
    },
    /// Answer when all earlier items are committed and this node is confirmed as the leader.
    Barrier { answer: Answer, reply: CommandReply },
    /// An item of the shard itself, without a command.
    Upkeep { item: Vec<u8>, done: Option<oneshot::Sender<bool>> },
    /// Stops all later proposals until it ends.
    Pause(Pause),
}

/// The proposer's queue, for actors and for the shard's own Tokio tasks.
#[derive(Clone)]
pub struct Submitter {
    queue: mpsc::Sender<Work>,
    /// The last effect number that the items in the queue use up.
    last_effect: Arc<Mutex<u64>>,
}

/// An encoded item, with its [`Item::effect_numbers`] and [`Item::is_empty`].
pub struct Encoded {
    pub item: Vec<u8>,
    pub effect_numbers: u64,
    pub is_empty: bool,
    /// The decoded events of a change, for the replica on this node.
    pub events: Option<Events>,
}

impl Submitter {
    /// Returns the last effect number before the item; `None` if the session is over.
    pub async fn propose(
        &self,
        Encoded { item, effect_numbers, is_empty, events }: Encoded,
        answer: Answer,
        pending_reply: PendingReply,
        marks: Marks,
    ) -> Option<u64> {
        self.submit(effect_numbers, Work::Change { item, is_empty, events, answer, pending_reply, _marks: marks }).await
    }

    /// If the proposer is gone, dropping the work tells its sender.
    async fn submit(&self, effect_numbers: u64, work: Work) -> Option<u64> {
        let place = self.queue.reserve().await.ok()?;
        // Held while the work is sent, so that numbers are given in the order of the log.
        let mut last = self.last_effect.lock();
        let before = *last;
        *last += effect_numbers;
        place.send(work);
        Some(before)
    }

    pub async fn barrier(&self, answer: Answer, reply: CommandReply) {
        let _ = self.queue.send(Work::Barrier { answer, reply }).await;
    }

    /// Waits until all earlier items have ended, and then stops all proposals until the pause ends.
    pub async fn pause(&self, pause: Pause) {
        let _ = self.queue.send(Work::Pause(pause)).await;
    }

    /// Proposes an item of the shard itself. Returns `true` when it is applied.
    pub async fn upkeep(&self, item: &Item) -> bool {
        let effect_numbers = item.effect_numbers();
        let Ok(item) = entry::encode(item) else { return false };
        let (tx, rx) = oneshot::channel();
        // The future is large, and most callers rarely get here.
        Box::pin(self.submit(effect_numbers, Work::Upkeep { item, done: Some(tx) })).await;
        rx.await.unwrap_or(false)
    }
}

pub struct Proposer {
    pub group: Arc<Group>,
    pub machine: ShardMachine,
    pub options: Arc<Options>,
    /// Notified when a proposal fails. The session then ends, because its actors have decided on changes that are not
    /// in the log.
    pub lost: OwnerLost,
    pub tasks: TaskTracker,
    pub session: SessionStart,
    pub workers: Arc<Activity>,
}

/// The beginning of a session in the log.
#[derive(Debug, Clone, Copy)]
pub struct SessionStart {
    pub session: u64,
    /// The last effect number given before.
    pub last_effect: u64,
}

/// True if the last entry and all entries before it took effect as their actors expected; `None` while one of them is in
/// progress.
type Tail = watch::Receiver<Option<bool>>;

impl Proposer {
    /// Runs until `stop` is cancelled. Work that was not proposed by then is dropped without an answer. Work that was
    /// proposed is answered by the task that waits for it, which `stop` does not cancel.
    pub fn start(self, stop: tokio_util::sync::CancellationToken) -> Submitter {
        let (queue, rx) = mpsc::channel(QUEUE_MAX);
        let last_effect = Arc::new(Mutex::new(self.session.last_effect));
        let lost = self.lost.clone();
        supervision::spawn(self.tasks.clone().track_future(async move {
            tokio::select! {
                () = stop.cancelled() => {}
                _ = supervision::watch(TASK, "proposer", self.run(rx)) => lost.tell(),
            }
        }));
        Submitter { queue, last_effect }
    }

    async fn run(self, mut queue: mpsc::Receiver<Work>) {
        let proposer = Arc::new(self);
        let slots = Arc::new(Semaphore::new(proposer.options.entries_in_flight));
        let (_, mut tail): (_, Tail) = watch::channel(Some(true));
        let mut held_over = None;
        let mut number = 0;
        loop {
            let first = match held_over.take() {
                Some(work) => work,
                None => match queue.recv().await {
                    Some(work) => work,
                    None => return,
                },
            };
            if let Work::Pause(pause) = first {
                proposer.pause(&slots, pause).await;
                continue;
            }
            if slots.available_permits() > 0 && proposer.workers.is_busy() {
                _ = tokio::time::timeout(DECISIONS_WAIT_MAX, proposer.workers.until_idle()).await;
            }
            let Ok(slot) = slots.clone().acquire_owned().await else { return };
            // Let other tasks that are ready submit their items first. Under load, that makes entries larger. Otherwise
            // it costs nothing.
            quorate_net::yielding::yield_now().await;
            let (mut pack, mut works) = proposer.gather(first, &mut queue, &mut held_over);
            let (done, next_tail) = watch::channel(None);
            let before = std::mem::replace(&mut tail, next_tail);
            let proposed = match pack.count {
                0 => None,
                _ => {
                    number += 1;
                    let proposal = Proposal { session: proposer.session.session, number };
                    pack.set_proposal(proposal);
                    let commits: Vec<Span> = works.iter().filter_map(Work::commit).collect();
                    if !commits.is_empty() {
                        proposer.machine.show_apply_in(proposal, commits);
                    }
                    let command = pack.finish();
                    metrics::counter!("quorate_proposals_total").increment(1);
                    metrics::histogram!("quorate_proposal_batch_size").record(works.len() as f64);
                    let hash = crc32c::crc32c(&command);
                    let mut events = Vec::with_capacity(works.len());
                    events.extend(works.iter_mut().filter(|work| work.item().is_some()).map(Work::take_events));
                    proposer.machine.decoded().keep(proposal, hash, events);
                    Some((proposer.group.propose(command).await, hash))
                }
            };
            let is_large = works.iter().map(Work::decisions).sum::<usize>() > OVERLAPPED_DECISIONS_MAX;
            let proposer = proposer.clone();
            supervision::spawn(proposer.tasks.clone().track_future(async move {
                if supervision::watch(TASK, "proposal", proposer.finish(proposed, works, before, done)).await
                    != Ok(true)
                {
                    proposer.lost.tell();
                }
                drop(slot);
            }));
            if is_large {
                // An error means that the entry's task has panicked, which ends the session.
                let _ = tail.wait_for(Option::is_some).await;
            }
        }
    }

    async fn pause(&self, slots: &Semaphore, pause: Pause) {
        let all = u32::try_from(self.options.entries_in_flight).unwrap_or(u32::MAX);
        // An entry keeps its slot until it has ended.
        if slots.acquire_many(all).await.is_ok() {
            pause.last().await;
        }
    }

    /// Takes waiting work, up to the limits of one entry.
    fn gather(&self, first: Work, queue: &mut mpsc::Receiver<Work>, held_over: &mut Option<Work>) -> (Pack, Vec<Work>) {
        let (mut pack, mut count) = (Pack::new(Proposal::default()), 0);
        let mut bytes = 0;
        let bytes_max = usize::try_from(self.options.pack_bytes.as_u64()).unwrap_or(usize::MAX);
        let mut works = Vec::with_capacity(self.options.pack_count.min(1 + queue.len()));
        let mut next = Some(first);
        while let Some(work) = next.take() {
            let added = work.item().map(Pack::size_of);
            let is_full = count > 0 && added.is_some_and(|added| pack.size_bytes() + bytes + added > bytes_max);
            if is_full || matches!(work, Work::Pause(_)) {
                *held_over = Some(work);
                break;
            }
            (count, bytes) = (count + usize::from(added.is_some()), bytes + added.unwrap_or(0));
            works.push(work);
            if count < self.options.pack_count && works.len() < self.options.pack_count * 2 {
                next = queue.try_recv().ok();
            }
        }
        // The entry stays in the log's cache, so it gets no spare room.
        pack.reserve(bytes);
        works.iter().filter_map(Work::item).for_each(|item| pack.push(item));
        (pack, works)
    }

    /// Waits for the entry and sends its answers. Returns `false` if the session must end, because some change did not take
    /// effect as its actor expected. `done` tells the next entry.
    async fn finish(
        &self,
        proposed: Option<(Result<Proposed, ProposeError>, u32)>,
        mut works: Vec<Work>,
        mut before: Tail,
        done: watch::Sender<Option<bool>>,
    ) -> bool {
        let barriers: Vec<_> = works.extract_if(.., |work| matches!(work, Work::Barrier { .. })).collect();
        let has_entry = proposed.is_some();
        let applied = match proposed {
            Some((proposed, hash)) => self.answer_changes(proposed, hash, works).await,
            None => true,
        };
        let fine = applied && matches!(before.wait_for(Option::is_some).await.map(|before| *before), Ok(Some(true)));
        done.send_replace(Some(fine));
        if !barriers.is_empty() {
            // If there is an entry, its commit has shown that this node leads.
            let leads = fine && (has_entry || self.group.read_barrier().await.is_ok());
            for work in barriers {
                if let Work::Barrier { answer, reply } = work {
                    answer.send(if leads { reply } else { CommandReply::TryAgain });
                }
            }
        }
        fine
    }

    async fn answer_changes(&self, proposed: Result<Proposed, ProposeError>, hash: u32, works: Vec<Work>) -> bool {
        let result = match proposed {
            Ok(proposed) => proposed.done().await,
            Err(error) => Err(error),
        };
        match result {
            Ok((position, outcomes)) => self.answer_all(works, position, hash, &outcomes),
            Err(error) => {
                tracing::debug!(shard = %self.group.id().shard(), %error, "a proposal failed");
                works.into_iter().for_each(|work| fail(work, &error));
                false
            }
        }
    }

    fn answer_all(&self, works: Vec<Work>, position: Position, entry_hash: u32, outcomes: &Bytes) -> bool {
        invariant!(
            self.machine.progress().borrow().1 >= position.index,
            "ACK-IS-QUORUM-DURABLE: {position:?} is not known to be committed"
        );
        // Each layout has its own logs, so a receipt names the group.
        let shard = ShardId(self.group.id().0);
        let receipt = Receipt { shard, term: position.term, index: position.index, entry_hash };
        let mut outcomes = entry::decode_outcomes(outcomes).into_iter();
        let mut fine = true;
        for work in works {
            match work {
                // Neither is part of an entry.
                Work::Barrier { .. } | Work::Pause(_) => {}
                Work::Upkeep { done, .. } => {
                    let applied = !matches!(outcomes.next(), Some(Outcome::Refused { .. }));
                    fine &= applied;
                    done.map(|d| d.send(applied));
                }
                Work::Change { is_empty, answer, pending_reply, .. } => match outcomes.next() {
                    Some(Outcome::Changed { version }) => {
                        answer.send(pending_reply.reply(version, receipt));
                    }
                    Some(Outcome::Duplicate) => {
                        // The actor's state contains the change twice, or a change whose cause was refused. An empty
                        // change does no harm: for example, the timer that has caused it was replaced meanwhile.
                        fine &= is_empty;
                        answer.send(CommandReply::Duplicate);
                    }
                    Some(Outcome::Refused { actual }) => {
                        // The actor decided on a state that was never committed, so nothing happened.
                        tracing::debug!(shard = %self.group.id().shard(), actual, "a change was refused: decided on another version");
                        fine = false;
                        answer.send(CommandReply::TryAgain);
                    }
                    Some(Outcome::Done | Outcome::Declined(_)) | None => {
                        fine = false;
                        answer.send(CommandReply::Unknown);
                    }
                },
            }
        }
        fine
    }
}

impl Work {
    fn item(&self) -> Option<&[u8]> {
        match self {
            Self::Change { item, .. } | Self::Upkeep { item, .. } => Some(item),
            Self::Barrier { .. } | Self::Pause(_) => None,
        }
    }

    /// Its part of an entry's load. An item can have several changes.
    fn decisions(&self) -> usize {
        if let Self::Change { answer, .. } = self { 1 + answer.consequences.1.len() } else { 1 }
    }

    fn take_events(&mut self) -> Option<Events> {
        if let Self::Change { events, .. } = self { events.take() } else { None }
    }

    /// The span of the change's commit, if it is traced.
    fn commit(&self) -> Option<Span> {
        match self {
            Self::Change { answer, .. } if !answer.commit.is_disabled() => Some(answer.commit.clone()),
            _ => None,
        }
    }
}

impl PendingReply {
    fn reply(self, version: u64, receipt: Receipt) -> CommandReply {
        match self {
            Self::Done(reply) => CommandReply::Done { reply, version, replayed: false, receipt: Some(receipt) },
            Self::Rejected(reason) => CommandReply::Rejected(reason),
        }
    }
}

fn fail(work: Work, error: &ProposeError) {
    let reply = match error {
        ProposeError::NotLeader { leader } => CommandReply::NotOwner { hint: *leader },
        ProposeError::Unknown | ProposeError::Stopped(_) => CommandReply::Unknown,
    };
    match work {
        Work::Change { answer, .. } => answer.send(reply),
        Work::Upkeep { done, .. } => {
            done.map(|d| d.send(false));
        }
        Work::Barrier { .. } | Work::Pause(_) => {}
    }
}
