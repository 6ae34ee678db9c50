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
//!   [`crate::owner::delivery`] delivers it, here or at the next owner.
//!
//! BOUNDED-CAUSES and TELLS-IN-ORDER hold as for other tells: they share the limits, the turns and the lanes of
//! the outbox.

use super::Entities;
use crate::{
    owner::outbox::{LocalTell, Pair, Permit, Pipeline},
    request::{CausalChain, Tell},
};
use quorate_entity::{Effect, EntityKey};
use quorate_telemetry::Traceparent;
use std::sync::Arc;

/// Passes a tell that has entered `pipeline` to its receiver.
pub fn send_local_tell(entities: &Arc<Entities>, pair: Pair, tell: Tell, pipeline: Pipeline, permit: Permit) {
    let number = tell.number;
    let request = tell.into_request(pair.to.clone(), entities.session.group_id, 0);
    entities.tell(request, LocalTell::new(entities.outbox.clone(), pair, number, pipeline, permit));
}

/// Delivers the tells among the effects of a change of `from` that was just proposed. `last_effect` is the last effect
/// number before the change, and `cause` the causal chain of its command, which belongs to `traceparent`.
pub fn deliver(
    entities: &Arc<Entities>,
    from: &EntityKey,
    last_effect: u64,
    cause: CausalChain,
    traceparent: Option<Traceparent>,
    effects: Vec<Effect>,
) {
    let session = &entities.session;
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
        let (pair, permit) = (Pair { from: from.clone(), to }, entities.outbox.try_permit(chain.root));
        let pipeline = entities.outbox.lanes.add_proposed(&pair, number, chain, permit.is_some());
        if let Some((pipeline, permit)) = pipeline.zip(permit) {
            send_local_tell(entities, pair, Tell { number, command, chain, traceparent }, pipeline, permit);
        }
    }
}
