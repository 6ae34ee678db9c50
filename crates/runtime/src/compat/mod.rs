//! Names that releases have, and that the runtime itself no longer uses.

pub mod rows;

use crate::{
    replica::{
        LogPlace, ShardMachine,
        applied::{Answers, AppliedState, Timer},
        entry::KeyedAnswer,
        rows::overlay::Overlay,
    },
    request::Unavailable,
};
use bytes::Bytes;
use quorate_entity::EntityKey;
use quorate_storage::{Error, StateChange};

/// The key ranges in a backup of the formats 2 to 5.
pub const RANGES: [(&[u8], &[u8]); 7] =
    [(b"d", b"e"), (b"h", b"j"), (b"n", b"p"), (b"r", b"s"), (b"t", b"u"), (b"x", b"y"), (b"e", b"f")];

impl Unavailable {
    /// The error for an owner's reply that does not fit the request.
    #[deprecated(note = "use `Unavailable::unexpected_reply`")]
    pub fn mixed_up() -> Self {
        Self::unexpected_reply()
    }
}

impl ShardMachine {
    /// The lowest number of a waiting effect, or the next number if none waits.
    #[deprecated(note = "use `outbox_len` and `outgoing`")]
    pub fn outbox_first(&self) -> u64 {
        self.look(|state| state.outbox.keys().next().copied().unwrap_or(state.meta.next_effect + 1))
    }
}

impl Overlay {
    /// Like [`Overlay::begin_checkpoint`], but copies the changes.
    #[deprecated(note = "use `begin_checkpoint`")]
    pub fn begin_flush(&mut self) -> Vec<StateChange> {
        self.begin_checkpoint().pairs().map(|(key, value)| (key.to_vec(), value.map(Bytes::copy_from_slice))).collect()
    }
}

// Programs reach these through `ShardMachine::look`.
impl AppliedState {
    pub fn next_timer_at_ms(&self) -> Option<u64> {
        self.timers.next_at_ms()
    }

    pub fn refresh_next_timer(&mut self) -> Result<(), Error> {
        self.timers.find_next(&self.overlay)
    }

    pub fn due_timers(&self, now_ms: u64, limit: usize) -> Result<Vec<(u64, u64, Timer)>, Error> {
        self.timers.due(&self.overlay, now_ms, limit)
    }

    pub fn place_of(&self, entity: &EntityKey, answer: &KeyedAnswer) -> Result<Option<LogPlace>, Error> {
        Answers::place_of(&self.overlay, entity, answer)
    }

    pub fn has_expired_answers(&self, now_ms: u64) -> Result<bool, Error> {
        self.answers.has_expired(&self.overlay, now_ms)
    }

    pub fn received_count(&self) -> usize {
        self.received.count()
    }
}
