//! [`Change`]: a decision of a run that is being built, and the commands that workflows and actors share.

use super::{
    Json, Run,
    id::{self, RunType},
    limits::ATTEMPTS_MAX,
    messages::{Command, Event, Fact, Rejection, Reply},
    state::{Held, Phase, State},
    text,
};
use crate::tasks::Lease;
use quorate_entity::{Context, Decision, Effect};
use std::collections::BTreeMap;

/// A snapshot waits for a later decision if the commands of this one are larger, so that both fit into a log entry.
const SNAPSHOT_BESIDE_BYTES_MAX: usize = 128 << 10;

pub(super) type Outcome = Result<Reply, Rejection>;

/// Unlike a `Draft`, it knows the numbers of its events, and can replace them by a snapshot.
pub(super) struct Change<'a> {
    /// The state after the events so far.
    pub state: State,
    pub context: Context<'a>,
    pub effects: Vec<Effect>,
    /// The data of unread signals by their events, if the owner has added it to a commit.
    pub carried: Option<BTreeMap<u64, Json>>,
    events: Vec<Event>,
    /// The version before the first event.
    base: u64,
}

impl<'a> Change<'a> {
    pub fn new(stored: &State, context: &Context<'a>) -> Self {
        let mut change = Self {
            state: stored.clone(),
            context: *context,
            effects: Vec::new(),
            carried: None,
            events: Vec::new(),
            base: context.version,
        };
        if stored.run_type().is_none() {
            // A run that is created again must not get the versions of the one before.
            change.base = context.version.max(context.now_ms.saturating_mul(1000));
        }
        change
    }

    pub fn decide(stored: &State, command: Command, context: &Context<'a>) -> Result<Decision<Run>, Rejection> {
        let (of, kind, _) = id::parse(context.id).ok_or(Rejection::NotFound)?;
        let mut change = Self::new(stored, context);
        change.catch_up();
        let reply = match (command, of) {
            (Command::Start(start), RunType::Workflow) => change.start(kind, *start),
            (Command::StartOrReuse(start), RunType::Workflow) => change.start_or_reuse(kind, *start),
            (Command::Call(_), _) if stored.actor.as_ref().is_some_and(|actor| actor.is_full()) => {
                Err(Rejection::InboxFull)
            }
            (Command::Call(message) | Command::Tell(message), RunType::Actor) => Ok(change.deliver(kind, message)),
            (Command::Wake { resumed_at_ms }, _) => Ok(change.wake(resumed_at_ms)),
            (Command::Commit(commit), _) if stored.run_type().is_some() => change.commit(stored, *commit),
            (Command::Erase, _) if stored.run_type().is_some() => Ok(change.erase()),
            _ if !change.state.exists() => Err(Rejection::NotFound),
            (Command::Lease { worker, lease_ms, request, retention_ms }, _) => {
                change.lease(worker, lease_ms, request, retention_ms)
            }
            (Command::Resume { skip }, _) => change.resume(skip),
            (command, RunType::Workflow) => change.of_workflow(command),
            (command, RunType::Actor) => change.of_actor(command),
        }?;
        Ok(change.finish(stored, reply))
    }

    /// Decides on a signal that was told to an ended workflow.
    pub fn count_missed_signal(stored: &State, context: &Context<'a>) -> Decision<Run> {
        let mut change = Self::new(stored, context);
        change.emit(Fact::SignalMissed);
        change.finish(stored, Reply::Nothing)
    }

    pub fn emit(&mut self, fact: Fact) {
        let event = Event { at_ms: self.context.now_ms, fact };
        self.state.apply(&event);
        self.events.push(event);
    }

    /// The number that the next event gets.
    pub fn next_sequence(&self) -> u64 {
        self.base + self.events.len() as u64 + 1
    }

    pub fn summary(&self, is_new: bool) -> Reply {
        Reply::Run { summary: Box::new(self.state.summary(true)), is_new }
    }

    /// Ends the lease. The run is tried again after the pause, or blocked.
    pub fn fail_attempt(&mut self, error: Json, pause_ms: u64, attempts_max: u32) {
        self.emit(Fact::AttemptFailed { error: error.clone(), attempts_max });
        match self.state.failures >= attempts_max {
            true => self.emit(Fact::Blocked { error }),
            false => self.emit(Fact::Queued { from_ms: self.context.now_ms.saturating_add(pause_ms) }),
        }
    }

