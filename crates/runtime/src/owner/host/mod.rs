//! One replica of a shard on this node. It opens a session when this node becomes the owner, and closes it when another
//! node does.

mod checkpoints;
mod lists;
mod queries;
mod tells;

use super::{
    attached::Attached,
    lifecycle::{Owner, Setup, Surroundings},
};
use crate::{
    probe::{self, Point},
    replica::{
        ShardMachine,
        entry::{self, Pack, Proposal},
        transfer::moving::Access,
    },
    replication::{Capacity, Confirmation, Group, Lag, Leadership, Machine as _, transfer},
    request::{Cause, CommandReply, CommandRequest, Unavailable},
};
use checkpoints::{Checkpoints, delete_replaced_rows};
use parking_lot::Mutex;
use quorate_entity::{__private::invariant, NodeId, ShardId};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio_util::sync::CancellationToken;

/// Maximum lag of a replica that can take over leadership, in log entries.
const TRANSFER_LAG_MAX: u64 = 64;
/// Time between two attempts of a barred leader to hand its group over.
const GIVE_UP_PAUSE: Duration = Duration::from_millis(300);
/// Maximum time for which a node keeps a shard from its preferred owner.
const KEPT_MAX: Duration = Duration::from_secs(3600);

pub struct ShardHost {
    /// The token of its spawner is cancelled when this host stops.
    pub setup: Setup,
    pub parts: Attached,
    owner: Mutex<Option<Arc<Owner>>>,
    /// The shard does not return to its preferred owner before this time.
    kept_until: Mutex<Instant>,
}

impl ShardHost {
    pub fn start(mut setup: Setup, surroundings: Surroundings) -> Arc<Self> {
        setup.spawner.stop = CancellationToken::new();
        let checkpoints = Checkpoints {
            group: setup.group.clone(),
            machine: setup.machine.clone(),
            options: setup.options.clone(),
            backlog_bytes_max: setup.backlog_bytes_max,
        };
        let kept_until = Mutex::new(Instant::now());
        let host = Arc::new(Self { setup, parts: Attached::default(), owner: Mutex::default(), kept_until });
        host.spawn(host.clone().follow_leadership(surroundings));
        host.spawn(checkpoints.run());
        host.spawn(host.clone().run_rebuilds());
        host.spawn(delete_replaced_rows(host.shard(), host.machine().clone()));
        host
    }

