//! The limits of workflows and actors. docs/reference/runs.md lists them.

/// Maximum size of an input, a result, an error, a signal, a message or a reply.
pub const VALUE_BYTES_MAX: usize = 64 << 10;
pub const PROGRESS_BYTES_MAX: usize = 4 << 10;
/// Maximum length of the name of an entry, a signal, a method or a timer.
pub const NAME_BYTES_MAX: usize = 128;
pub const HASH_BYTES_MAX: usize = 64;
/// The longest sleep, delay or expiry.
pub const DURATION_MS_MAX: u64 = 3660 * 24 * 3_600_000;

pub const ENTRIES_MAX: usize = 1000;
/// Maximum size of the values in a journal.
pub const JOURNAL_BYTES_MAX: usize = 8 << 20;
/// Maximum size of the entries without their values. With the other limits, it keeps a state below `STATE_BYTES_MAX`.
pub const ENTRY_BYTES_MAX: usize = 448 << 10;
/// The names of the steps with which a worker undoes a workflow. They count towards no limit of the journal.
pub const RESERVED_STEPS: [&str; 3] = ["quorate:journal full", "quorate:wait for children", "quorate:undo"];
/// Maximum size of the values that a workflow emits between two restarts.
pub const OUTPUT_BYTES_MAX: usize = 8 << 20;
/// Maximum number of sources of one wait.
pub const SOURCES_MAX: usize = 1000;

pub const COMMITS_MAX: usize = 1000;
pub const COMMIT_BYTES_MAX: usize = 512 << 10;
pub const COMMIT_CHILDREN_MAX: usize = 500;
pub const COMMIT_OPS_MAX: usize = 2000;

/// Maximum number of unread signals. Clients are also refused at this number of waiting messages.
pub const INBOX_MAX: usize = 1000;
/// Maximum size of the unread signals that are copied, so that the history before a restart can be dropped.
pub const CARRIED_BYTES_MAX: usize = 192 << 10;
/// Maximum size of a reply to a question, and of all those that a workflow keeps.
pub const QUESTION_REPLY_BYTES_MAX: usize = 32 << 10;
/// Number of failed attempts in a row that block a run, unless its worker names another.
pub const ATTEMPTS_MAX: u32 = 10;

pub const STATE_BYTES_MAX: usize = 128 << 10;
/// Maximum number of messages in one lease.
pub const TURN_MESSAGES_MAX: usize = 100;
pub const TIMERS_MAX: usize = 64;
/// Maximum size of the arguments of all timers of an actor.
pub const TIMER_BYTES_MAX: usize = 32 << 10;
/// Time for which a reply can be read.
pub const REPLY_KEPT_MS: u64 = 10 * 60_000;
/// Time for which a deleted actor keeps the number of its last message. It outlasts an idempotency key by default.
pub const DELETED_KEPT_MS: u64 = 25 * 3_600_000;
/// Maximum size of the replies that an actor keeps.
pub const REPLY_BYTES_MAX: usize = 128 << 10;

/// Maximum estimated size of the runs, news or entries in one answer. The answer itself stays below 512 KiB.
pub const ANSWER_BYTES_MAX: usize = 448 << 10;
