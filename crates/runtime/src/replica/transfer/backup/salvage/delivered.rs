//! Finds the tells that a shard has removed from its outbox. Only its log still has them.

use super::{Replayed, corrupt, for_each_entry};
use crate::{
    replica::{
        applied::{Delivery, Outgoing},
        entry::{self, Item, Proposal},
    },
    replication::EntryKind,
    request::{CausalChain, Cause},
};
use quorate_entity::{Effect, EntityKey};
use quorate_storage::{Error, Storage};
use std::collections::HashSet;

/// The tells that were decided and noted as delivered within the log, with their numbers. Returns only those that are
/// `wanted`, by receiver and number.
pub fn delivered_tells(
    storage: &dyn Storage,
    replica: &Replayed,
    wanted: impl Fn(&EntityKey, u64) -> bool,
) -> Result<Vec<(u64, Outgoing)>, Error> {
    let (mut delivered, mut used) = (HashSet::<u64>::new(), 0_u64);
    for_each_item(storage, replica, |item| {
        used += item.effect_numbers();
        match (&item, item.changes().first().map(|change| &change.cause)) {
            (Item::EffectsDone(numbers), _) | (_, Some(Cause::Replies { remote: numbers, .. })) => {
                delivered.extend(numbers)
            }
            (Item::Replies(outcomes), _) => delivered.extend(outcomes.iter().map(|(number, _)| number)),
            _ => {}
        }
    })?;
    // The log does not have the numbers of effects, but the state has the last one.
    let last = replica.machine.look(|state| state.meta.next_effect);
    let mut found = Vec::new();
    for_each_item(storage, replica, |item| {
        let left = used;
        used -= item.effect_numbers();
        let Some(before) = last.checked_sub(left) else { return };
        let effects =
            item.changes().iter().flat_map(|change| change.effects.iter().map(|effect| (&change.key, effect)));
        for (number, (key, effect)) in (before + 1..).zip(effects) {
            if let Effect::Tell { entity_type, id, command } = effect
                && let Ok(to) = EntityKey::new(entity_type.as_str(), id.as_str())
                && delivered.contains(&number)
                && wanted(&to, number)
            {
                let delivery = Delivery::Tell { to, command: command.clone() };
                found.push((number, Outgoing { from: key.clone(), delivery, chain: CausalChain::default() }));
            }
        }
    })?;
    Ok(found)
}

/// Visits the items that replicas do not ignore (SESSION-IN-ORDER).
fn for_each_item(storage: &dyn Storage, replica: &Replayed, mut visit: impl FnMut(Item)) -> Result<(), Error> {
    let (group, mut last) = (replica.machine.group(), None::<Proposal>);
    for_each_entry(storage, group, replica.log.clone(), |entry| {
        let EntryKind::Command(command) = entry.kind else { return Ok(()) };
        let (proposal, items) = entry::unpack(&command).map_err(|error| corrupt(group, &error.to_string()))?;
        if proposal != Proposal::WITHOUT_SESSION && last.is_none_or(|last| proposal.follows(last)) {
            last = Some(proposal);
            items.into_iter().for_each(&mut visit);
        }
        Ok(())
    })
}
