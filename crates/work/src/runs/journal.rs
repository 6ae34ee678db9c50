//! The state of a workflow: its journal without the values, and its unread signals.

use super::{
    Json,
    limits::{ENTRIES_MAX, ENTRY_BYTES_MAX, JOURNAL_BYTES_MAX, RESERVED_STEPS},
    messages::{Event, Fact, Parent, Start},
    output::Output,
    questions::Questions,
    reuse::Successor,
};
use crate::tasks::End;
use serde::{Deserialize, Serialize};
use std::{collections::VecDeque, sync::Arc};
use utoipa::ToSchema;

/// Maximum number of open entries in a summary, and of the sources that a view shows.
pub const SHOWN_MAX: usize = 100;
/// The encoded size of an entry's numbers and field names, at most.
const ENTRY_OVERHEAD_BYTES: usize = 200;
/// The size that an entry gains as JSON, at most.
const VIEW_OVERHEAD_BYTES: usize = 160;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Workflow {
    /// `None` in a summary.
    pub input: Option<Json>,
    /// The hash of the first input. It recognises a repeated start, also after a restart.
    pub fingerprint: [u8; 16],
    pub parent: Option<Parent>,
    pub trace: Option<Arc<str>>,
    pub deadline_ms: Option<u64>,
    /// That of its kind at the last lease.
    pub retention_ms: u64,
    pub entries: Vec<Entry>,
    /// Number of entries, also in a summary.
    pub recorded: usize,
    /// Counts the outcomes of entries. A worker's `seen` is a value of it.
    pub resolved: u64,
    pub signals: VecDeque<Unread>,
    /// Number of signals that no wait has taken, also in a summary and after the end.
    pub unread: usize,
    pub progress: Option<Json>,
    pub result: Option<Json>,
    pub cancellation: Cancellation,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub successor: Option<Box<Successor>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output: Option<Box<Output>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub questions: Option<Box<Questions>>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cancellation {
    #[default]
    None,
    /// It was requested, and no entry shows it yet.
    Pending,
    Met,
}

/// A value that is in the event with this number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    pub sequence: u64,
    pub bytes: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unread {
    pub name: Arc<str>,
    pub data: Stored,
    /// [`Workflow::resolved`] at its arrival.
    pub after: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Entry {
    pub name: Arc<str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub position: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash: Option<Arc<str>>,
    pub of: EntryType,
    pub status: EntryStatus,
    /// The value if the entry is done, or else its error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stored: Option<Stored>,
    pub attempts: u32,
    pub started_at_ms: u64,
    pub at_ms: u64,
    /// [`Workflow::resolved`] after its last outcome.
    pub resolved: u64,
    /// True if the server, and not a worker, has changed it last.
    pub is_news: bool,
    /// While it is open: the first time of a wait, or the end of a step's pause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub due_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub any: Option<Arc<[Source]>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub winner: Option<usize>,
    /// The id of a child task or workflow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub child: Option<Arc<str>>,
}

/// The operation that made an entry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum EntryType {
    #[default]
    Step,
    Wait,
    Child,
    Send,
}

/// The outcome of an entry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum EntryStatus {
    #[default]
    Open,
    Done,
    Failed,
    Timeout,
    Cancelled,
}

/// Something that can end a wait.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Source {
    Signal(Arc<str>),
    /// The name of the child's entry.
    Child(Arc<str>),
    UntilMs(u64),
}

impl Entry {
    pub fn is_open(&self, of: EntryType) -> bool {
        self.status == EntryStatus::Open && self.of == of
    }

    pub fn sources(&self) -> &[Source] {
        self.any.as_deref().unwrap_or_default()
    }

    /// True if it has met the workflow's cancellation. A child that was cancelled by itself has an error.
    pub fn is_cancellation(&self) -> bool {
        self.status == EntryStatus::Cancelled && self.stored.is_none()
    }

    /// True if even a full journal has room for it.
    pub fn is_reserved(&self) -> bool {
        self.of == EntryType::Step && RESERVED_STEPS.contains(&&*self.name)
    }