    /// Makes the changes whose time has come. So a late wake-up decides no race.
    fn catch_up(&mut self) {
        if self.state.next_step_ms().is_none_or(|due_ms| due_ms > self.context.now_ms) {
            return;
        }
        if matches!(self.state.phase, Phase::Delayed { until_ms } if until_ms <= self.context.now_ms) {
            self.emit(Fact::Queued { from_ms: 0 });
        }
        match self.state.actor.is_some() {
            true => self.fire_timers(),
            false => self.pass_times(),
        }
    }

    /// Only the dispatcher ends a lease, because only it knows of holds.
    fn wake(&mut self, resumed_at_ms: u64) -> Reply {
        let now_ms = self.context.now_ms;
        match self.state.phase.clone() {
            Phase::Ended { delete_at_ms: at_ms, .. } | Phase::Deleted { erase_at_ms: at_ms } if at_ms <= now_ms => {
                self.effects.push(Effect::erase());
            }
            Phase::Running(Held { lease, lease_ms, .. }) if lease.until_ms <= now_ms => {
                let until_ms = resumed_at_ms.saturating_add(lease_ms);
                if until_ms > now_ms {
                    self.emit(Fact::Renewed { until_ms });
                } else {
                    let error = text(&format!("the lease of worker `{}` ran out", lease.worker));
                    self.fail_attempt(error, 0, self.state.attempts_max.unwrap_or(ATTEMPTS_MAX));
                }
            }
            _ => {}
        }
        Reply::Nothing
    }

    fn lease(&mut self, worker: String, lease_ms: u64, request: Option<u64>, retention_ms: u64) -> Outcome {
        match &self.state.phase {
            Phase::Running(held) if request.is_some() && held.request == request && held.commits == 0 => {
                return Ok(Reply::Leased(held.lease.clone()));
            }
            Phase::Ready { .. } => {}
            _ => return Err(Rejection::NotReady),
        }
        let (attempt, until_ms) = (self.state.failures.saturating_add(1), self.context.now_ms.saturating_add(lease_ms));
        let lease = Lease { token: self.context.random.max(1), worker, attempt, until_ms };
        let held = Held { lease: lease.clone(), lease_ms, request, commits: 0, resolved: 0 };
        self.emit(Fact::Leased { held, retention_ms });
        Ok(Reply::Leased(lease))
    }

    fn resume(&mut self, skip: bool) -> Outcome {
        if self.state.phase != Phase::Blocked {
            return Err(Rejection::NotBlocked { status: self.state.status() });
        }
        if skip {
            self.skip_message();
        }
        self.emit(Fact::Resumed);
        Ok(self.summary(false))
    }

    fn erase(&mut self) -> Reply {
        if self.state.workflow.is_some() && !self.state.status().has_ended() {
            // No successor may begin. The erasure drops the state, so this needs no event.
            self.state.workflow.iter_mut().for_each(|workflow| workflow.successor = None);
            self.abandon(text("the workflow was erased"), 0);
        }
        self.effects.push(Effect::erase());
        let entries = self.state.workflow.iter().flat_map(|workflow| &workflow.entries);
        Reply::Erased(entries.filter_map(|entry| entry.child.clone()).collect())
    }

    fn finish(mut self, stored: &State, reply: Reply) -> Decision<Run> {
        if stored.run_type().is_none() && !self.events.is_empty() {
            self.effects.push(Effect::versions_from(self.context.now_ms));
        }
        if self.can_forget_history() {
            if let Some(actor) = &mut self.state.actor {
                actor.history = (0, 0);
            }
            self.events.clear();
            if let Some(mut workflow) = self.state.workflow.take() {
                self.carry(&mut workflow);
                self.state.workflow = Some(workflow);
            }
            self.events.push(Event { at_ms: self.context.now_ms, fact: Fact::Snapshot(Box::new(self.state)) });
            self.effects.push(Effect::forget_history());
        }
        Decision::Accept { events: self.events, effects: self.effects, reply }
    }

    /// True if a snapshot is worthwhile, and needs no earlier event.
    fn can_forget_history(&self) -> bool {
        let is_wanted = match (&self.state.workflow, &self.state.actor, self.events.last()) {
            (Some(workflow), _, Some(Event { fact: Fact::Restarted { .. }, .. })) => self.can_carry(workflow),
            (_, Some(actor), Some(_)) => actor.wants_snapshot(),
            _ => false,
        };
        let bytes = |effect: &Effect| match effect {
            Effect::Tell { id, command, .. } => id.len() + command.bytes.len(),
            _ => 0,
        };
        is_wanted && self.effects.iter().map(bytes).sum::<usize>() <= SNAPSHOT_BESIDE_BYTES_MAX
    }
}
