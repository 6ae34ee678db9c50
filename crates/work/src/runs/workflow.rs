//! The decisions of a workflow.
//!
//! A cancellation enters the journal once: in the open waits, in the next operation that the worker records as cancelled,
//! or, if the run is parked without a wait, in the children and steps that it is parked for. If the workflow goes on after
//! that, a client can cancel it again.

use super::{
    Json,
    change::{Change, Outcome},
    commit::{Awaited, Label, Op, StepEnd, Then},
    journal::{Cancellation, Entry, EntryStatus, EntryType, Source, Stored, Workflow},
    limits::{ENTRIES_MAX, INBOX_MAX, RESERVED_STEPS},
    messages::{Command, Fact, Parent, Rejection, Reply, Signal, Start},
    state::{Phase, Status},
    text, unset,
};
use crate::tasks::{End, parent::ChildEnd};
use quorate_entity::Effect;
use quorate_http::identity::fingerprint;
use std::sync::Arc;

/// The error with which a worker notes the start of a step that must not run twice.
const IN_PROGRESS: &str = r#""in progress""#;

impl Change<'_> {
    pub(super) fn workflow(&self) -> &Workflow {
        self.state.workflow.as_deref().expect("only a workflow gets here")
    }

    pub(super) fn start(&mut self, kind: &str, mut start: Start) -> Outcome {
        let (fingerprint, signal) = (fingerprint_of(&start.input), start.signal.take());
        let is_new = self.state.workflow.is_none();
        if is_new {
            let instance = self.context.random;
            self.emit(Fact::Started { kind: kind.into(), start: Box::new(start), fingerprint, instance });
        } else if let Some(parent) = start.parent.filter(|parent| parent.name.is_some()) {
            let error = text(&format!("the workflow {} exists already", self.context.id));
            self.tell_parent(&parent, End::Failed, error);
        } else if self.workflow().fingerprint != fingerprint && !self.differs_only_in_unset(&start.input) {
            return Err(Rejection::OtherInput);
        }
        if let Some(signal) = signal {
            self.signal(signal)?;
        }
        Ok(self.summary(is_new))
    }

    fn differs_only_in_unset(&self, input: &str) -> bool {
        let workflow = self.workflow();
        let wanted = fingerprint_of(&unset::removed(input));
        // A restart replaces the first input.
        let first = workflow.input.as_deref().filter(|stored| fingerprint_of(stored) == workflow.fingerprint);
        wanted == first.map_or(workflow.fingerprint, |first| fingerprint_of(&unset::removed(first)))
    }

    pub(super) fn of_workflow(&mut self, command: Command) -> Outcome {
        let status = self.state.status();
        match command {
            Command::Signal(signal) => self.signal(signal)?,
            Command::Ask(signal) => return self.ask(signal),
            Command::Cancel { .. } if status == Status::Cancelled => return Ok(self.summary(false)),
            Command::Cancel { .. } if status.has_ended() => return Err(Rejection::Ended { status }),
            Command::Cancel { force: true, retention_ms } => {
                self.abandon(text("the workflow was cancelled by force"), retention_ms);
                return Ok(self.summary(false));
            }
            Command::Cancel { force: false, .. } => {
                let is_new = self.workflow().cancellation == Cancellation::None || self.has_gone_on();
                if is_new {
                    self.request_cancellation();
                }
                return Ok(self.summary(is_new));
            }
            Command::CancelChild { instance, name } => {
                let is_sender = |parent: &Parent| parent.instance == instance && parent.name.as_ref() == Some(&name);
                // A parent repeats its request, so only the first one counts.
                let is_first = !status.has_ended() && self.workflow().cancellation == Cancellation::None;
                if is_first && self.workflow().parent.as_ref().is_some_and(is_sender) {
                    self.request_cancellation();
                }
            }
            Command::Delete if status.has_ended() => self.effects.push(Effect::erase()),
            Command::Delete => return Err(Rejection::NotEnded { status }),
            Command::ChildEnded(ended) => self.child_ended(ended),
            _ => return Err(Rejection::NotFound),
        }
        Ok(Reply::Nothing)
    }

    /// Returns `false` if the journal cannot take the ops. The change is useless then.
    pub(super) fn workflow_ops(&mut self, ops: Vec<Op>, trace: Option<Arc<str>>) -> Result<bool, Rejection> {
        let (trace, first_new) = (trace.or_else(|| self.workflow().trace.clone()), self.workflow().entries.len());
        let needs_room = ops.iter().any(needs_room);
        for op in ops {
            self.workflow_op(op, trace.as_ref())?;
            if self.workflow().entries.len() > ENTRIES_MAX + RESERVED_STEPS.len() {
                return Ok(false);
            }
        }
        self.cancel_open(|entry| entry.is_open(EntryType::Wait));
        for index in first_new..self.workflow().entries.len() {
            self.end_wait_if_ready(index, self.context.now_ms);
        }
        Ok(!needs_room || !self.workflow().is_overfull())
    }

    /// Carries out a `then` that only workflows have.
    pub(super) fn leave_workflow(&mut self, then: Then, seen: u64) -> Result<(), Rejection> {
        let (now_ms, workflow) = (self.context.now_ms, self.workflow());
        let (retention_ms, is_late) =
            (workflow.retention_ms, workflow.deadline_ms.is_some_and(|at_ms| at_ms <= now_ms));
        if then != Then::Park && (workflow.successor.is_some() || self.carried.is_some()) {
            self.return_unseen_signals(seen);
        }
        match then {
            Then::Park => self.park(seen)?,
            Then::Succeed(result) => self.end(End::Succeeded, Some(result), retention_ms),
            Then::Fail(error) => self.end(End::Failed, Some(error), retention_ms),
            Then::Cancelled => self.end(End::Cancelled, is_late.then(|| text("its deadline has passed")), retention_ms),
            Then::Restart(input) => {
                // The new journal must meet a cancellation that the worker has not seen.
                if self.workflow().news(seen).any(Entry::is_cancellation) {
                    self.emit(Fact::CancelRequested);
                }
                self.cancel_children();
                self.emit(Fact::Restarted { input, instance: self.context.random });
            }
            _ => return Err(Rejection::Invalid("then: only an actor can be deleted".into())),
        }
        Ok(())
    }

    /// Ends the workflow without its worker.
    pub(super) fn abandon(&mut self, reason: Json, retention_ms: u64) {
        self.emit(Fact::CancelRequested);
        self.end(End::Cancelled, Some(reason), retention_ms);
    }

    /// Ends waits and pauses, and cancels at the deadline, in the order of their times.
    pub(super) fn pass_times(&mut self) {
        while let Some(due_ms) = self.workflow().due_at_ms().filter(|due_ms| *due_ms <= self.context.now_ms) {
            match self.workflow().entries.iter().position(|entry| entry.due_ms == Some(due_ms)) {
                Some(index) if self.workflow().entries[index].of == EntryType::Step => {
                    self.emit(Fact::RetryDue { index })
                }
                Some(index) => self.end_wait_if_ready(index, due_ms),
                None => self.request_cancellation(),
            }
        }
    }

    pub(super) fn signal(&mut self, signal: Signal) -> Result<(), Rejection> {
        let (status, awaited) = (self.state.status(), Source::Signal(signal.name.clone()));
        if status.has_ended() {
            return Err(Rejection::Ended { status });
        }
        let takes_it = |entry: &Entry| entry.is_open(EntryType::Wait) && entry.sources().contains(&awaited);
        let wait = self.workflow().entries.iter().position(takes_it);
        if wait.is_none() && self.workflow().signals.len() >= INBOX_MAX {
            return Err(Rejection::InboxFull);
        }
        self.emit(Fact::Signalled { signal, sequence: self.next_sequence() });
        if let Some(index) = wait {
            self.end_wait_if_ready(index, self.context.now_ms);
        }
        Ok(())
    }

    fn child_ended(&mut self, ended: ChildEnd) {
        let is_its = |entry: &Entry| entry.is_open(EntryType::Child) && entry.child.as_ref() == Some(&ended.child);
        let index = self.workflow().index_of(&ended.name).filter(|index| is_its(&self.workflow().entries[*index]));
        let is_current = ended.instance.is_none_or(|instance| instance == self.state.instance);
        let (Some(index), true) = (index, is_current) else { return };
        let status = match ended.end {
            End::Succeeded => EntryStatus::Done,
            End::Failed => EntryStatus::Failed,
            End::Cancelled => EntryStatus::Cancelled,
        };
        let stored = Some(self.stored(&ended.outcome));
        self.emit(Fact::Resolved { index, status, winner: None, stored, value: Some(ended.outcome) });
        let awaited = Source::Child(ended.name);
        for wait in
            self.workflow().indexes(|entry| entry.is_open(EntryType::Wait) && entry.sources().contains(&awaited))
        {
            self.end_wait_if_ready(wait, self.context.now_ms);
        }
    }

    fn workflow_op(&mut self, op: Op, trace: Option<&Arc<str>>) -> Result<(), Rejection> {
        match op {
            Op::Step { label, started_at_ms, end } => self.step(label, started_at_ms, end)?,
            Op::Wait { label, any } => self.wait(label, any)?,
            Op::Child { label: Some(label), child, is_detached, notify: None } => {
                let (index, mut entry) = self.entry(label, EntryType::Child)?;
                let reports_to = (!is_detached).then(|| entry.name.clone());
                entry.child = Some(self.start_child(child, &entry.name, reports_to, trace));
                entry.status = if is_detached { EntryStatus::Done } else { EntryStatus::Open };
                self.record(index, entry, None);
            }
            Op::Child { .. } => {
                return Err(Rejection::Invalid("a workflow's child has a `name` and no `notify`".into()));
            }
            Op::Send { label, to, command } => {
                if let Some(label) = label {
                    let (index, entry) = self.entry(label, EntryType::Send)?;
                    self.record(index, Entry { status: EntryStatus::Done, ..entry }, None);
                }
                self.send(to, *command, trace);
            }
            Op::Cancelled { label, of } => {
                let (index, entry) = self.entry(label, of)?;
                self.record(
                    index,
                    Entry { status: EntryStatus::Cancelled, attempts: entry.attempts - 1, ..entry },
                    None,
                );
            }
            Op::CancelChild { name } => self.cancel_child(self.child_index(&name)?),
            // Each replay sets the last value again.
            Op::Progress(value) if self.workflow().progress.as_ref() == Some(&value) => {}
            Op::Progress(value) => self.emit(Fact::Progressed { value }),
            Op::Emit { step, values } => self.emit_output(&step, values)?,
            Op::Reply { label, answer } => {
                let (index, entry) = self.entry(label, EntryType::Send)?;
                self.record(index, Entry { status: EntryStatus::Done, ..entry }, Some(answer.json.clone()));
                self.reply(answer);
            }
            Op::Carry(signals) => self.carried = Some(signals.into_iter().collect()),
            Op::Turn { .. } | Op::SetTimer { .. } | Op::RemoveTimer { .. } => {
                return Err(Rejection::Invalid("only an actor has the ops `turn` and `timer`".into()));
            }
        }
        Ok(())
    }

    fn step(&mut self, label: Label, started_at_ms: Option<u64>, end: StepEnd) -> Result<(), Rejection> {
        let (index, mut entry) = self.entry(label, EntryType::Step)?;
        self.note_silent_retry(&entry.name);
        let now_ms = self.context.now_ms;
        if entry.attempts == 1 {
            entry.started_at_ms = started_at_ms.map_or(now_ms, |at_ms| at_ms.min(now_ms));
        }
        let (status, due_ms, value) = match end {
            StepEnd::Done(value) => (EntryStatus::Done, None, value),
            StepEnd::Failed { error, retry_in_ms: None } => (EntryStatus::Failed, None, error),
            StepEnd::Failed { error, retry_in_ms: Some(0) } if &*error == IN_PROGRESS => {
                entry.attempts -= 1;
                (EntryStatus::Open, None, error)
            }
            StepEnd::Failed { error, retry_in_ms: Some(ms) } => {
                (EntryStatus::Open, Some(now_ms.saturating_add(ms)), error)
            }
        };
        self.record(index, Entry { status, due_ms, ..entry }, Some(value));
        Ok(())
    }

    fn wait(&mut self, label: Label, any: Vec<Awaited>) -> Result<(), Rejection> {
        let (index, entry) = self.entry(label, EntryType::Wait)?;
        let source = |awaited| match awaited {
            Awaited::Signal(name) => Ok(Source::Signal(name)),
            Awaited::Child(name) => self.child_index(&name).map(|_| Source::Child(name)),
            Awaited::AfterMs(ms) => Ok(Source::UntilMs(self.context.now_ms.saturating_add(ms))),
            Awaited::UntilMs(at_ms) => Ok(Source::UntilMs(at_ms)),
        };
        let any = any.into_iter().map(source).collect::<Result<Vec<Source>, Rejection>>()?;
        let due_ms = any.iter().filter_map(time_of).min();
        self.record(index, Entry { any: Some(any.into()), due_ms, ..entry }, None);
        Ok(())
    }

    /// A new entry and its index, or the next attempt at an open step.
    fn entry(&self, label: Label, of: EntryType) -> Result<(usize, Entry), Rejection> {
        let (workflow, at_ms) = (self.workflow(), self.context.now_ms);
        let (index, attempts, started_at_ms) = match workflow.index_of(&label.name) {
            None => (workflow.entries.len(), 1, at_ms),
            Some(index) if of == EntryType::Step && workflow.entries[index].is_open(of) => {
                (index, workflow.entries[index].attempts.saturating_add(1), workflow.entries[index].started_at_ms)
            }
            Some(_) => return Err(Rejection::Conflict(format!("the journal has an entry `{}` already", label.name))),
        };
        let Label { name, position, hash } = label;
        Ok((index, Entry { name, position, hash, of, attempts, started_at_ms, at_ms, ..Entry::default() }))
    }

    fn child_index(&self, name: &str) -> Result<usize, Rejection> {
        let index =
            self.workflow().index_of(name).filter(|index| self.workflow().entries[*index].of == EntryType::Child);
        index.ok_or_else(|| Rejection::Invalid(format!("the journal has no child `{name}`")))
    }

    fn record(&mut self, index: usize, entry: Entry, value: Option<Json>) {
        let stored = value.as_ref().map(|value| self.stored(value));
        self.emit(Fact::Recorded { index, entry: Box::new(Entry { stored, ..entry }), value });
    }

    /// Stands for a value in the next event.
    fn stored(&self, value: &Json) -> Stored {
        Stored { sequence: self.next_sequence(), bytes: value.len() }
    }

    /// Decides the race of an open wait. Of the signals and children that are ready, the earliest wins.
    fn end_wait_if_ready(&mut self, index: usize, now_ms: u64) {
        let workflow = self.workflow();
        let Some(wait) = workflow.entries.get(index).filter(|entry| entry.is_open(EntryType::Wait)) else { return };
        let is_sleep = wait.sources().iter().all(|source| time_of(source).is_some());
        let ready = wait.sources().iter().enumerate().filter_map(|(winner, source)| match source {
            Source::Signal(name) => {
                let signal = workflow.signals.iter().find(|signal| signal.name == *name)?;
                Some(((signal.after, signal.data.sequence), winner, EntryStatus::Done, Some(signal.data)))
            }
            Source::Child(name) => {
                let child = &workflow.entries[workflow.index_of(name)?];
                let status = if child.status == EntryStatus::Done { EntryStatus::Done } else { EntryStatus::Failed };
                (child.status != EntryStatus::Open).then_some(((child.resolved, 0), winner, status, child.stored))
            }
            Source::UntilMs(at_ms) => {
                let status = if is_sleep { EntryStatus::Done } else { EntryStatus::Timeout };
                (*at_ms <= now_ms).then_some(((u64::MAX, *at_ms), winner, status, None))
            }
        });
        if let Some((_, winner, status, stored)) = ready.min_by_key(|(arrival, ..)| *arrival) {
            self.emit(Fact::Resolved { index, status, winner: Some(winner), stored, value: None });
        }
    }

    /// No lost wake-up: a run with news is queued again.
    fn park(&mut self, seen: u64) -> Result<(), Rejection> {
        if self.workflow().news(seen).next().is_none() {
            if !self.workflow().can_be_woken() {
                return Err(Rejection::Invalid("then: `park` needs an open wait, child or retry time".into()));
            }
            self.emit(Fact::Parked);
            self.cancel_open(Entry::can_wake);
        } else {
            self.emit(Fact::Parked);
            self.emit(Fact::Queued { from_ms: 0 });
        }
        Ok(())
    }

    /// True if the workflow has met a cancellation, and has since been parked or begun another entry.
    fn has_gone_on(&self) -> bool {
        let Workflow { entries, cancellation, .. } = self.workflow();
        let cancelled_at_ms = entries.iter().filter(|entry| entry.is_cancellation()).map(|entry| entry.at_ms).max();
        let is_later = |entry: &Entry| {
            !entry.is_cancellation() && cancelled_at_ms.is_none_or(|at_ms| entry.started_at_ms >= at_ms)
        };
        *cancellation == Cancellation::Met && (self.state.phase == Phase::Waiting || entries.iter().any(is_later))
    }

    fn request_cancellation(&mut self) {
        self.emit(Fact::CancelRequested);
        self.cancel_open(|entry| entry.is_open(EntryType::Wait));
        match self.state.phase {
            Phase::Waiting => self.cancel_open(Entry::can_wake),
            Phase::Delayed { .. } => self.emit(Fact::Queued { from_ms: 0 }),
            _ => {}
        }
    }

    /// Lets these entries meet the cancellation, if it is pending. A reserved step goes on, because a full journal has no
    /// room for another one in its place.
    fn cancel_open(&mut self, is_wanted: impl Fn(&Entry) -> bool) {
        if self.workflow().cancellation != Cancellation::Pending {
            return;
        }
        for index in self.workflow().indexes(|entry| is_wanted(entry) && !entry.is_reserved()) {
            self.withdraw_child(index);
            self.emit(Fact::Resolved {
                index,
                status: EntryStatus::Cancelled,
                winner: None,
                stored: None,
                value: None,
            });
        }
    }

    fn end(&mut self, end: End, outcome: Option<Json>, retention_ms: u64) {
        self.cancel_children();
        if let Some(parent) = self.workflow().parent.clone() {
            self.tell_parent(&parent, end, outcome.clone().unwrap_or_else(|| text("the workflow was cancelled")));
        }
        let successor = self.successor();
        self.emit(Fact::Ended { end, outcome, delete_at_ms: self.context.now_ms.saturating_add(retention_ms) });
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

fn time_of(source: &Source) -> Option<u64> {
    match source {
        Source::UntilMs(at_ms) => Some(*at_ms),
        _ => None,
    }
}