    /// The signal that has ended this wait.
    pub fn taken_signal(&self) -> Option<Unread> {
        let Source::Signal(name) = self.sources().get(self.winner?)? else { return None };
        Some(Unread { name: name.clone(), data: self.stored?, after: 0 })
    }

    /// True if it goes on without a worker.
    pub fn can_wake(&self) -> bool {
        self.status == EntryStatus::Open && (self.of != EntryType::Step || self.due_ms.is_some())
    }

    /// Its size in an answer, at most.
    pub fn shown_bytes(&self) -> usize {
        self.bytes() + self.value_bytes() + VIEW_OVERHEAD_BYTES + self.sources().len() * 24
    }

    fn value_bytes(&self) -> usize {
        self.stored.map_or(0, |stored| stored.bytes)
    }

    /// Its size in the state, at most.
    fn bytes(&self) -> usize {
        let source_bytes = |source: &Source| match source {
            Source::Signal(name) | Source::Child(name) => name.len() + 16,
            Source::UntilMs(_) => 20,
        };
        let texts: usize = [&self.hash, &self.child].into_iter().flatten().map(|text| text.len()).sum();
        ENTRY_OVERHEAD_BYTES + self.name.len() + texts + self.sources().iter().map(source_bytes).sum::<usize>()
    }
}

impl Workflow {
    pub(super) fn of(start: &Start, fingerprint: [u8; 16]) -> Self {
        Self {
            input: Some(start.input.clone()),
            fingerprint,
            parent: start.parent.clone(),
            trace: start.trace.clone(),
            deadline_ms: start.deadline_ms,
            ..Self::default()
        }
    }

    pub fn index_of(&self, name: &str) -> Option<usize> {
        self.entries.iter().position(|entry| &*entry.name == name)
    }

    /// The indexes of the entries for which `is_wanted` holds.
    pub fn indexes(&self, is_wanted: impl Fn(&Entry) -> bool) -> Vec<usize> {
        (0..self.entries.len()).filter(|index| is_wanted(&self.entries[*index])).collect()
    }

