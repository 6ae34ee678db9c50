//! Sends the rows of a parent to its children, in rounds.
//!
//! ```text
//! read some rows ─▶ divide them among the children ─▶ each child commits its chunks ─▶ store the position ─▶ rest
//! ```
//!
//! A round may be dropped at any point. The next one then begins at the stored position.
//!
//! A parent is ready for an attempt when one round had room for all its changes, and was small or quick. The duration
//! of a small round does not count, because the seal takes the clients' load away. A comparison after the end of the
//! scan must also have shown that a majority has the owner's rows. One before the copy would miss damage during it.

use super::{
    estimate::count_rows,
    pace::{OPTIONAL_BYTES_MAX, Pace, RoundSize},
    resources::Room,
    shard::MoveAnswer,
};
use crate::{
    catalog::Move,
    owner::{Owner, Session},
    probe::{self, Point},
    replica::{
        entry::Item,
        transfer::moving::{Access, Chunk, ChunkId, Outflow, Reader, Receiver, Row, Step, size},
    },
    replication::Machine as _,
    routing::Router,
};
use futures::future::{join_all, try_join_all};
use parking_lot::Mutex;
use quorate_entity::{EntityKey, ShardId};
use quorate_storage::Error;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

/// Maximum size of a chunk with more than one row. A node applies nothing else of that child meanwhile.
const CHUNK_BYTES: usize = 128 << 10;
/// The same for a child that gets more than this in one round. It commits one chunk at a time.
const LARGE_CHUNK_BYTES: usize = 384 << 10;
/// Pause after a round without scanned rows that has not caught up. Changes would pile up during a longer one.
const CHANGES_PAUSE: Duration = Duration::from_millis(1);
/// A round of this duration shows that the last changes can be sent in time, whatever its size.
const QUICK_ROUND: Duration = Duration::from_millis(500);
/// Time for which a child is asked before the operator is told.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause of a parent that has caught up. It lets the changes of one entity share a round.
const CAUGHT_UP_PAUSE: Duration = Duration::from_millis(100);
/// Maximum number of rows of the feed that are read at once.
const FEED_STEP: usize = 32;
const PROBLEM_PAUSE: Duration = Duration::from_secs(1);

/// The rows for each child.
type Divided = BTreeMap<ShardId, Vec<Row>>;

/// The state of a session's sender.
#[derive(Default)]
pub struct Sending {
    chunks: AtomicU64,
    has_caught_up: AtomicBool,
    problem: Mutex<Option<String>>,
    rows_counted: Mutex<Option<i64>>,
    /// True once the children of a sealed parent have everything.
    is_finished: watch::Sender<bool>,
}

impl Sending {
    pub(super) fn of(owner: &Owner) -> Arc<Self> {
        owner.parts.get_or(Self::default)
    }

    /// True if the last round had room for all changes, and was small or quick. The duration of a small one does not
    /// count: a busy cluster is slow only until its shards are sealed.
    pub(super) fn has_caught_up(&self) -> bool {
        self.has_caught_up.load(Ordering::Relaxed)
    }

    pub(super) fn problem(&self) -> Option<String> {
        self.problem.lock().clone()
    }

    /// The result of [`count_rows`]; `None` until the rows are counted.
    pub(super) fn rows_counted(&self) -> Option<i64> {
        *self.rows_counted.lock()
    }

    pub(super) async fn until_finished(&self) {
        // `self` keeps the sender alive.
        let _ = self.is_finished.subscribe().wait_for(|is_finished| *is_finished).await;
    }
}

struct Sender<'a> {
    session: &'a Session,
    router: &'a Router,
    sending: &'a Sending,
    of: Move,
    reader: Reader,
    pace: Pace,
    /// The count of the rows that clients had added ahead of the scan at the last round.
    rows_added: i64,
}

/// A round that the children have committed.
struct Round {
    /// True if the children now have all changes from before the round.
    is_complete: bool,
    bytes: usize,
}

/// Returns when a sealed parent has sent everything.
pub(super) async fn run(session: &Session, router: &Router, sending: &Sending, outflow: Outflow) {
    let count = async {
        *sending.rows_counted.lock() = None;
        let rows = count_rows(session).await;
        *sending.rows_counted.lock() = rows;
        std::future::pending().await
    };
    tokio::select! {
        biased;
        () = count => {}
        () = send_all(session, router, sending, outflow) => {}
    }
}

