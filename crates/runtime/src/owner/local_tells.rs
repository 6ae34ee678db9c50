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
//! BOUNDED-CAUSES and TELLS-IN-ORDER hold as for other tells: they share the limits, the turns and the lanes of
//! [`super::outbox`].

use super::{
    outbox::{Pair, Permit, Pipeline},
    session::Session,
};
use crate::request::{CausalChain, CommandReply, Tell};
use quorate_entity::{Effect, EntityKey};
use quorate_telemetry::Traceparent;
use std::sync::{Arc, Weak};

/// A tell in the pipeline of its lane. It is left to the outbox if it is dropped before it is settled.
pub struct LocalTell {
    /// Weak, because a tell can remain in a queue of the session when that closes.
    session: Weak<Session>,
    pair: Pair,
    number: u64,
    pipeline: Pipeline,
    is_settled: bool,
    permit: Option<Permit>,
}

impl LocalTell {
    /// Passes a tell that has entered `pipeline` to its receiver.
    pub fn send(session: &Arc<Session>, pair: Pair, tell: Tell, pipeline: Pipeline, permit: Permit) {
        let (number, permit) = (tell.number, Some(permit));
        let request = tell.into_request(pair.to.clone(), session.group_id, 0);
        session.tell(
            request,
            Self { session: Arc::downgrade(session), pair, number, pipeline, is_settled: false, permit },
        );
    }

    pub fn answer(mut self, reply: &CommandReply) {
        self.is_settled = reply.settles_tell();
    }

    /// True if an earlier tell of its pair has failed.
    pub fn is_cancelled(&self) -> bool {
        self.pipeline.cancels(self.number)
    }
}

impl Drop for LocalTell {
    fn drop(&mut self) {
        // The next delivery of the lane can use the permit.
        drop(self.permit.take());
        if let Some(session) = self.session.upgrade() {
            session.outbox.lanes.leave_pipeline(&self.pair, self.number, self.is_settled);
        }
    }
}

/// Delivers the tells among the effects of a change of `from` that was just proposed. `last_effect` is the last effect
/// number before the change, and `cause` the causal chain of its command, which belongs to `traceparent`.
pub fn deliver(
    session: &Arc<Session>,
    from: &EntityKey,
    last_effect: u64,
    cause: CausalChain,
    traceparent: Option<Traceparent>,
    effects: Vec<Effect>,
) {
    let chain = cause.next(session.group_id, last_effect);
    if chain.length > session.options.chain_max {
        return;
    }
    for (number, effect) in (last_effect + 1..).zip(effects) {
        let Effect::Tell { entity_type, id, command } = effect else { continue };
        // `Registry::check_effect` has checked the id.
        let to = EntityKey::unchecked(&entity_type, id);
        if session.others.group_of(&to) != Some(session.group_id) {
            continue;
        }
        // A tell without a permit joins its lane, too, so that later ones wait for it.
        let (pair, permit) = (Pair { from: from.clone(), to }, session.outbox.try_permit(chain.root));
        let pipeline = session.outbox.lanes.add_proposed(&pair, number, chain, permit.is_some());
        if let Some((pipeline, permit)) = pipeline.zip(permit) {
            LocalTell::send(session, pair, Tell { number, command, chain, traceparent }, pipeline, permit);
        }
    }
}
