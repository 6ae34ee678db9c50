//! Delivers tells within a shard as soon as their cause is proposed, instead of after the commit.
//!
//! ```text
//! actor a: decides, proposes ─▶ tell ─▶ actor b: decides, proposes        both often in the same log entry
//! ```
//!
//! This keeps EFFECTS-WITH-EVENTS:
//!
//! - The consequence is proposed after its cause, and replicas apply a session's entries in order and without gaps
//!   (SESSION-IN-ORDER). So it is never applied without its cause.
//! - An effect of the shard itself is in the outbox until it has taken effect. The item of the consequence removes it,
//!   and is ignored if it is gone. So it takes effect once, however often it is delivered.
//! - If this delivery fails for any reason, the effect is still in the outbox when its cause is committed. Then
//!   [`super::outbox`] delivers it, here or at the next owner.
//!
//! BOUNDED-CAUSES holds as for other effects: they share the limits and the turns of [`super::outbox`].

use super::{session::Session, turns::Turn};
use crate::request::{CausalChain, Cause, CommandReply, CommandRequest};
use parking_lot::Mutex;
use quorate_entity::{Effect, EntityKey};
use quorate_telemetry::Traceparent;
use std::{
    collections::HashSet,
    sync::{Arc, Weak},
};
use tokio::sync::OwnedSemaphorePermit;

/// The tells that are delivered before their cause is known to be committed.
#[derive(Default)]
pub struct LocalTells(Mutex<State>);

#[derive(Default)]
struct State {
    /// Also those that were rejected, until their removal from the outbox is committed.
    under_way: HashSet<u64>,
    /// Those that were not delivered, and are left to the outbox.
    returned: Vec<u64>,
}

/// One of them. It is returned to the outbox if it is dropped without an answer.
pub struct LocalTell {
    /// Weak, because a tell can remain in a queue of the session when that closes.
    session: Weak<Session>,
    number: u64,
    outcome: Outcome,
    _turn: Turn,
    _place: OwnedSemaphorePermit,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    NotDelivered,
    /// The item of the consequence has removed the effect from the outbox.
    TookEffect,
    /// [`super::outbox`] removes the effect.
    Rejected,
}

impl LocalTells {
    /// These effects have left the outbox.
    pub fn removed(&self, numbers: &[u64]) {
        let mut state = self.0.lock();
        numbers.iter().for_each(|number| _ = state.under_way.remove(number));
    }

    /// The numbers from `found` that the outbox must deliver: those that are not under way here, and those up to `seen`
    /// that were returned.
    pub fn left_to_outbox(&self, found: impl Iterator<Item = u64>, seen: u64) -> Vec<u64> {
        let mut state = self.0.lock();
        // Those above `seen` are found again.
        let mut left: Vec<u64> = state.returned.drain(..).filter(|number| *number <= seen).collect();
        left.extend(found.filter(|number| !state.under_way.contains(number)));
        left
    }
}

impl LocalTell {
    /// `None` if the effect must wait for its turn.
    fn begin(session: &Arc<Session>, number: u64, root: u32) -> Option<Self> {
        let place = session.outbox.window.clone().try_acquire_owned().ok()?;
        let turn = session.outbox.turns.at_once(root)?;
        session.outbox.local.0.lock().under_way.insert(number);
        Some(Self {
            session: Arc::downgrade(session),
            number,
            outcome: Outcome::NotDelivered,
            _turn: turn,
            _place: place,
        })
    }

    pub fn answer(mut self, reply: &CommandReply) {
        let Some(session) = self.session.upgrade() else { return };
        self.outcome = match reply {
            CommandReply::Done { .. } | CommandReply::Duplicate => Outcome::TookEffect,
            // Nothing was committed, so the effect is still in the outbox.
            CommandReply::Rejected(_) if session.outbox.done.try_send(self.number).is_ok() => Outcome::Rejected,
            _ => Outcome::NotDelivered,
        };
    }
}

impl Drop for LocalTell {
    fn drop(&mut self) {
        if self.outcome == Outcome::Rejected {
            return;
        }
        let Some(session) = self.session.upgrade() else { return };
        let mut state = session.outbox.local.0.lock();
        state.under_way.remove(&self.number);
        if self.outcome == Outcome::NotDelivered {
            state.returned.push(self.number);
            session.machine.outbox_grew().notify_one();
        }
    }
}

/// Delivers the tells among the effects of a change that was just proposed. `last_effect` is the last effect number before
/// the change, and `cause` the causal chain of its command, which belongs to `trace`.
pub fn deliver(
    session: &Arc<Session>,
    _from: &EntityKey,
    last_effect: u64,
    cause: CausalChain,
    trace: Option<Traceparent>,
    effects: Vec<Effect>,
) {
    let chain = cause.next(session.group_id, last_effect);
    if chain.length > session.options.chain_max {
        return;
    }
    for (number, effect) in (last_effect + 1..).zip(effects) {
        let Effect::Tell { entity_type, id, command } = effect else { continue };
        let Ok(key) = EntityKey::new(entity_type, id) else { continue };
        if session.others.group_of(&key) != session.group_id {
            continue;
        }
        let Some(tell) = LocalTell::begin(session, number, chain.root) else { return };
        let cause = Cause::Effect { source: session.group_id, number, done_below: 0 };
        session.tell(CommandRequest { traceparent: trace, ..CommandRequest::new(key, command, cause, chain) }, tell);
    }
}
