//! One replica of a shard on this node. It opens a session when this node becomes the owner, closes it when another
//! node does, writes checkpoints, and answers queries.

use super::{
    OtherShards, Spawner,
    comparison::Scans,
    cut::Cuts,
    jobs::queues::Queues,
    services::Services,
    session::{Opening, Session},
};
use crate::{
    clock::ClusterClock,
    probe::{self, Point},
    replica::{
        Options, ShardMachine,
        entry::{self, Pack, Proposal},
        transfer::moving::Access,
    },
    replication::{Capacity, Confirmation, Group, Lag, Leadership, Machine as _, transfer},
    request::{
        Cause, CommandReply, CommandRequest, Consistency, HISTORY_EVENTS_MAX, Query, QueryReply, QueryRequest,
        Unavailable,
    },
};
use parking_lot::Mutex;
use quorate_entity::{__private::invariant, EntityKey, NodeId, ShardId};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

const CHECKPOINT_TICK: Duration = Duration::from_millis(250);
/// Replaces [`CHECKPOINT_TICK`] while a replica applies nothing.
const IDLE_CHECKPOINT_TICK: Duration = Duration::from_secs(1);
/// A node's shards write their checkpoints at this many different times of the interval.
const CHECKPOINT_PHASES: u16 = 16;
/// Maximum lag of a replica that can take over leadership, in log entries.
const TRANSFER_LAG_MAX: u64 = 64;
/// Time between two attempts of a barred leader to hand its group over.
const GIVE_UP_PAUSE: Duration = Duration::from_millis(300);
const DELETION_RETRY_PAUSE: Duration = Duration::from_secs(10);
/// Maximum time for which a node keeps a shard from its preferred owner.
const KEPT_MAX: Duration = Duration::from_secs(3600);

/// Notified when a session must end.
#[derive(Clone, Default)]
pub struct OwnerLost(Arc<Notify>);

impl OwnerLost {
    pub fn tell(&self) {
        self.0.notify_one();
    }
}

pub struct ShardHost {
    group: Arc<Group>,
    machine: ShardMachine,
    session: Mutex<Option<Arc<Session>>>,
    options: Arc<Options>,
    backlog_bytes_max: Option<usize>,
    clock: ClusterClock,
    queues: Queues,
    services: Services,
    cuts: Cuts,
    scans: Scans,
    /// The shard does not return to its preferred owner before this time.
    kept_until: Mutex<Instant>,
    is_node_stopping: AtomicBool,
    /// Its token is cancelled when this host stops.
    spawner: Spawner,
}

/// The end of a wait for an entity.
#[derive(PartialEq)]
enum Waited {
    Erased,
    Otherwise,
}

/// The arguments for a host.
pub struct Parts {
    pub group: Arc<Group>,
    pub machine: ShardMachine,
    pub options: Arc<Options>,
    /// The limit for [large commands](super::large_commands), if there is one.
    pub backlog_bytes_max: Option<usize>,
    pub clock: ClusterClock,
    /// The node's task queues, shared by its shards.
    pub queues: Queues,
    pub services: Services,
    pub scans: Scans,
    /// The node's spawner.
    pub spawner: Spawner,
}

impl ShardHost {
    pub fn start(parts: Parts, others: Arc<dyn OtherShards>) -> Arc<Self> {
        let Parts { group, machine, options, backlog_bytes_max, clock, queues, services, scans, spawner } = parts;
        let host = Arc::new(Self {
            group,
            machine,
            session: Mutex::default(),
            options,
            backlog_bytes_max,
            clock,
            queues,
            services,
            cuts: Cuts::default(),
            scans,
            kept_until: Mutex::new(Instant::now()),
            is_node_stopping: AtomicBool::new(false),
            spawner: Spawner { stop: CancellationToken::new(), ..spawner },
        });
        host.spawn(host.clone().follow_leadership(others));
        host.spawn(host.clone().take_checkpoints());
        host.spawn(host.clone().run_rebuilds());
        host.spawn(host.clone().delete_replaced_rows());
        host
    }

    /// True if the node has a `node.memory_max`.
    pub(super) fn has_memory_max(&self) -> bool {
        self.backlog_bytes_max.is_some()
    }

