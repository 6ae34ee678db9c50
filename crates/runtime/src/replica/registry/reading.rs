//! Judges whether this build reads a stored entity as the build that has written it did. A node does that before it
//! starts, and `quorate::testing` does it for a fixture.

use super::{EntityType, Registry};
use quorate_entity::{Codec, Versioned, compare};
use quorate_net::__private::supervision::guard;

/// The way in which this build reads a stored state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum StateReading {
    /// It equals the result of the events, or it has another version, or the two cannot be compared.
    Right,
    /// It cannot be decoded. A node rebuilds it from the events.
    Undecodable,
    /// All its values are right, but the events lead to further ones.
    Incomplete,
    /// The events lead to other values.
    Wrong,
}

impl Registry {
    /// The reason why this build cannot read a stored event. `None` if it can, or if a newer build has written it.
    #[doc(hidden)]
    pub fn misread_event(&self, entity_type: &str, event: &Versioned) -> Option<String> {
        let known = self.entity_type(entity_type).filter(|known| event.version <= known.versions().event)?;
        // A panic is reported, and closes only its entity.
        let error = guard("decode", entity_type, || known.check_event(event)).ok()?.err()?;
        let fix = match event.version == known.versions().event {
            true => "undo the change, or raise `EVENT_VERSION` and read the old form in `upcast_event`",
            false => "read that version in `upcast_event`",
        };
        Some(format!("a stored event of version {} cannot be read ({error}); {fix}", event.version))
    }

    /// Compares a stored state with the result of all stored events of its entity.
    #[doc(hidden)]
    pub fn read_state(&self, entity_type: &str, stored: &Versioned, events: &[Versioned]) -> StateReading {
        let Some(known) = self.entity_type(entity_type) else { return StateReading::Right };
        let judged = guard("evolve", entity_type, || compare_state(&**known, stored, events));
        judged.ok().flatten().unwrap_or(StateReading::Right)
    }
}

impl StateReading {
    /// The problem and its fix; `None` for [`StateReading::Right`].
    pub fn problem(self) -> Option<&'static str> {
        match self {
            Self::Right => None,
            Self::Undecodable => Some("a stored state cannot be decoded; raise `STATE_VERSION`"),
            Self::Incomplete => Some("a stored state lacks values that its events lead to; raise `STATE_VERSION`"),
            Self::Wrong => Some(
                "a stored state differs from the one that its events lead to; raise `STATE_VERSION` if `State` or \
                 `evolve` has changed, and `EVENT_VERSION` if `Event` has",
            ),
        }
    }
}

fn compare_state(known: &dyn EntityType, stored: &Versioned, events: &[Versioned]) -> Option<StateReading> {
    let fold = || {
        let mut state = known.empty();
        events.iter().try_for_each(|event| known.evolve(&mut state, event)).ok().map(|()| state)
    };
    let Ok(loaded) = known.load(stored) else { return Some(StateReading::Undecodable) };
    let (loaded, folded) = (loaded?, fold()?);
    // An `evolve` that is not pure proves nothing.
    if known.is_same(&loaded, &folded) || !known.is_same(&folded, &fold()?) {
        return Some(StateReading::Right);
    }
    let has_only_gained =
        known.codec() == Codec::MessagePack && compare::contains(&known.save(&folded).ok()?.bytes, &stored.bytes);
    Some(if has_only_gained { StateReading::Incomplete } else { StateReading::Wrong })
}