    /// The entries that the server has changed after `seen`, in the order of the journal.
    pub fn news(&self, seen: u64) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(move |entry| entry.is_news && entry.resolved > seen)
    }

    pub fn can_be_woken(&self) -> bool {
        self.entries.iter().any(Entry::can_wake)
    }

    /// The deadline, unless a cancellation has made it pointless.
    pub fn open_deadline_ms(&self) -> Option<u64> {
        self.deadline_ms.filter(|_| self.cancellation == Cancellation::None)
    }

    pub fn due_at_ms(&self) -> Option<u64> {
        self.entries.iter().filter_map(|entry| entry.due_ms).chain(self.open_deadline_ms()).min()
    }

    pub fn is_overfull(&self) -> bool {
        let mut count = 0;
        let mut value_bytes = 0;
        let mut state_bytes = self.other_bytes();
        for entry in self.entries.iter().filter(|entry| !entry.is_reserved()) {
            count += 1;
            value_bytes += entry.value_bytes();
            state_bytes += entry.bytes();
        }
        count > ENTRIES_MAX || value_bytes > JOURNAL_BYTES_MAX || state_bytes > ENTRY_BYTES_MAX
    }

    /// The size of the parts that share the entries' room in the state.
    fn other_bytes(&self) -> usize {
        self.successor.as_ref().map_or(0, |successor| successor.bytes())
            + self.output.as_ref().map_or(0, |output| output.state_bytes())
            + self.questions.as_ref().map_or(0, |questions| questions.state_bytes())
    }

    pub(super) fn summary(&self, has_result: bool) -> Self {
        let mut open: Vec<&Entry> = self.entries.iter().filter(|entry| entry.can_wake()).collect();
        if open.len() > SHOWN_MAX {
            // The summary must have the next due time.
            open.sort_by_key(|entry| entry.due_ms.unwrap_or(u64::MAX));
        }
        Self {
            input: None,
            parent: self.parent.clone(),
            trace: self.trace.clone(),
            entries: open.into_iter().take(SHOWN_MAX).cloned().collect(),
            signals: VecDeque::new(),
            progress: self.progress.clone(),
            result: self.result.clone().filter(|_| has_result),
            successor: None,
            output: None,
            questions: None,
            ..*self
        }
    }

    pub(super) fn apply(&mut self, event: &Event) {
        Output::apply(&mut self.output, &event.fact);
        match &event.fact {
            Fact::Leased { retention_ms, .. } => self.retention_ms = *retention_ms,
            Fact::Signalled { signal, sequence } => {
                let data = Stored { sequence: *sequence, bytes: signal.data.len() };
                self.signals.push_back(Unread { name: signal.name.clone(), data, after: self.resolved });
                self.unread += 1;
            }
            Fact::SignalMissed => self.unread += 1,
            Fact::SignalHeld { sequence, start, is_owed } => {
                let (mut held, was_owed) = self.successor.take().map(|old| (old.held, old.is_owed)).unwrap_or_default();
                held.push(*sequence);
                let (start, is_owed) = (Start::clone(start), was_owed || *is_owed);
                self.successor = Some(Box::new(Successor { start, asked_at_ms: event.at_ms, held, is_owed }));
            }
            Fact::SignalReturned { index } => {
                if let Some(signal) = self.entries.get(*index).and_then(Entry::taken_signal) {
                    let place = self.signals.partition_point(|other| other.data.sequence < signal.data.sequence);
                    self.signals.insert(place, signal);
                    self.unread += 1;
                }
            }
            Fact::Recorded { index, entry, .. } => {
                match self.entries.get_mut(*index) {
                    Some(open) => *open = Entry::clone(entry),
                    None => self.entries.push(Entry::clone(entry)),
                }
                self.recorded = self.entries.len();
                if entry.status != EntryStatus::Open {
                    self.note_outcome(*index, event.at_ms, false);
                }
            }
            Fact::Resolved { index, status, winner, stored, .. } => {
                if let Some(entry) = self.entries.get_mut(*index) {
                    (entry.status, entry.winner, entry.stored) = (*status, *winner, *stored);
                }
                if let Some(taken) = self.signals.iter().position(|signal| Some(signal.data) == *stored) {
                    self.signals.remove(taken);
                    self.unread -= 1;
                }
                self.note_outcome(*index, event.at_ms, true);
            }
            Fact::RetryDue { index } => self.note_outcome(*index, event.at_ms, true),
            Fact::Progressed { value } => self.progress = Some(value.clone()),
            Fact::CancelRequested => self.cancellation = Cancellation::Pending,
            Fact::Ended { end, outcome, .. } => {
                self.end(outcome.clone().filter(|_| *end == End::Succeeded), event.at_ms)
            }
            Fact::Restarted { input, .. } => {
                (self.input, self.entries, self.recorded) = (Some(input.clone()), Vec::new(), 0);
                if let Some(successor) = &mut self.successor {
                    successor.keep(&self.signals);
                }
            }
            _ => {}
        }
        Questions::apply(&mut self.questions, &event.fact, &self.signals);
    }

    fn note_outcome(&mut self, index: usize, at_ms: u64, is_news: bool) {
        let Some(entry) = self.entries.get_mut(index) else { return };
        self.resolved += 1;
        (entry.resolved, entry.at_ms, entry.is_news, entry.due_ms) = (self.resolved, at_ms, is_news, None);
        if entry.is_cancellation() && self.cancellation == Cancellation::Pending {
            self.cancellation = Cancellation::Met;
        }
    }

    fn end(&mut self, result: Option<Json>, at_ms: u64) {
        (self.result, self.signals, self.successor) = (result, VecDeque::new(), None);
        for index in self.indexes(|entry| entry.status == EntryStatus::Open) {
            self.entries[index].status = EntryStatus::Cancelled;
            self.note_outcome(index, at_ms, false);
        }
    }
}
