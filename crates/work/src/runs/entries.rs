//! [`Entries`]: writes the entries of a workflow's journal, and resolves its waits and children.

use super::{
    Json,
    commit::{Awaited, Label, StepEnd},
    events::Events,
    journal::{Entry, EntryStatus, EntryType, Source, Stored},
    limits::INBOX_MAX,
    messages::{Fact, Rejection, Signal},
    output,
};
use crate::tasks::{End, parent::ChildEnd};

/// The error with which a worker notes the start of a step that must not run twice.
const IN_PROGRESS: &str = r#""in progress""#;

/// It only emits events, and has no effect on other entities.
pub(super) struct Entries<'a> {
    pub events: &'a mut Events,
}

impl Entries<'_> {
    pub fn signal(&mut self, signal: Signal) -> Result<(), Rejection> {
        let (status, awaited) = (self.events.state.status(), Source::Signal(signal.name.clone()));
        if status.has_ended() {
            return Err(Rejection::Ended { status });
        }
        let takes_it = |entry: &Entry| entry.is_open(EntryType::Wait) && entry.sources().contains(&awaited);
        let wait = self.events.workflow().entries.iter().position(takes_it);
        if wait.is_none() && self.events.workflow().signals.len() >= INBOX_MAX {
            return Err(Rejection::InboxFull);
        }
        self.events.emit(Fact::Signalled { signal, sequence: self.events.next_sequence() });
        if let Some(index) = wait {
            self.end_wait_if_ready(index, self.events.now_ms);
        }
        Ok(())
    }

    pub fn child_ended(&mut self, ended: ChildEnd) {
        let is_its = |entry: &Entry| entry.is_open(EntryType::Child) && entry.child.as_ref() == Some(&ended.child);
        let index = self
            .events
            .workflow()
            .index_of(&ended.name)
            .filter(|index| is_its(&self.events.workflow().entries[*index]));
        let is_current = ended.instance.is_none_or(|instance| instance == self.events.state.instance);
        let (Some(index), true) = (index, is_current) else { return };
        let status = match ended.end {
            End::Succeeded => EntryStatus::Done,
            End::Failed => EntryStatus::Failed,
            End::Cancelled => EntryStatus::Cancelled,
        };
        let stored = Some(self.stored(&ended.outcome));
        self.events.emit(Fact::Resolved { index, status, winner: None, stored, value: Some(ended.outcome) });
        let awaited = Source::Child(ended.name);
        for wait in
            self.events.workflow().indexes(|entry| entry.is_open(EntryType::Wait) && entry.sources().contains(&awaited))
        {
            self.end_wait_if_ready(wait, self.events.now_ms);
        }
    }

    pub fn step(&mut self, label: Label, started_at_ms: Option<u64>, end: StepEnd) -> Result<(), Rejection> {
        let (index, mut entry) = self.entry(label, EntryType::Step)?;
        output::note_silent_retry(self.events, &entry.name);
        let now_ms = self.events.now_ms;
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

    pub fn wait(&mut self, label: Label, any: Vec<Awaited>) -> Result<(), Rejection> {
        let (index, entry) = self.entry(label, EntryType::Wait)?;
        let source = |awaited| match awaited {
            Awaited::Signal(name) => Ok(Source::Signal(name)),
            Awaited::Child(name) => self.child_index(&name).map(|_| Source::Child(name)),
            Awaited::AfterMs(ms) => Ok(Source::UntilMs(self.events.now_ms.saturating_add(ms))),
            Awaited::UntilMs(at_ms) => Ok(Source::UntilMs(at_ms)),
        };
        let any = any.into_iter().map(source).collect::<Result<Vec<Source>, Rejection>>()?;
        let due_ms = any.iter().filter_map(time_of).min();
        self.record(index, Entry { any: Some(any.into()), due_ms, ..entry }, None);
        Ok(())
    }

    /// A new entry and its index, or the next attempt at an open step.
    pub fn entry(&self, label: Label, of: EntryType) -> Result<(usize, Entry), Rejection> {
        let (workflow, at_ms) = (self.events.workflow(), self.events.now_ms);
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

    pub fn child_index(&self, name: &str) -> Result<usize, Rejection> {
        let index = self
            .events
            .workflow()
            .index_of(name)
            .filter(|index| self.events.workflow().entries[*index].of == EntryType::Child);
        index.ok_or_else(|| Rejection::Invalid(format!("the journal has no child `{name}`")))
    }

    pub fn record(&mut self, index: usize, entry: Entry, value: Option<Json>) {
        let stored = value.as_ref().map(|value| self.stored(value));
        self.events.emit(Fact::Recorded { index, entry: Box::new(Entry { stored, ..entry }), value });
    }

    /// Decides the race of an open wait. Of the signals and children that are ready, the earliest wins.
    pub fn end_wait_if_ready(&mut self, index: usize, now_ms: u64) {
        let workflow = self.events.workflow();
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
            self.events.emit(Fact::Resolved { index, status, winner: Some(winner), stored, value: None });
        }
    }

    /// Stands for a value in the next event.
    fn stored(&self, value: &Json) -> Stored {
        Stored { sequence: self.events.next_sequence(), bytes: value.len() }
    }
}

fn time_of(source: &Source) -> Option<u64> {
    match source {
        Source::UntilMs(at_ms) => Some(*at_ms),
        _ => None,
    }
}
