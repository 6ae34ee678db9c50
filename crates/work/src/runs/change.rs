//! [`Change`]: a decision of a run that is being built, and the commands that workflows and actors share.

use super::{
    Json, Run,
    actor::ActorChange,
    carry::Carried,
    events::{Events, Outcome},
    id::{self, RunType},
    limits::ATTEMPTS_MAX,
    messages::{Command, Event, Fact, Rejection, Reply},
    state::{Held, Phase, State},
    text,
    workflow::WorkflowChange,
};
use crate::tasks::Lease;
use quorate_entity::{Context, Decision, Effect};

/// A snapshot waits for a later decision if the commands of this one are larger, so that both fit into a log entry.
const SNAPSHOT_BESIDE_BYTES_MAX: usize = 128 << 10;

pub(super) struct Change<'a> {
    pub context: Context<'a>,
    pub events: Events,
    effects: Vec<Effect>,
    carried: Carried,
}

impl<'a> Change<'a> {
    pub fn new(stored: &State, context: &Context<'a>) -> Self {
        let events = Events::new(stored, context);
        Self { context: *context, events, effects: Vec::new(), carried: Carried::default() }
    }

    pub fn decide(stored: &State, command: Command, context: &Context<'a>) -> Result<Decision<Run>, Rejection> {
        let (of, kind, _) = id::parse(context.id).ok_or(Rejection::NotFound)?;
        let mut change = Self::new(stored, context);
        change.catch_up();
        let reply = match (command, of) {
            (Command::Start(start), RunType::Workflow) => change.workflow().start(kind, *start),
            (Command::StartOrReuse(start), RunType::Workflow) => change.workflow().start_or_reuse(kind, *start),
            (Command::Call(_), _) if stored.actor.as_ref().is_some_and(|actor| actor.is_full()) => {
                Err(Rejection::InboxFull)
            }
            (Command::Call(message) | Command::Tell(message), RunType::Actor) => {
                Ok(change.actor().deliver(kind, message))
            }
            (Command::Wake { resumed_at_ms }, _) => Ok(change.wake(resumed_at_ms)),
            (Command::Commit(commit), _) if stored.run_type().is_some() => change.commit(stored, *commit),
            (Command::Erase, _) if stored.run_type().is_some() => Ok(change.erase()),
            (Command::KeepChildren(ids), _) => Ok(Reply::Erased(ids)),
            _ if !change.events.state.exists() => Err(Rejection::NotFound),
            (Command::Lease { worker, lease_ms, request, retention_ms }, _) => {
                change.lease(worker, lease_ms, request, retention_ms)
            }
            (Command::Resume { skip }, _) => change.resume(skip),
            (command, RunType::Workflow) => change.workflow().decide(command),
            (command, RunType::Actor) => change.actor().decide(command),
        }?;
        Ok(change.finish(stored, reply))
    }

    /// Decides on a signal that was told to an ended workflow.
    pub fn count_missed_signal(stored: &State, context: &Context<'a>) -> Decision<Run> {
        let mut change = Self::new(stored, context);
        change.events.emit(Fact::SignalMissed);
        change.finish(stored, Reply::Nothing)
    }