async fn send_all(session: &Session, router: &Router, sending: &Sending, Outflow { of, position, .. }: Outflow) {
    let rows_added = session.machine.look(|state| state.overlay.rows_added());
    let mut sender =
        Sender { session, router, sending, of, reader: Reader::from(position), pace: Pace::default(), rows_added };
    sending.has_caught_up.store(false, Ordering::Relaxed);
    *sending.problem.lock() = None;
    while !*sending.is_finished.borrow() {
        let (began, position) = (Instant::now(), sender.reader.position().clone());
        let round = sender.round().await;
        let is_short = |round: &Round| round.bytes <= OPTIONAL_BYTES_MAX || began.elapsed() <= QUICK_ROUND;
        let has_caught_up = round.as_ref().is_ok_and(|round| round.is_complete && is_short(round));
        sending.has_caught_up.store(has_caught_up, Ordering::Relaxed);
        match round {
            Ok(Round { is_complete, .. }) => {
                *sending.problem.lock() = None;
                if is_complete && session.access == Access::Sealed {
                    sending.is_finished.send_replace(true);
                } else if has_caught_up {
                    sleep(CAUGHT_UP_PAUSE).await;
                } else if session.access == Access::Open && sender.reader.position().rows > position.rows {
                    sleep(sender.pace.rest_after(began.elapsed())).await;
                } else if session.access == Access::Open {
                    sleep(CHANGES_PAUSE).await;
                }
            }
            Err(problem) => {
                if sending.problem.lock().replace(problem.clone()).as_ref() != Some(&problem) {
                    tracing::warn!(shard = %session.shard, problem, "the resharding waits");
                }
                sender.reader = Reader::from(position);
                sender.pace.back_off();
                sleep(PROBLEM_PAUSE).await;
            }
        }
    }
}