    /// Runs a task until the host stops. Its panic ends the node.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawner.spawn(task);
    }

    pub fn group(&self) -> &Arc<Group> {
        &self.group
    }

    pub fn machine(&self) -> &ShardMachine {
        &self.machine
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    pub fn cuts(&self) -> &Cuts {
        &self.cuts
    }

    pub fn scans(&self) -> &Scans {
        &self.scans
    }

    pub fn is_stopped(&self) -> bool {
        self.spawner.stop.is_cancelled()
    }

    /// Keeps the next owner from handing the shard back. An owner compares a replica first, and this one now declines.
    pub fn note_node_stopping(&self) {
        self.is_node_stopping.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_node_stopping(&self) -> bool {
        self.is_node_stopping.load(Ordering::Relaxed)
    }

    /// Size of the changes after which a checkpoint is due.
    pub fn checkpoint_bytes(&self) -> usize {
        usize::try_from(self.options.checkpoint_bytes.as_u64()).unwrap_or(usize::MAX)
    }

    pub fn leadership(&self) -> Leadership {
        *self.group.leadership().borrow()
    }

    /// True while this node has a session, even one that waits for a move.
    pub fn is_serving(&self) -> bool {
        self.session.lock().is_some() && !self.machine.is_barred()
    }

    /// The open session, after a check that this node still leads. The error is the node that may lead instead.
    pub async fn leading(&self) -> Result<Arc<Session>, Option<NodeId>> {
        self.leading_with(None).await
    }

    async fn leading_with(&self, confirmation: Option<Confirmation>) -> Result<Arc<Session>, Option<NodeId>> {
        match self.session() {
            Some(session) if self.group.read_barrier_with(confirmation).await.is_ok() && self.has_present_rows() => {
                Ok(session)
            }
            _ => Err(self.not_owner()),
        }
    }

    /// ONE-LAYOUT-SERVES: the children of a sealed shard may have taken writes.
    fn has_present_rows(&self) -> bool {
        !self.machine.is_barred() && self.machine.access() == Access::Open
    }

    /// The open session. This node may have lost the shard without knowing it yet.
    pub(super) fn session(&self) -> Option<Arc<Session>> {
        self.any_session().filter(|session| session.access == Access::Open)
    }

    /// Like [`ShardHost::session`], unless this node is cut off.
    pub(super) fn session_with_quorum(&self) -> Option<Arc<Session>> {
        self.session().filter(|_| self.group.hears_quorum())
    }

    /// Like [`ShardHost::session`], also for a shard that is sealed or being filled.
    pub(super) fn any_session(&self) -> Option<Arc<Session>> {
        self.session.lock().clone().filter(|_| !self.machine.is_barred())
    }

    pub fn active_entities(&self) -> usize {
        self.session.lock().as_ref().map_or(0, |s| s.scheduler.active_entities())
    }

    pub fn lag(&self) -> Lag {
        self.group.lag()
    }

    pub fn shard(&self) -> ShardId {
        self.group.id().shard()
    }

    pub fn not_owner(&self) -> Option<NodeId> {
        let leadership = self.leadership();
        leadership.leader.filter(|_| !leadership.is_me)
    }

    /// Opens a session whenever this node leads, and closes it when the term ends.
    async fn follow_leadership(self: Arc<Self>, others: Arc<dyn OtherShards>) {
        let (mut leadership, mut led_term) = (self.group.leadership(), None);
        loop {
            let current = *leadership.borrow_and_update();
            if current.is_me {
                if led_term.replace(current.term) != Some(current.term) {
                    probe::reached(Point::Elected, self.group.me());
                }
                tokio::select! {
                    biased;
                    () = self.give_up_when_barred() => {}
                    () = self.serve(current.term, &others) => {}
                    changed = changed_from(&mut leadership, current) => if !changed { return },
                }
                if self.close_session() {
                    tracing::info!(shard = %self.shard(), term = current.term, "no longer serving");
                }
            } else if leadership.changed().await.is_err() {
                return;
            }
        }
    }

    /// WRONG-REPLICA-NEVER-SERVES: a barred replica may have to win an election, because it has the longest log. It then
    /// only passes that log on, and hands the group over. It never returns.
    async fn give_up_when_barred(&self) {
        // The machine outlives this task, so the watch cannot close.
        let _ = self.machine.watch_standing().wait_for(|standing| standing.stored.bar.is_some()).await;
        probe::reached(Point::LeadsBarred, self.group.me());
        self.close_session();
        for turn in 0.. {
            let mut others = self.group.voters();
            others.retain(|voter| *voter != self.group.me());
            // Take turns, so that a replica that does not take over is not asked first forever.
            let first = turn % others.len().max(1);
            others.rotate_left(first);
            for other in others {
                if self.hand_over(other).await {
                    break;
                }
            }
            tokio::time::sleep(GIVE_UP_PAUSE).await;
        }
    }

    /// Serves one term. Returns when a session has failed or when a backup is being restored; the caller then opens a
    /// new session.
    async fn serve(self: &Arc<Self>, term: u64, others: &Arc<dyn OtherShards>) {
        if self.machine.is_barred() {
            return std::future::pending().await;
        }
        let Some(number) = self.catch_up(term).await else { return };
        let mut restoring = self.machine.restoring();
        if restoring.wait_for(|restoring| !restoring).await.is_err() {
            return;
        }
        let (lost, access) = (OwnerLost::default(), self.machine.access());
        // TELLS-IN-ORDER: the router must place entities as this shard does, for the whole session.
        if let Some(layout) = self.group.id().layout().filter(|_| access == Access::Open)
            && others.layouts().wait_for(|layouts| layouts.serving == layout).await.is_err()
        {
            return;
        }
        invariant!(self.machine.progress().borrow().0 >= term, "OWN-TERM-FIRST: no entry of term {term} is applied");
        let opening = Opening {
            shard: self.shard(),
            group: self.group.clone(),
            machine: self.machine.clone(),
            others: others.clone(),
            options: self.options.clone(),
            clock: self.clock.clone(),
            queues: self.queues.clone(),
            services: self.services.clone(),
            tasks: self.spawner.tasks.clone(),
            lost: lost.clone(),
            backlog_bytes_max: self.backlog_bytes_max,
            number,
            access,
        };
        // A restarted node must not decide with a wrong system clock.
        self.clock.compared().await;
        match Session::open(opening).await {
            Ok(session) => {
                tracing::info!(shard = %self.shard(), term, "serving");
                metrics::counter!("quorate_owner_changes_total").increment(1);
                *self.session.lock() = Some(session);
                // `stop` may have looked for a session just before.
                if self.spawner.stop.is_cancelled() {
                    self.close_session();
                }
                tokio::select! {
                    () = lost.0.notified() => {}
                    _ = restoring.wait_for(|restoring| *restoring) => {}
                }
            }
            Err(error) => tracing::error!(shard = %self.shard(), %error, "a session cannot be opened"),
        }
    }

    /// OWN-TERM-FIRST: returns the number of the next session after everything from earlier terms is applied.
    async fn catch_up(&self, term: u64) -> Option<u64> {
        let mut progress = self.machine.progress();
        progress.wait_for(|(applied, _)| *applied >= term).await.ok()?;
        while self.machine.awaits_restore() {
            progress.changed().await.ok()?;
        }
        let session = self.begin_session().await;
        if session.is_none() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        session
    }

    /// Commits an empty entry that begins a session. After it, replicas ignore the proposals of all earlier sessions, so
    /// no actor starts with a state that is about to change.
    async fn begin_session(&self) -> Option<u64> {
        let session = self.machine.look(|state| state.meta.proposal.session) + 1;
        let first = Pack::new(Proposal { session, number: 0 });
        let (_, outcomes) = self.group.propose(first.finish()).await.ok()?.done().await.ok()?;
        let is_refused = !entry::decode_outcomes(&outcomes).is_empty();
        (!is_refused).then_some(session)
    }

    async fn take_checkpoints(self: Arc<Self>) {
        let bytes_max = self.checkpoint_bytes();
        // Shards with the same load must not all write their checkpoints at the same time.
        let phase =
            |period: Duration| period * u32::from(self.shard().0 % CHECKPOINT_PHASES) / u32::from(CHECKPOINT_PHASES);
        let start = tokio::time::Instant::now() + phase(CHECKPOINT_TICK);
        let mut tick = tokio::time::interval_at(start, CHECKPOINT_TICK);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut last = Instant::now();
        last = last.checked_sub(phase(self.options.checkpoint_interval)).unwrap_or(last);
        let mut progress = self.machine.progress();
        loop {
            tick.tick().await;
            if progress.has_changed().is_ok_and(|changed| !changed) && self.machine.outdated_log().is_none() {
                // The machine outlives this task, so the watch cannot close.
                let _ = tokio::time::timeout_at(self.group.next_shared_time(IDLE_CHECKPOINT_TICK), progress.changed())
                    .await;
            }
            progress.mark_unchanged();
            if self.group.is_full_here() && !self.can_free_journal() || self.machine.is_barred() {
                // The log still contains all changes.
                self.machine.free_spare();
                continue;
            }
            let dirty = self.machine.dirty_bytes();
            if dirty == 0 && last.elapsed() >= self.options.checkpoint_interval {
                self.machine.free_spare();
            }
            let outdated = self.machine.outdated_log();
            let is_due = dirty >= bytes_max
                || dirty > 0 && last.elapsed() >= self.options.checkpoint_interval
                // Entries that change nothing are purged after a checkpoint, too.
                || outdated.is_some_and(|upto| !self.group.is_checkpointed(upto));
            if is_due {
                last = Instant::now();
            }
            if let Err(error) = self.checkpoint_and_purge(is_due, outdated).await {
                tracing::error!(shard = %self.shard(), error, "a checkpoint failed");
                return;
            }
            // The buffers of such a checkpoint exceed the shard's share of `node.memory_max`.
            if self.backlog_bytes_max.is_some_and(|bytes_max| dirty > bytes_max) {
                self.machine.free_spare();
            }
        }
    }

    /// True if a checkpoint lets the journal delete old segments, and fits into the space that a full disk has left.
    fn can_free_journal(&self) -> bool {
        let space = self.machine.look(|state| state.overlay.storage().space().clone());
        self.machine.outdated_log().is_some() && space.has_room_to_free(self.machine.dirty_bytes() as u64)
    }

    async fn delete_replaced_rows(self: Arc<Self>) {
        let mut standing = self.machine.watch_standing();
        loop {
            let generation = self.machine.generation();
            // The node receives no further snapshot until these rows are gone.
            while let Err(error) = self.machine.drop_old_generation().await {
                tracing::warn!(shard = %self.shard(), %error, "replaced rows cannot be deleted yet");
                tokio::time::sleep(DELETION_RETRY_PAUSE).await;
            }
            // The machine outlives this task, so the watch cannot close.
            let _ = standing.wait_for(|now| now.stored.generation != generation && !now.needs_reopening).await;
        }
    }

    async fn run_rebuilds(self: Arc<Self>) {
        loop {
            let rebuild = self.machine.next_rebuild().await;
            self.spawn(rebuild);
        }
    }

    /// Waits until the states of these entities are there. Gives up shortly before the caller of a read does.
    pub(super) async fn rebuilt(&self, keys: &[EntityKey]) -> Result<(), Unavailable> {
        let pending: Vec<_> = keys.iter().filter(|key| self.machine.needs_rebuild(key)).collect();
        let deadline = tokio::time::Instant::now() + self.options.command_timeout * 4 / 5;
        for key in pending {
            let waited = tokio::time::timeout_at(deadline, self.machine.rebuilt(key)).await;
            waited.map_err(|_| Unavailable::Overloaded { limit: format!("the wait for the rebuild of {key}") })?;
        }
        Ok(())
    }

    async fn checkpoint_and_purge(&self, is_due: bool, outdated: Option<u64>) -> Result<(), String> {
        if is_due {
            probe::reached(Point::WritesCheckpoint, self.group.me());
            self.group.checkpoint().await?;
        }
        self.group.trim_log(outdated).await
    }

    pub async fn command(&self, request: CommandRequest) -> CommandReply {
        match self.session() {
            // NO-FOREIGN-CAUSE: a late tell of a parent would take effect here, and again when its child sends it.
            _ if matches!(request.cause, Cause::Effect { source, .. } if source.layout() != self.group.id().layout()) => {
                CommandReply::TryAgain
            }
            Some(_) if request.cause == Cause::Client && self.group.is_stalled() => {
                CommandReply::NotOwner { hint: None }
            }
            Some(session) => {
                let delay = session.outbox.reply_delay(&request.key.entity_type);
                let delay = delay.filter(|_| request.cause == Cause::Client);
                let reply = session.command(request).await;
                if let (Some(delay), CommandReply::Done { .. }) = (delay, &reply) {
                    _ = Box::pin(tokio::time::timeout(delay, session.stop.cancelled())).await;
                }
                reply
            }
            // Commands from other shards wait.
            None if self.machine.is_restoring() && request.cause == Cause::Client => {
                CommandReply::Unavailable(self.restoring())
            }
            None => CommandReply::NotOwner { hint: self.not_owner() },
        }
    }

    pub fn restoring(&self) -> Unavailable {
        Unavailable::Restoring { shard: self.shard() }
    }

    /// True if this replica may answer local reads: it is neither barred, nor still empty and being filled.
    pub fn has_rows_to_show(&self) -> bool {
        self.machine.progress().borrow().1 > 0 && !self.machine.is_barred() && self.machine.access() != Access::Filling
    }

    /// True if this replica may answer a query. `confirmation` is that of the node that has forwarded it.
    pub async fn may_answer(&self, consistency: Consistency, confirmation: Option<Confirmation>) -> bool {
        match consistency {
            Consistency::Local => self.has_rows_to_show(),
            Consistency::Linearizable => self.leading_with(confirmation).await.is_ok(),
        }
    }

    /// Sends a command to a session that is just ending.
    #[cfg(test)]
    pub async fn command_too_late(&self, request: CommandRequest) -> CommandReply {
        let session = self.session.lock().clone().expect("it serves");
        session.close();
        session.command(request).await
    }

    pub async fn query(&self, request: QueryRequest, confirmation: Option<Confirmation>) -> QueryReply {
        if self.machine.is_restoring() {
            return QueryReply::Unavailable(self.restoring());
        }
        let may_answer = match request.query {
            // The caller asks for a later version, not for the latest.
            Query::Changed { .. } | Query::NewEvents { .. } => {
                self.leadership().is_me && self.session_with_quorum().is_some()
            }
            _ => self.may_answer(request.consistency, confirmation).await,
        };
        if !may_answer {
            return QueryReply::NotOwner { hint: self.not_owner() };
        }
        if let Query::Changed { after, timeout_ms } | Query::NewEvents { after, timeout_ms, .. } = request.query
            && self.until_changed(&request.key, after, timeout_ms).await == Waited::Erased
            && self.has_present_rows()
        {
            return QueryReply::Erased;
        }
        let answer = match request.query {
            Query::State | Query::Changed { .. } => self.state(&request.key).await,
            Query::History { after, limit } | Query::NewEvents { after, limit, .. } => {
                self.history(&request.key, after, limit)
            }
        };
        if self.machine.is_barred() {
            return QueryReply::NotOwner { hint: self.not_owner() };
        }
        // A restore may have begun during the read.
        if self.machine.is_restoring() {
            return QueryReply::Unavailable(self.restoring());
        }
        answer.unwrap_or_else(|error| {
            tracing::error!(shard = %self.shard(), %error, "a query failed");
            QueryReply::Unavailable(Unavailable::NoQuorum { shard: self.shard() })
        })
    }

    async fn state(&self, key: &EntityKey) -> Result<QueryReply, quorate_storage::Error> {
        match self.rebuilt(std::slice::from_ref(key)).await {
            Ok(()) => self.machine.read(key).map(QueryReply::State),
            Err(waiting) => Ok(QueryReply::Unavailable(waiting)),
        }
    }

    fn history(&self, key: &EntityKey, after: u64, limit: u32) -> Result<QueryReply, quorate_storage::Error> {
        self.machine.history(key, after, HISTORY_EVENTS_MAX.min(limit as usize)).map(QueryReply::History)
    }

    /// Waits until the entity's version is above `after`, but no longer than `timeout_ms`. Ends early if the entity is
    /// deleted, or if this node loses the shard: the caller then asks the new owner.
    async fn until_changed(&self, key: &EntityKey, after: u64, timeout_ms: u64) -> Waited {
        let deadline = tokio::time::Instant::now() + Duration::from_millis(timeout_ms);
        let mut leadership = self.group.leadership();
        let mut seen = 0;
        loop {
            // Start to watch before checking the version, so that no change between the two is missed.
            let watch = self.machine.watch(key);
            // If the version cannot be read, the caller's own read reports the error.
            match self.machine.version(key) {
                Ok(version) if version < seen => return Waited::Erased,
                Ok(version) if version <= after => seen = version,
                _ => break,
            }
            tokio::select! {
                () = watch.changed() => {}
                _ = leadership.wait_for(|now| !now.is_me) => break,
                () = self.machine.until_access_differs(Access::Open) => break,
                () = tokio::time::sleep_until(deadline) => break,
            }
        }
        Waited::Otherwise
    }

    /// Keeps the shard from its preferred owner for this time, at most [`KEPT_MAX`].
    pub fn keep_for(&self, time: Duration) {
        *self.kept_until.lock() = Instant::now() + time.min(KEPT_MAX);
    }

    pub fn is_kept(&self) -> bool {
        Instant::now() < *self.kept_until.lock()
    }

    /// Hands leadership to `to`. Returns `false` if that replica does not vote, is too far behind, or may be wrong.
    pub async fn hand_over(&self, to: NodeId) -> bool {
        if !self.can_take_over(to) {
            return false;
        }
        probe::pause(Point::HandsOver, self.group.me()).await;
        // An owner that cannot commit would wait in vain.
        let can_commit = self.group.capacity() == Capacity::Enough && !self.group.is_stalled();
        let Some(session) = self.session().filter(|_| can_commit) else {
            self.group.transfer(to).await;
            return true;
        };
        let was_heard = self.group.hears(to);
        let finished = Box::pin(session.finish_work(true)).await;
        // That may have taken seconds.
        let is_fit = self.can_take_over(to) && (self.group.hears(to) || !was_heard);
        if is_fit {
            Box::pin(session.drain_and_transfer(to)).await;
        }
        session.keep_until_end(finished);
        is_fit
    }

    /// True if the replica votes, is sound, and has almost caught up.
    pub fn can_take_over(&self, to: NodeId) -> bool {
        let may_be_wrong = self.machine.standing(|own| own.barred_peers.contains(&to) || own.differs_from(to));
        if may_be_wrong && !self.machine.is_barred() || !self.group.voters().contains(&to) {
            return false;
        }
        let lag = self.group.lag();
        lag.matched.get(&to).is_some_and(|matched| matched + TRANSFER_LAG_MAX >= lag.last_log_index)
    }

    /// Lets jobs, services and hosted actors finish, before a stop without a hand-over.
    pub async fn finish_work(&self) {
        if let Some(session) = self.session() {
            // A shard with several replicas that is still here has probably lost its majority.
            let can_commit = self.group.voters().len() == 1;
            let finished = session.finish_work(can_commit).await;
            // The node may first wait for its other shards.
            session.spawn(async move {
                let _finished = finished;
                std::future::pending().await
            });
        }
    }

    /// Stops serving and replicating. Does not wait for proposals in progress.
    pub async fn stop(&self) {
        self.stop_serving();
        self.group.shutdown().await;
    }

    /// Ends the tasks of the host, and its session.
    pub fn stop_serving(&self) {
        self.spawner.stop.cancel();
        self.close_session();
    }

    /// Returns `false` if no session was open.
    fn close_session(&self) -> bool {
        let session = self.session.lock().take();
        session.inspect(|session| session.close()).is_some()
    }
}

impl transfer::Shard for ShardHost {
    fn group(&self) -> &Group {
        &self.group
    }

    fn has_replaced_rows(&self) -> bool {
        // Rows that cannot be read must not keep the other shards from their snapshots.
        self.machine.has_replaced_rows().unwrap_or(false)
    }
}

/// Waits for another term or leader. Returns `false` if the group has stopped.
async fn changed_from(leadership: &mut tokio::sync::watch::Receiver<Leadership>, from: Leadership) -> bool {
    leadership.wait_for(|now| (now.term, now.is_me) != (from.term, from.is_me)).await.is_ok()
}