    pub fn workflow(&mut self) -> WorkflowChange<'_> {
        let Self { context, events, effects, carried } = self;
        WorkflowChange { context, events, effects, carried }
    }

    pub fn actor(&mut self) -> ActorChange<'_> {
        ActorChange { context: &self.context, events: &mut self.events, effects: &mut self.effects }
    }

    /// Ends the lease. The run is tried again after the pause, or blocked.
    pub fn fail_attempt(&mut self, error: Json, pause_ms: u64, attempts_max: u32) {
        self.events.emit(Fact::AttemptFailed { error: error.clone(), attempts_max });
        match self.events.state.failures >= attempts_max {
            true => self.events.emit(Fact::Blocked { error }),
            false => self.events.emit(Fact::Queued { from_ms: self.context.now_ms.saturating_add(pause_ms) }),
        }
    }

    /// Makes the changes whose time has come. So a late wake-up decides no race.
    fn catch_up(&mut self) {
        if self.events.state.next_step_ms().is_none_or(|due_ms| due_ms > self.context.now_ms) {
            return;
        }
        if matches!(self.events.state.phase, Phase::Delayed { until_ms } if until_ms <= self.context.now_ms) {
            self.events.emit(Fact::Queued { from_ms: 0 });
        }
        match self.events.state.actor.is_some() {
            true => self.actor().fire_timers(),
            false => self.workflow().pass_times(),
        }
    }

    /// Only the dispatcher ends a lease, because only it knows of holds.
    fn wake(&mut self, resumed_at_ms: u64) -> Reply {
        let now_ms = self.context.now_ms;
        match self.events.state.phase.clone() {
            Phase::Ended { delete_at_ms: at_ms, .. } | Phase::Deleted { erase_at_ms: at_ms } if at_ms <= now_ms => {
                self.effects.push(Effect::erase());
            }
            Phase::Running(Held { lease, lease_ms, .. }) if lease.until_ms <= now_ms => {
                let until_ms = resumed_at_ms.saturating_add(lease_ms);
                if until_ms > now_ms {
                    self.events.emit(Fact::Renewed { until_ms });
                } else {
                    let error = text(&format!("the lease of worker `{}` ran out", lease.worker));
                    self.fail_attempt(error, 0, self.events.state.attempts_max.unwrap_or(ATTEMPTS_MAX));
                }
            }
            _ => {}
        }
        Reply::Nothing
    }

    fn lease(&mut self, worker: String, lease_ms: u64, request: Option<u64>, retention_ms: u64) -> Outcome {
        match &self.events.state.phase {
            Phase::Running(held) if request.is_some() && held.request == request && held.commits == 0 => {
                return Ok(Reply::Leased(held.lease.clone()));
            }
            Phase::Ready { .. } => {}
            _ => return Err(Rejection::NotReady),
        }
        let attempt = self.events.state.failures.saturating_add(1);
        let until_ms = self.context.now_ms.saturating_add(lease_ms);
        let lease = Lease { token: self.context.random.max(1), worker, attempt, until_ms };
        let held = Held { lease: lease.clone(), lease_ms, request, commits: 0, resolved: 0 };
        self.events.emit(Fact::Leased { held, retention_ms });
        Ok(Reply::Leased(lease))
    }

    fn resume(&mut self, skip: bool) -> Outcome {
        if self.events.state.phase != Phase::Blocked {
            return Err(Rejection::NotBlocked { status: self.events.state.status() });
        }
        if skip {
            self.actor().skip_message();
        }
        self.events.emit(Fact::Resumed);
        Ok(self.events.summary(false))
    }

    fn erase(&mut self) -> Reply {
        if self.events.state.workflow.is_some() && !self.events.state.status().has_ended() {
            // No successor may begin. The erasure drops the state, so this needs no event.
            self.events.state.workflow.iter_mut().for_each(|workflow| workflow.successor = None);
            self.workflow().abandon(text("the workflow was erased"), 0);
        }
        self.effects.push(Effect::erase());
        let entries = self.events.state.workflow.iter().flat_map(|workflow| &workflow.entries);
        Reply::Erased(entries.filter_map(|entry| entry.child.clone()).collect())
    }

    fn finish(mut self, stored: &State, reply: Reply) -> Decision<Run> {
        if stored.run_type().is_none() && !self.events.list.is_empty() {
            self.effects.push(Effect::versions_from(self.context.now_ms));
        }
        if self.can_forget_history() {
            if let Some(actor) = &mut self.events.state.actor {
                actor.history = (0, 0);
            }
            self.events.list.clear();
            if let Some(mut workflow) = self.events.state.workflow.take() {
                self.carried.copy(&mut workflow, &mut self.events);
                self.events.state.workflow = Some(workflow);
            }
            let fact = Fact::Snapshot(Box::new(self.events.state));
            self.events.list.push(Event { at_ms: self.context.now_ms, fact });
            self.effects.push(Effect::forget_history());
        }
        Decision::Accept { events: self.events.list, effects: self.effects, reply }
    }

    /// True if a snapshot is worthwhile, and needs no earlier event.
    fn can_forget_history(&self) -> bool {
        let is_wanted = match (&self.events.state.workflow, &self.events.state.actor, self.events.list.last()) {
            (Some(workflow), _, Some(Event { fact: Fact::Restarted { .. }, .. })) => self.carried.is_complete(workflow),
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
