//! Delivers tells within a shard as soon as their cause is proposed, instead of after the commit. These are the tells that
//! are not decided in the item of their cause.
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
//!
//! A tell is decided in the item of its cause if its receiver is idle and its type is `IS_PREDICTABLE`. It then needs
//! no lane, no turn in a mailbox and no place in the outbox. An app's types are left out, because their slow code would
//! delay the sender. If the receiver rejects the tell or fails, the tell stays an effect, so the sender's decision
//! stands.

use super::{Entities, actor::Proposed, answer_ask, send_replies};
use crate::{
    owner::outbox::{LocalTell, Pair, Permit, Pipeline},
    replica::applied::Gathering,
    request::{AskPlaces, Tell},
};
use quorate_entity::{AskOutcome, Effect, EntityKey};
use quorate_telemetry::Traceparent;
use std::sync::Arc;

/// Passes a tell that has entered `pipeline` to its receiver.
pub fn send_local_tell(entities: &Arc<Entities>, pair: Pair, tell: Tell, pipeline: Pipeline, permit: Permit) {
    let to = pair.to.clone();
    let sender = LocalTell::new(entities.outbox.clone(), pair, &tell, pipeline, permit);
    entities.tell(tell.into_request(to, entities.session.group_id, 0), sender);
}

/// Delivers the tells, and opens the gatherings, among the effects of an item that was just proposed. `last_effect` is the
/// last effect number before the item, and `decided` has the effects that the item has decided itself.
pub fn deliver(
    entities: &Arc<Entities>,
    last_effect: u64,
    changes: impl Iterator<Item = Proposed>,
    decided: &[(u32, Option<AskOutcome>)],
    traceparent: Option<Traceparent>,
) {
    let session = &entities.session;
    let (mut number, mut root) = (last_effect, None);
    for Proposed { from, chain, effects } in changes {
        let chain = root.map_or(chain, |root| chain.with_root_of_item(root)).next(session.group_id, number);
        root.get_or_insert(chain.root);
        let mut places = AskPlaces::default();
        for effect in effects {
            number += 1;
            let decided = decided.iter().find(|(index, _)| last_effect + 1 + u64::from(*index) == number);
            match (effect, decided, places.of(number)) {
                (Effect::Gather { tag, entity_type, count }, None, _) => {
                    places.begin(number, count);
                    entities.outbox.gatherings.open(number, &from, chain, || Gathering::new(tag, entity_type, count));
                    if let Some(gathered) = (count == 0).then(|| entities.outbox.gatherings.take(number)).flatten() {
                        send_replies(entities, gathered);
                    }
                }
                (_, Some((_, Some(outcome))), Some(place)) => answer_ask(entities, place, outcome.clone(), None),
                (Effect::Tell { entity_type, id, command }, None, ask) if chain.length <= session.options.chain_max => {
                    // `Registry::check_effect` has checked the id.
                    let to = EntityKey::unchecked(&entity_type, id);
                    if session.others.group_of(&to) == Some(session.group_id) {
                        let tell = Tell { number, command, chain, traceparent, ask };
                        enter_lane(entities, Pair { from: from.clone(), to }, tell);
                    }
                }
                _ => {}
            }
        }
    }
}

fn enter_lane(entities: &Arc<Entities>, pair: Pair, tell: Tell) {
    // A tell without a permit joins its lane, too, so that later ones wait for it.
    let permit = entities.outbox.try_permit(tell.chain.root);
    let pipeline = entities.outbox.lanes.add_proposed(&pair, tell.number, tell.chain, permit.is_some());
    if let Some((pipeline, permit)) = pipeline.zip(permit) {
        send_local_tell(entities, pair, tell, pipeline, permit);
    }
}