impl Sender<'_> {
    /// The error is for the operator.
    async fn round(&mut self) -> Result<Round, String> {
        let (session, from) = (self.session, self.reader.position().clone());
        let is_sealed = session.access == Access::Sealed;
        // A copy that has caught up goes on, because its switch frees space.
        if !is_sealed
            && !self.sending.has_caught_up()
            && let Some(member) = Room::short_of_space(self.router)
        {
            return Err(format!("{member} has too little disk space left for the copy"));
        }
        let round = if is_sealed { RoundSize::LARGEST } else { self.pace.next_round() };
        let (mut rows, mut is_complete) = self.read(round).await.map_err(|error| error.to_string())?;
        let mut bytes = rows.iter().map(size).sum();
        let mut divided = Divided::new();
        let mut steps = Vec::new();
        if is_complete && let Some(first) = self.first_unsent_feed_index().await? {
            let mut below = first;
            is_complete = self.read_feed(&mut below, &mut bytes, round.bytes_max, &mut divided)?;
            steps.extend((below > first).then_some(Step::FeedSent { layout: self.of.to.number, below }));
        }
        let is_last = is_complete && is_sealed;
        if is_last {
            probe::pause(Point::SendsInheritance, session.group.me()).await;
            let inheritance = session.machine.look(|state| state.inheritance(self.of, session.others.cluster()));
            rows.extend(inheritance.map_err(|error| error.to_string())?);
        } else if !rows.is_empty() {
            let point = if from.is_catching_up() { Point::SendsChanges } else { Point::CopiesRows };
            probe::pause(point, session.group.me()).await;
        }
        // WRONG-REPLICA-NEVER-SERVES
        if !session.machine.may_send() {
            return Err("its replicas differ".into());
        }
        self.divide(rows, &mut divided)?;
        let sent: Vec<_> = divided.into_iter().map(|(child, rows)| self.send(child, rows)).collect();
        try_join_all(sent).await?;
        let position = self.reader.position().clone();
        if position != from {
            steps.push(Step::Sent { layout: self.of.to.number, position });
        }
        // The switch need not wait for the last position.
        if !steps.is_empty() && !is_last {
            let proposed = Instant::now();
            join_all(steps.into_iter().map(|step| propose_step(session, step))).await;
            self.pace.note_commit(proposed.elapsed());
        }
        Ok(Round { is_complete, bytes })
    }

    /// Reads the changed rows, and then the next ones of the scan. Also returns `true` if the parent had no more.
    async fn read(&mut self, round: RoundSize) -> Result<(Vec<Row>, bool), Error> {
        let machine = &self.session.machine;
        let (mut rows, mut bytes) = (Vec::new(), 0);
        let has_all_changes = loop {
            let before = rows.len();
            let is_last = machine.look(|state| self.reader.follow(state, &mut rows))?;
            bytes += rows[before..].iter().map(size).sum::<usize>();
            if is_last || bytes >= round.bytes_max {
                break is_last;
            }
            quorate_net::yielding::yield_now().await;
        };
        if !has_all_changes || self.reader.position().is_catching_up() {
            return Ok((rows, has_all_changes));
        }
        let rows_added = machine.look(|state| state.overlay.rows_added());
        // The count falls if clients delete more than they add.
        let added = u64::try_from(rows_added - std::mem::replace(&mut self.rows_added, rows_added)).unwrap_or(0);
        self.pace.note_writes(added, rows.len() as u64);
        machine.look_mut(|state| self.reader.begin_scan(state))?;
        let mut optional_bytes = 0;
        while self.reader.is_scanning() && bytes < round.bytes_max && optional_bytes < round.optional_bytes {
            let before = rows.len();
            self.reader.scan(&mut rows)?;
            let step_bytes = rows[before..].iter().map(size).sum::<usize>();
            bytes += step_bytes;
            if !self.pace.owes_rows() {
                optional_bytes += step_bytes;
            }
            self.pace.note_scanned((rows.len() - before) as u64);
            quorate_net::yielding::yield_now().await;
        }
        self.reader.end_scan();
        Ok((rows, false))
    }

    /// `None` if the children get no rows of the feed, because it is off.
    async fn first_unsent_feed_index(&self) -> Result<Option<u64>, String> {
        let session = self.session;
        let stored =
            || session.machine.look(|state| state.feed.sent_below(&state.overlay)).map_err(|error| error.to_string());
        let is_on = session.machine.look(|state| state.feed.record().is_on());
        if is_on && stored()?.is_none() {
            propose_step(session, Step::FeedSent { layout: self.of.to.number, below: 0 }).await;
        }
        stored()
    }

    /// Adds the rows of the feed from the index `next` on, and advances it and the round's `bytes`. Returns `true` after the
    /// last row.
    fn read_feed(
        &self,
        next: &mut u64,
        bytes: &mut usize,
        bytes_max: usize,
        divided: &mut Divided,
    ) -> Result<bool, String> {
        let unreadable = |error: Error| error.to_string();
        loop {
            let rows = self
                .session
                .machine
                .look(|state| state.feed.rows(&state.overlay, *next, FEED_STEP))
                .map_err(unreadable)?;
            for row in &rows {
                let mut parts = BTreeMap::<ShardId, Vec<_>>::new();
                for (offset, pointer) in row.changes().map_err(unreadable)? {
                    parts.entry(self.child_of(&pointer.key)?).or_default().push((offset, pointer));
                }
                for (child, changes) in parts {
                    divided.entry(child).or_default().push(row.with_only(changes).map_err(unreadable)?);
                }
                *bytes += row.size();
                *next = row.index + 1;
            }
            let is_last = rows.len() < FEED_STEP;
            if is_last || *bytes >= bytes_max {
                return Ok(is_last);
            }
        }
    }

    fn divide(&self, rows: Vec<Row>, divided: &mut Divided) -> Result<(), String> {
        let parent = self.session.shard;
        for row in rows {
            match Receiver::of(&row).map_err(|error| error.to_string())? {
                Receiver::ShardOf(entity) => divided.entry(self.child_of(&entity)?).or_default().push(row),
                Receiver::First => divided.entry(parent).or_default().push(row),
                Receiver::All => {
                    self.of.children(parent).for_each(|child| divided.entry(child).or_default().push(row.clone()));
                }
            }
        }
        Ok(())
    }

    fn child_of(&self, entity: &EntityKey) -> Result<ShardId, String> {
        let (registry, parent) = (self.session.machine.registry(), self.session.shard);
        if registry.entity_type(&entity.entity_type).is_none() {
            return Err(format!("its owner has no entity type `{}`, and cannot place {entity}", entity.entity_type));
        }
        let child = registry.shard_of(entity, self.of.to.shards).map_err(|why| why.to_string())?;
        // An entity whose `placement` has changed cannot be reached. It is kept nevertheless.
        Ok(if child.0 % self.of.from.shards == parent.0 { child } else { parent })
    }

    /// Returns when the child has committed the rows.
    async fn send(&self, child: ShardId, rows: Vec<Row>) -> Result<(), String> {
        let is_large = rows.iter().map(size).sum::<usize>() > LARGE_CHUNK_BYTES;
        let chunk_bytes = if is_large { LARGE_CHUNK_BYTES } else { CHUNK_BYTES };
        let (session, mut rows) = (self.session, rows.into_iter().peekable());
        while let Some(first) = rows.next() {
            let number = self.sending.chunks.fetch_add(1, Ordering::Relaxed);
            let (id, mut bytes) = (ChunkId { session: session.number, number }, size(&first));
            let mut part = vec![first];
            while let Some(row) = rows.next_if(|row| bytes + size(row) <= chunk_bytes) {
                bytes += size(&row);
                part.push(row);
            }
            let chunk = Chunk::new(id, &part).map_err(|error| error.to_string())?;
            match self.router.ask_group(self.of.to.group(child), chunk, CHUNK_TIMEOUT).await {
                Ok(MoveAnswer::Done) => {}
                Ok(MoveAnswer::Outdated) => return Err(format!("the new shard {child} has rows from a later owner")),
                Err(_) => return Err(format!("the new shard {child} has no owner, or its disks are full or slow")),
            }
        }
        Ok(())
    }
}

/// Returns `true` when the step is applied.
pub(super) async fn propose_step(session: &Session, step: Step) -> bool {
    session.submitter.upkeep(&Item::Move(step)).await
}
