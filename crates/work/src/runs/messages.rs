//! The commands, events, replies and rejections of a run. Commands and rejections also travel in bincode, inside of the
//! dispatcher's requests, so they skip no fields.

use super::{
    Json,
    commit::Commit,
    journal::{Cancellation, Entry, EntryStatus, Stored},
    limits::{ENTRIES_MAX, INBOX_MAX, JOURNAL_BYTES_MAX},
    mailbox::{Answer, Timer},
    output::Execution,
    state::{Held, State, Status},
};
use crate::tasks::{End, Lease, parent::ChildEnd};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Command {
    /// Create the workflow, unless it exists with the same input.
    Start(Box<Start>),
    Signal(Signal),
    /// `retention_ms` is that of the kind, because the run may never have been leased.
    Cancel {
        force: bool,
        retention_ms: u64,
    },
    /// Cancel the workflow if this entry of this parent has started it. It lacks the parent's id, so that the tells to
    /// all children of a full journal fit into one decision.
    CancelChild {
        instance: u64,
        name: Arc<str>,
    },
    /// `skip` drops the first message of an actor.
    Resume {
        skip: bool,
    },
    Delete,
    /// Delete the run in any state, and leave nothing.
    Erase,
    /// A message of a client. It is refused when the inbox is full.
    Call(Message),
    /// A message of an entity. It is never refused.
    Tell(Message),
    ChildEnded(ChildEnd),
    /// A command of an entity. If it is refused, it becomes a dead letter.
    Told(Box<Command>),
    /// From the dispatcher. `request` names the worker's request; the same one gets the lease again.
    Lease {
        worker: String,
        lease_ms: u64,
        request: Option<u64>,
        retention_ms: u64,
    },
    Commit(Box<Commit>),
    /// From the dispatcher: a time may have come. A lease from before `resumed_at_ms` begins again.
    Wake {
        resumed_at_ms: u64,
    },
    /// Like `Start`, but an ended workflow is replaced, and the signal is held.
    StartOrReuse(Box<Start>),
    /// A signal whose caller waits for a reply.
    Ask(Signal),
    /// From an erasure. It changes nothing, and replies `Erased` with these ids, so that its idempotency key keeps them.
    KeepChildren(Vec<Arc<str>>),
}

/// The data that a workflow is created with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    pub input: Json,
    pub priority: u8,
    /// No lease begins before this time; 0: at once.
    pub run_at_ms: u64,
    pub deadline_ms: Option<u64>,
    pub signal: Option<Signal>,
    pub parent: Option<Parent>,
    pub trace: Option<Arc<str>>,
}

/// The run that has started a workflow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parent {
    pub id: Arc<str>,
    pub instance: u64,
    /// The entry or the method that gets the end; `None` if the child is detached.
    pub name: Option<Arc<str>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signal {
    pub name: Arc<str>,
    pub data: Json,
}

/// A call of an actor's method.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    pub method: Arc<str>,
    pub args: Json,
    pub kwargs: Json,
    pub trace: Option<Arc<str>>,
}

