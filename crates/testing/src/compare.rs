//! Compares decisions, whose types need not implement `PartialEq`.

use quorate_entity::{
    Asks, Decision, Effect, Entity, TimedTask, Versioned,
    compare::{same, text},
};
use std::collections::BTreeMap;

/// Writes the commands and payloads in effects as text. They are encoded already, and only their types tell a hash set
/// from a list.
#[derive(Default)]
pub struct EffectTypes {
    /// By entity type.
    pub commands: BTreeMap<&'static str, fn(&Versioned) -> String>,
    /// By handler.
    pub payloads: BTreeMap<String, fn(&[u8]) -> String>,
}

impl EffectTypes {
    pub fn same_decision<E: Entity>(&self, a: &Decision<E>, b: &Decision<E>) -> bool {
        let same_effect = |(a, b): (&Effect, &Effect)| a == b || self.comparable::<E>(a) == self.comparable::<E>(b);
        match (a, b) {
            (Decision::Reject(a), Decision::Reject(b)) => same::<E, _>(a, b),
            (
                Decision::Accept { events, effects, reply },
                Decision::Accept { events: b, effects: others, reply: c },
            ) => {
                same::<E, _>(&(events, reply), &(b, c))
                    && effects.len() == others.len()
                    && effects.iter().zip(others).all(same_effect)
            }
            _ => false,
        }
    }

    /// An effect of `E` in a form that does not depend on the order of hash maps.
    fn comparable<E: Entity>(&self, effect: &Effect) -> Effect {
        let of_command =
            |entity_type: &str, command: &Versioned| self.commands.get(entity_type).map(|text| text(command));
        let mut effect = effect.clone();
        let (text, bytes) = match &mut effect {
            Effect::Tell { entity_type, command, .. } => (of_command(entity_type, command), &mut command.bytes),
            Effect::Ask(Asks { entity_type, commands, .. }) => {
                for (_, command) in commands {
                    make_comparable(of_command(entity_type, command), &mut command.bytes);
                }
                return effect;
            }
            Effect::Schedule { command, .. } => (of_command(E::TYPE, command), &mut command.bytes),
            Effect::Task(task)
            | Effect::TimedTask(TimedTask { task, .. })
            | Effect::DeadLetter { task, .. }
            | Effect::KeptLetter { task, .. } => {
                (self.payloads.get(&task.handler).map(|text| text(&task.payload)), &mut task.payload)
            }
            Effect::CancelSchedule { .. }
            | Effect::Gather { .. }
            | Effect::Erase
            | Effect::ForgetHistory
            | Effect::JoinEvents
            | Effect::StartVersion(_)
            | Effect::Retire => {
                return effect;
            }
        };
        make_comparable(text, bytes);
        effect
    }
}

/// True if two decisions differ at most in the order of their parts.
pub fn same_decision_in_any_order<E: Entity>(a: &Decision<E>, b: &Decision<E>) -> bool {
    same_bytes_in_any_order(describe(a).as_bytes(), describe(b).as_bytes())
}

/// True if two encodings can be those of one value with hash maps in it.
pub fn same_bytes_in_any_order(a: &[u8], b: &[u8]) -> bool {
    let sorted = |bytes: &[u8]| {
        let mut bytes = bytes.to_vec();
        bytes.sort_unstable();
        bytes
    };
    sorted(a) == sorted(b)
}

pub fn describe<E: Entity>(decision: &Decision<E>) -> String {
    match decision {
        Decision::Reject(rejection) => format!("rejection {}", text(rejection)),
        Decision::Accept { events, effects, reply } => {
            format!("events {}, reply {}, effects {effects:?}", text(events), text(reply))
        }
    }
}

/// Replaces an encoded value with its text, if its type is known.
fn make_comparable(text: Option<String>, bytes: &mut Vec<u8>) {
    match text {
        Some(text) => *bytes = text.into_bytes(),
        // The receiver is not registered, so any order may be that of a hash map.
        None => bytes.sort_unstable(),
    }
}
