//! Applies an item with several changes: a decision, and its consequences within the shard.

use super::AppliedState;
use crate::{
    replica::{
        entry::{ChangeRef, EffectRef, Outcome},
        registry::Events,
    },
    request::{AskPlace, Cause},
};
use quorate_entity::{__private::invariant, EntityKey};
use quorate_storage::Error;

/// Applies all changes or none, because the outbox does not get the effects that link them. Returns the outcome of the
/// first one. `decoded` has the events of each change, if this node has decided them.
pub(super) fn apply(
    state: &mut AppliedState,
    mut changes: Vec<ChangeRef<'_>>,
    decoded: Option<Events>,
    changed: &mut Vec<EntityKey>,
) -> Result<Outcome, Error> {
    let Some(first) = changes.first().filter(|_| state.takes_changes()) else {
        return Ok(Outcome::Refused { actual: 0 });
    };
    let before = state.meta.next_effect;
    let root = first.chain.next(state.overlay.group(), before).root;
    if let Some(actual) = other_version(state, &changes)? {
        return Ok(Outcome::Refused { actual });
    }
    drop_decided_effects(&mut changes);
    let decoded = decoded.and_then(|events| events.downcast::<Vec<Option<Events>>>().ok());
    let mut decoded = decoded.into_iter().flat_map(|events| *events);
    let mut first_outcome = None;
    for change in &mut changes {
        let last_effect = state.meta.next_effect + change.effects.len() as u64;
        change.decoded = decoded.next().flatten();
        if first_outcome.is_some() {
            change.chain = change.chain.with_root_of_item(root);
        }
        match (state.apply_tracked(change, changed)?, first_outcome) {
            (outcome @ Outcome::Changed { .. }, _) => _ = first_outcome.get_or_insert(outcome),
            (outcome, None) => return Ok(outcome),
            (outcome, Some(_)) => invariant!(false, "EFFECTS-WITH-EVENTS: a consequence has the outcome {outcome:?}"),
        }
        state.meta.next_effect = last_effect;
        if let Cause::SameItem { effect, ask: Some((index, outcome)) } = &change.cause {
            let gathering = (before + u64::from(*effect)).saturating_sub(u64::from(*index));
            state.outbox.store_outcome(AskPlace { gathering, index: *index }, outcome.clone());
        }
    }
    Ok(first_outcome.unwrap_or(Outcome::Done))
}

/// GAPLESS: the version of a receiver, if its first change was decided on another one.
fn other_version(state: &mut AppliedState, changes: &[ChangeRef<'_>]) -> Result<Option<u64>, Error> {
    for (at, change) in changes.iter().enumerate().skip(1) {
        if changes[..at].iter().all(|earlier| earlier.key != change.key) {
            let actual = state.entity_writer().entity_without_rebuild(&change.key)?.version;
            if actual != change.base_version {
                return Ok(Some(actual));
            }
        }
    }
    Ok(None)
}

fn drop_decided_effects(changes: &mut [ChangeRef<'_>]) {
    for at in 1..changes.len() {
        if let Cause::SameItem { effect, .. } = changes[at].cause
            && let Some(cause) = changes[..at].iter_mut().flat_map(|change| &mut change.effects).nth(effect as usize)
        {
            *cause = EffectRef::Decided;
        }
    }
}

#[cfg(test)]
mod tests;
