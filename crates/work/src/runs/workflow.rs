//! The decisions of a workflow.
//!
//! A cancellation enters the journal once: in the open waits, in the next operation that the worker records as cancelled,
//! or, if the run is parked without a wait, in the children and steps that it is parked for. If the workflow goes on after
//! that, a client can cancel it again.

use super::{
    Json,
    carry::Carried,
    children::Tells,
    commit::{Label, Op, Then},
    entries::Entries,
    events::{Events, Outcome},
    journal::{Cancellation, Entry, EntryStatus, EntryType, Workflow},
    limits::{ENTRIES_MAX, RESERVED_STEPS},
    messages::{Command, Fact, Parent, Rejection, Reply, Start},
    output,
    state::{Phase, Status},
    text, unset,
};
use crate::tasks::End;
use quorate_entity::{Context, Effect};
use quorate_http::identity::fingerprint;
use std::sync::Arc;

pub(super) struct WorkflowChange<'a> {
    pub context: &'a Context<'a>,
    pub events: &'a mut Events,
    pub effects: &'a mut Vec<Effect>,
    pub carried: &'a mut Carried,
}

impl WorkflowChange<'_> {
    pub fn entries(&mut self) -> Entries<'_> {
        Entries { events: self.events }
    }

    fn tells(&mut self) -> Tells<'_> {
        Tells { context: self.context, events: self.events, effects: self.effects }
    }

    pub fn start(&mut self, kind: &str, mut start: Start) -> Outcome {
        let (fingerprint, signal) = (fingerprint_of(&start.input), start.signal.take());
        let is_new = self.events.state.workflow.is_none();
        if is_new {
            let instance = self.context.random;
            self.events.emit(Fact::Started { kind: kind.into(), start: Box::new(start), fingerprint, instance });
        } else if let Some(parent) = start.parent.filter(|parent| parent.name.is_some()) {
            let error = text(&format!("the workflow {} exists already", self.context.id));
            self.tells().tell_parent(&parent, End::Failed, error);
        } else if self.events.workflow().fingerprint != fingerprint && !self.differs_only_in_unset(&start.input) {
            return Err(Rejection::OtherInput);
        }
        if let Some(signal) = signal {
            self.entries().signal(signal)?;
        }
        Ok(self.events.summary(is_new))
    }

    fn differs_only_in_unset(&self, input: &str) -> bool {
        let workflow = self.events.workflow();
        let wanted = fingerprint_of(&unset::removed(input));
        // A restart replaces the first input.
        let first = workflow.input.as_deref().filter(|stored| fingerprint_of(stored) == workflow.fingerprint);
        wanted == first.map_or(workflow.fingerprint, |first| fingerprint_of(&unset::removed(first)))
    }

    pub fn decide(&mut self, command: Command) -> Outcome {
        let status = self.events.state.status();
        match command {
            Command::Signal(signal) => self.entries().signal(signal)?,
            Command::Ask(signal) => return self.entries().ask(signal),
            Command::Cancel { .. } if status == Status::Cancelled => return Ok(self.events.summary(false)),
            Command::Cancel { .. } if status.has_ended() => return Err(Rejection::Ended { status }),
            Command::Cancel { force: true, retention_ms } => {
                self.abandon(text("the workflow was cancelled by force"), retention_ms);
                return Ok(self.events.summary(false));
            }
            Command::Cancel { force: false, .. } => {
                let is_new = self.events.workflow().cancellation == Cancellation::None || self.has_gone_on();
                if is_new {
                    self.request_cancellation();
                }
                return Ok(self.events.summary(is_new));
            }
            Command::CancelChild { instance, name } => {
                let is_sender = |parent: &Parent| parent.instance == instance && parent.name.as_ref() == Some(&name);
                // A parent repeats its request, so only the first one counts.
                let is_first = !status.has_ended() && self.events.workflow().cancellation == Cancellation::None;
                if is_first && self.events.workflow().parent.as_ref().is_some_and(is_sender) {
                    self.request_cancellation();
                }
            }
            Command::Delete if status.has_ended() => self.effects.push(Effect::erase()),
            Command::Delete => return Err(Rejection::NotEnded { status }),
            Command::ChildEnded(ended) => self.entries().child_ended(ended),
            _ => return Err(Rejection::NotFound),
        }
        Ok(Reply::Nothing)
    }

    /// Returns `false` if the journal cannot take the ops. The change is useless then.
    pub fn record(&mut self, ops: Vec<Op>, trace: Option<Arc<str>>) -> Result<bool, Rejection> {
        let trace = trace.or_else(|| self.events.workflow().trace.clone());
        let first_new = self.events.workflow().entries.len();
        let needs_room = ops.iter().any(needs_room);
        for op in ops {
            self.record_op(op, trace.as_ref())?;
            if self.events.workflow().entries.len() > ENTRIES_MAX + RESERVED_STEPS.len() {
                return Ok(false);
            }
        }
        self.cancel_open(|entry| entry.is_open(EntryType::Wait));
        let now_ms = self.context.now_ms;
        for index in first_new..self.events.workflow().entries.len() {
            self.entries().end_wait_if_ready(index, now_ms);
        }
        Ok(!needs_room || !self.events.workflow().is_overfull())
    }

    /// Carries out a `then` that only workflows have.
    pub fn leave(&mut self, then: Then, seen: u64) -> Result<(), Rejection> {
        let (now_ms, workflow) = (self.context.now_ms, self.events.workflow());
        let (retention_ms, is_late) =
            (workflow.retention_ms, workflow.deadline_ms.is_some_and(|at_ms| at_ms <= now_ms));
        if then != Then::Park && (workflow.successor.is_some() || self.carried.0.is_some()) {
            self.return_unseen_signals(seen);
        }
        match then {
            Then::Park => self.park(seen)?,
            Then::Succeed(result) => self.end(End::Succeeded, Some(result), retention_ms),
            Then::Fail(error) => self.end(End::Failed, Some(error), retention_ms),
            Then::Cancelled => self.end(End::Cancelled, is_late.then(|| text("its deadline has passed")), retention_ms),
            Then::Restart(input) => {
                // The new journal must meet a cancellation that the worker has not seen.
                if self.events.workflow().news(seen).any(Entry::is_cancellation) {
                    self.events.emit(Fact::CancelRequested);
                }
                self.tells().cancel_children();
                self.events.emit(Fact::Restarted { input, instance: self.context.random });
            }
            _ => return Err(Rejection::Invalid("then: only an actor can be deleted".into())),
        }
        Ok(())
    }

    /// Ends the workflow without its worker.
    pub fn abandon(&mut self, reason: Json, retention_ms: u64) {
        self.events.emit(Fact::CancelRequested);
        self.end(End::Cancelled, Some(reason), retention_ms);
    }

    /// Ends waits and pauses, and cancels at the deadline, in the order of their times.
    pub fn pass_times(&mut self) {
        while let Some(due_ms) = self.events.workflow().due_at_ms().filter(|due_ms| *due_ms <= self.context.now_ms) {
            match self.events.workflow().entries.iter().position(|entry| entry.due_ms == Some(due_ms)) {
                Some(index) if self.events.workflow().entries[index].of == EntryType::Step => {
                    self.events.emit(Fact::RetryDue { index })
                }
                Some(index) => self.entries().end_wait_if_ready(index, due_ms),
                None => self.request_cancellation(),
            }
        }
    }

    fn record_op(&mut self, op: Op, trace: Option<&Arc<str>>) -> Result<(), Rejection> {
        match op {
            Op::Step { label, started_at_ms, end } => self.entries().step(label, started_at_ms, end)?,
            Op::Wait { label, any } => self.entries().wait(label, any)?,
            Op::Child { label: Some(label), child, is_detached, notify: None } => {
                let (index, mut entry) = self.entries().entry(label, EntryType::Child)?;
                let reports_to = (!is_detached).then(|| entry.name.clone());
                entry.child = Some(self.tells().start_child(child, &entry.name, reports_to, trace));
                entry.status = if is_detached { EntryStatus::Done } else { EntryStatus::Open };
                self.entries().record(index, entry, None);
            }
            Op::Child { .. } => {
                return Err(Rejection::Invalid("a workflow's child has a `name` and no `notify`".into()));
            }
            Op::Send { label, to, command } => {
                if let Some(label) = label {
                    let (index, entry) = self.entries().entry(label, EntryType::Send)?;
                    self.entries().record(index, Entry { status: EntryStatus::Done, ..entry }, None);
                }
                self.tells().send(to, *command, trace);
            }
            Op::Cancelled { label, of } => {
                let (index, entry) = self.entries().entry(label, of)?;
                let entry = Entry { status: EntryStatus::Cancelled, attempts: entry.attempts - 1, ..entry };
                self.entries().record(index, entry, None);
            }
            Op::CancelChild { name } => {
                let index = self.entries().child_index(&name)?;
                self.tells().cancel_child(index);
            }
            // Each replay sets the last value again.
            Op::Progress(value) if self.events.workflow().progress.as_ref() == Some(&value) => {}
            Op::Progress(value) => self.events.emit(Fact::Progressed { value }),
            Op::Emit { step, values } => output::emit(self.events, &step, values)?,
            Op::Reply { label, answer } => {
                let (index, entry) = self.entries().entry(label, EntryType::Send)?;
                self.entries().record(index, Entry { status: EntryStatus::Done, ..entry }, Some(answer.json.clone()));
                self.entries().reply(answer);
            }
            Op::Carry(signals) => self.carried.0 = Some(signals.into_iter().collect()),
            Op::Turn { .. } | Op::SetTimer { .. } | Op::RemoveTimer { .. } => {
                return Err(Rejection::Invalid("only an actor has the ops `turn` and `timer`".into()));
            }
        }
        Ok(())
    }

    /// No lost wake-up: a run with news is queued again.
    fn park(&mut self, seen: u64) -> Result<(), Rejection> {
        let has_news = self.events.workflow().news(seen).next().is_some();
        if !has_news && !self.events.workflow().can_be_woken() {
            return Err(Rejection::Invalid("then: `park` needs an open wait, child or retry time".into()));
        }
        self.events.emit(Fact::Parked);
        if has_news {
            self.events.emit(Fact::Queued { from_ms: 0 });
        } else {
            self.cancel_open(Entry::can_wake);
        }
        Ok(())
    }

    /// True if the workflow has met a cancellation, and has since been parked or begun another entry.
    fn has_gone_on(&self) -> bool {
        let Workflow { entries, cancellation, .. } = self.events.workflow();
        let cancelled_at_ms = entries.iter().filter(|entry| entry.is_cancellation()).map(|entry| entry.at_ms).max();
        let is_later = |entry: &Entry| {
            !entry.is_cancellation() && cancelled_at_ms.is_none_or(|at_ms| entry.started_at_ms >= at_ms)
        };
        *cancellation == Cancellation::Met
            && (self.events.state.phase == Phase::Waiting || entries.iter().any(is_later))
    }

    fn request_cancellation(&mut self) {
        self.events.emit(Fact::CancelRequested);
        self.cancel_open(|entry| entry.is_open(EntryType::Wait));
        match self.events.state.phase {
            Phase::Waiting => self.cancel_open(Entry::can_wake),
            Phase::Delayed { .. } => self.events.emit(Fact::Queued { from_ms: 0 }),
            _ => {}
        }
    }

    /// Lets these entries meet the cancellation, if it is pending. A reserved step goes on, because a full journal has no
    /// room for another one in its place.
    fn cancel_open(&mut self, is_wanted: impl Fn(&Entry) -> bool) {
        if self.events.workflow().cancellation != Cancellation::Pending {
            return;
        }
        for index in self.events.workflow().indexes(|entry| is_wanted(entry) && !entry.is_reserved()) {
            self.tells().withdraw_child(index);
            let status = EntryStatus::Cancelled;
            self.events.emit(Fact::Resolved { index, status, winner: None, stored: None, value: None });
        }
    }

    fn end(&mut self, end: End, outcome: Option<Json>, retention_ms: u64) {
        self.tells().cancel_children();
        if let Some(parent) = self.events.workflow().parent.clone() {
            let told = outcome.clone().unwrap_or_else(|| text("the workflow was cancelled"));
            self.tells().tell_parent(&parent, end, told);
        }
        let successor = self.successor();
        self.events.emit(Fact::Ended { end, outcome, delete_at_ms: self.context.now_ms.saturating_add(retention_ms) });
        if let Some((successor, signals)) = successor {
            self.start_successor(successor, signals);
        }
    }
}

/// White space and the order of members do not count. Parsing rounds long numbers, so their digits are added.
pub(super) fn fingerprint_of(input: &str) -> [u8; 16] {
    let parsed = serde_json::from_str(input).unwrap_or_else(|_| serde_json::Value::from(input));
    let numbers = input.split(|sign: char| !sign.is_ascii_digit() && sign != '.');
    let mut long: Vec<&str> = numbers.filter(|number| number.len() > f64::DIGITS as usize).collect();
    long.sort_unstable();
    fingerprint("start", &long.join(" "), &parsed)
}

/// False for an op that a full journal takes.
fn needs_room(op: &Op) -> bool {
    match op {
        Op::Progress(_) | Op::CancelChild { .. } | Op::Carry(_) => false,
        Op::Step { label: Label { name, .. }, .. } | Op::Emit { step: name, .. } => !RESERVED_STEPS.contains(&&**name),
        _ => true,
    }
}