    /// Runs a Tokio task until the host stops. Its panic ends the node.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.setup.spawner.spawn(task);
    }

    pub fn group(&self) -> &Arc<Group> {
        &self.setup.group
    }

    pub fn machine(&self) -> &ShardMachine {
        &self.setup.machine
    }

    pub fn is_stopped(&self) -> bool {
        self.setup.spawner.stop.is_cancelled()
    }

    pub fn leadership(&self) -> Leadership {
        *self.group().leadership().borrow()
    }

    /// True while this node has a session, even one that waits for a resharding.
    pub fn is_serving(&self) -> bool {
        self.owner.lock().is_some() && !self.machine().is_barred()
    }

    /// The open session, after a check that this node still leads. The error is the node that may lead instead.
    pub async fn leading(&self) -> Result<Arc<Owner>, Option<NodeId>> {
        self.leading_with(None).await
    }

    async fn leading_with(&self, confirmation: Option<Confirmation>) -> Result<Arc<Owner>, Option<NodeId>> {
        match self.owner() {
            Some(owner) if self.group().read_barrier_with(confirmation).await.is_ok() && self.has_present_rows() => {
                Ok(owner)
            }
            _ => Err(self.not_owner()),
        }
    }

    /// ONE-LAYOUT-SERVES: the children of a sealed shard may have taken writes.
    fn has_present_rows(&self) -> bool {
        !self.machine().is_barred() && self.machine().access() == Access::Open
    }

    /// The open session. This node may have lost the shard without knowing it yet.
    pub fn owner(&self) -> Option<Arc<Owner>> {
        self.any_owner().filter(|owner| owner.session.access == Access::Open)
    }

    /// Like [`ShardHost::owner`], unless this node is cut off.
    pub fn owner_with_quorum(&self) -> Option<Arc<Owner>> {
        self.owner().filter(|_| self.group().hears_quorum())
    }

    /// Like [`ShardHost::owner`], also for a shard that is sealed or being filled.
    pub fn any_owner(&self) -> Option<Arc<Owner>> {
        self.owner.lock().clone().filter(|_| !self.machine().is_barred())
    }

    pub fn active_entities(&self) -> usize {
        self.owner.lock().as_ref().map_or(0, |owner| owner.entities.scheduler.active_entities())
    }

    pub fn lag(&self) -> Lag {
        self.group().lag()
    }

    pub fn shard(&self) -> ShardId {
        self.group().id().shard()
    }

    pub fn not_owner(&self) -> Option<NodeId> {
        let leadership = self.leadership();
        leadership.leader.filter(|_| !leadership.is_me)
    }

    /// Opens a session whenever this node leads, and closes it when the term ends.
    async fn follow_leadership(self: Arc<Self>, surroundings: Surroundings) {
        let (mut leadership, mut led_term) = (self.group().leadership(), None);
        loop {
            let current = *leadership.borrow_and_update();
            if current.is_me {
                if led_term.replace(current.term) != Some(current.term) {
                    probe::reached(Point::Elected, self.group().me());
                }
                tokio::select! {
                    biased;
                    () = self.give_up_when_barred() => {}
                    () = self.serve(current.term, &surroundings) => {}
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
        let _ = self.machine().watch_standing().wait_for(|standing| standing.stored.bar.is_some()).await;
        probe::reached(Point::LeadsBarred, self.group().me());
        self.close_session();
        for turn in 0.. {
            let mut others = self.group().voters();
            others.retain(|voter| *voter != self.group().me());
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
    async fn serve(self: &Arc<Self>, term: u64, surroundings: &Surroundings) {
        if self.machine().is_barred() {
            return std::future::pending().await;
        }
        let Some(number) = self.catch_up(term).await else { return };
        let mut restoring = self.machine().restoring();
        if restoring.wait_for(|restoring| !restoring).await.is_err() {
            return;
        }
        let access = self.machine().access();
        // TELLS-IN-ORDER: the router must place entities as this shard does, for the whole session.
        if let Some(layout) = self.group().id().layout().filter(|_| access == Access::Open)
            && surroundings.others.layouts().wait_for(|layouts| layouts.serving == layout).await.is_err()
        {
            return;
        }
        invariant!(self.machine().progress().borrow().0 >= term, "OWN-TERM-FIRST: no entry of term {term} is applied");
        // A restarted node must not decide with a wrong system clock.
        self.setup.clock.compared().await;
        match Owner::open(&self.setup, surroundings, number, access).await {
            Ok(owner) => {
                let lost = owner.session.lost.clone();
                tracing::info!(shard = %self.shard(), term, "serving");
                metrics::counter!("quorate_owner_changes_total").increment(1);
                *self.owner.lock() = Some(owner);
                // `stop` may have looked for a session just before.
                if self.setup.spawner.stop.is_cancelled() {
                    self.close_session();
                }
                tokio::select! {
                    () = lost.told() => {}
                    _ = restoring.wait_for(|restoring| *restoring) => {}
                }
            }
            Err(error) => tracing::error!(shard = %self.shard(), %error, "a session cannot be opened"),
        }
    }

    /// OWN-TERM-FIRST: returns the number of the next session after everything from earlier terms is applied.
    async fn catch_up(&self, term: u64) -> Option<u64> {
        let mut progress = self.machine().progress();
        progress.wait_for(|(applied, _)| *applied >= term).await.ok()?;
        while self.machine().awaits_restore() {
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
        let session = self.machine().look(|state| state.meta.proposal.session) + 1;
        let first = Pack::new(Proposal { session, number: 0 });
        let (_, outcomes) = self.group().propose(first.finish()).await.ok()?.done().await.ok()?;
        let is_refused = !entry::decode_outcomes(&outcomes).is_empty();
        (!is_refused).then_some(session)
    }

    async fn run_rebuilds(self: Arc<Self>) {
        loop {
            let rebuild = self.machine().next_rebuild().await;
            self.spawn(rebuild);
        }
    }

    pub async fn command(&self, request: CommandRequest) -> CommandReply {
        match self.owner() {
            // NO-FOREIGN-CAUSE: a late tell of a parent would take effect here, and again when its child sends it.
            _ if request.cause.effect().is_some_and(|(source, _)| source.layout() != self.group().id().layout()) => {
                CommandReply::TryAgain
            }
            Some(_) if request.cause == Cause::Client && self.group().is_stalled() => {
                CommandReply::NotOwner { hint: None }
            }
            Some(owner) => {
                let delay = owner.entities.outbox.reply_delay(&request.key.entity_type);
                let delay = delay.filter(|_| request.cause == Cause::Client);
                let reply = owner.entities.command(request).await;
                if let (Some(delay), CommandReply::Done { .. }) = (delay, &reply) {
                    _ = Box::pin(tokio::time::timeout(delay, owner.session.stop.cancelled())).await;
                }
                reply
            }
            // Commands from other shards wait.
            None if self.machine().is_restoring() && request.cause == Cause::Client => {
                CommandReply::Unavailable(self.restoring())
            }
            None => CommandReply::NotOwner { hint: self.not_owner() },
        }
    }

    pub fn restoring(&self) -> Unavailable {
        Unavailable::Restoring { shard: self.shard() }
    }

    /// Sends a command to a session that is just ending.
    #[cfg(test)]
    pub async fn command_too_late(&self, request: CommandRequest) -> CommandReply {
        let owner = self.owner.lock().clone().expect("it serves");
        owner.close();
        owner.entities.command(request).await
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
        probe::pause(Point::HandsOver, self.group().me()).await;
        // An owner that cannot commit would wait in vain.
        let can_commit = self.group().capacity() == Capacity::Enough && !self.group().is_stalled();
        let Some(owner) = self.owner().filter(|_| can_commit) else {
            self.group().transfer(to).await;
            return true;
        };
        let was_heard = self.group().hears(to);
        let finished = Box::pin(owner.finish_work(true)).await;
        // That may have taken seconds.
        let is_fit = self.can_take_over(to) && (self.group().hears(to) || !was_heard);
        if is_fit {
            Box::pin(owner.drain_and_transfer(to)).await;
        }
        owner.keep_until_end(finished);
        is_fit
    }

    /// True if the replica votes, is sound, and has almost caught up.
    pub fn can_take_over(&self, to: NodeId) -> bool {
        let may_be_wrong = self.machine().standing(|own| own.barred_peers.contains(&to) || own.differs_from(to));
        if may_be_wrong && !self.machine().is_barred() || !self.group().voters().contains(&to) {
            return false;
        }
        let lag = self.group().lag();
        lag.matched.get(&to).is_some_and(|matched| matched + TRANSFER_LAG_MAX >= lag.last_log_index)
    }

    /// Lets jobs, services and hosted actors finish, before a stop without a hand-over.
    pub async fn finish_work(&self) {
        if let Some(owner) = self.owner() {
            // A shard with several replicas that is still here has probably lost its majority.
            let can_commit = self.group().voters().len() == 1;
            let finished = owner.finish_work(can_commit).await;
            // The node may first wait for its other shards.
            owner.session.spawn(async move {
                let _finished = finished;
                std::future::pending().await
            });
        }
    }

    /// Stops serving and replicating. Does not wait for proposals in progress.
    pub async fn stop(&self) {
        self.stop_serving();
        self.group().shutdown().await;
    }

    /// Ends the tasks of the host, and its session.
    pub fn stop_serving(&self) {
        self.setup.spawner.stop.cancel();
        self.close_session();
    }

    /// Returns `false` if no session was open.
    fn close_session(&self) -> bool {
        let owner = self.owner.lock().take();
        owner.inspect(|owner| owner.close()).is_some()
    }
}

impl transfer::Shard for ShardHost {
    fn group(&self) -> &Group {
        &self.setup.group
    }

    fn has_replaced_rows(&self) -> bool {
        // Rows that cannot be read must not keep the other shards from their snapshots.
        self.machine().has_replaced_rows().unwrap_or(false)
    }
}

/// Waits for another term or leader. Returns `false` if the group has stopped.
async fn changed_from(leadership: &mut tokio::sync::watch::Receiver<Leadership>, from: Leadership) -> bool {
    leadership.wait_for(|now| (now.term, now.is_me) != (from.term, from.is_me)).await.is_ok()
}