impl Message {
    pub fn bytes(&self) -> usize {
        self.method.len() + self.args.len() + self.kwargs.len()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub at_ms: u64,
    pub fact: Fact,
}

/// A change to a run. A `sequence` is the number of the fact's own event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Fact {
    Started {
        kind: Arc<str>,
        start: Box<Start>,
        fingerprint: [u8; 16],
        instance: u64,
    },
    ActorCreated {
        kind: Arc<str>,
        instance: u64,
    },
    /// The run wants a worker from this time on.
    Queued {
        from_ms: u64,
    },
    Leased {
        held: Held,
        retention_ms: u64,
    },
    /// A hold has interrupted the lease.
    Renewed {
        until_ms: u64,
    },
    /// Follows the events of a commit's ops, and precedes those of its `then`. `is_refused`: the journal was full.
    Committed {
        number: Option<u32>,
        code_version: Option<u32>,
        ends_lease: bool,
        is_refused: bool,
    },
    Parked,
    /// `Queued` or `Blocked` follows.
    AttemptFailed {
        error: Json,
        attempts_max: u32,
    },
    Blocked {
        error: Json,
    },
    Resumed,
    Signalled {
        signal: Signal,
        sequence: u64,
    },
    /// A signal was told to a workflow that had ended.
    SignalMissed,
    /// A worker has made a new entry, or another attempt at an open step.
    Recorded {
        index: usize,
        entry: Box<Entry>,
        value: Option<Json>,
    },
    /// The server has closed an entry. `stored` is `value`, or the value of the source that has won.
    Resolved {
        index: usize,
        status: EntryStatus,
        winner: Option<usize>,
        stored: Option<Stored>,
        value: Option<Json>,
    },
    /// The pause of a step is over.
    RetryDue {
        index: usize,
    },
    Progressed {
        value: Json,
    },
    CancelRequested,
    Ended {
        end: End,
        outcome: Option<Json>,
        delete_at_ms: u64,
    },
    Restarted {
        input: Json,
        instance: u64,
    },
    /// `id` is random. `timer` names the timer that has fired.
    Received {
        message: Message,
        number: u64,
        id: u64,
        sequence: u64,
        timer: Option<Arc<str>>,
    },
    /// The messages up to `through` have taken effect. `state` comes with its code version.
    Turned {
        through: u64,
        state: Option<(Json, u32)>,
        answers: Vec<Answer>,
        expires_at_ms: Option<u64>,
    },
    TimerSet(Timer),
    TimerRemoved {
        name: Arc<str>,
    },
    /// The actor has lost its state and its timers; with `has_inbox` also its messages and replies.
    Cleared {
        has_inbox: bool,
    },
    /// Replaces the state and the history.
    Snapshot(Box<State>),
    // The facts below are of format 4.
    /// The signal in the event `sequence` came with a start that has `reuse`.
    SignalHeld {
        sequence: u64,
        start: Box<Start>,
        is_owed: bool,
    },
    /// The signal that this wait has taken is unread again, because the journal ends.
    SignalReturned {
        index: usize,
    },
    /// `is_retry`: the step's earlier values came from another execution.
    Emitted {
        execution: Execution,
        is_retry: bool,
        values: Vec<Json>,
    },
    OutputTruncated,
    /// The signal in the event `sequence` is a question.
    Asked {
        number: u64,
        sequence: u64,
    },
    Replied(Answer),
    /// The data of an unread signal, for the snapshot that follows.
    SignalCopied {
        data: Json,
    },
}

impl Fact {
    /// The value that a [`Stored`] with this event's number stands for.
    pub fn value(&self) -> Option<&Json> {
        match self {
            Self::Signalled { signal, .. } => Some(&signal.data),
            Self::SignalCopied { data } => Some(data),
            Self::Recorded { value, .. } | Self::Resolved { value, .. } => value.as_ref(),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    Nothing,
    /// The summary of the run. `is_new`: this command has created it, or asked for its cancellation.
    Run {
        summary: Box<State>,
        is_new: bool,
    },
    /// The number of the message.
    Received(u64),
    Leased(Lease),
    /// `lease_until_ms` is `None` if the commit has ended the lease.
    Committed {
        status: Status,
        lease_until_ms: Option<u64>,
        resolved: u64,
        cancellation: Cancellation,
    },
    /// The commit was refused, and the run is blocked.
    JournalFull,
    /// The ids of the tasks and workflows in the journal of a run that was erased. A workflow may have another parent,
    /// if its key was taken.
    Erased(Vec<Arc<str>>),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Rejection {
    #[error("there is no such workflow or actor")]
    NotFound,
    #[error("a workflow with this key exists, and has another input")]
    OtherInput,
    #[error("the workflow is {status}")]
    Ended { status: Status },
    #[error("the workflow is {status}; cancel it before you delete it")]
    NotEnded { status: Status },
    #[error("the run is {status}; only a blocked one can be resumed")]
    NotBlocked { status: Status },
    #[error("{INBOX_MAX} signals or messages wait already")]
    InboxFull,
    #[error("the run is not ready")]
    NotReady,
    #[error("the lease is lost")]
    LeaseLost,
    /// The commit does not fit the lease or the journal.
    #[error("{0}")]
    Conflict(String),
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    TooLarge(String),
}

/// The reason why a run with a full journal is blocked.
pub fn journal_full() -> String {
    format!(
        "the journal is full: it takes {ENTRIES_MAX} entries and {} MiB of values, and fewer entries with long names or \
         many sources; use `restart` or children",
        JOURNAL_BYTES_MAX >> 20
    )
}
