//! The link between an ask and the *gathering* that collects its reply. A gathering is an effect of its own, and the
//! effects after it are its asks.

use serde::{Deserialize, Serialize};

/// The place of an ask's reply.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AskPlace {
    /// The effect number of the gathering.
    pub gathering: u64,
    pub index: u16,
}

/// Tells the asks from the plain tells among the effects of a change. It knows the last gathering.
#[derive(Default)]
pub struct AskPlaces {
    gathering: u64,
    count: u16,
}

impl AskPlaces {
    /// Notes that the effect with this number is a gathering for `count` asks.
    pub fn begin(&mut self, gathering: u64, count: u16) {
        *self = Self { gathering, count };
    }

    /// `None` if the tell with this number is no ask.
    pub fn of(&self, number: u64) -> Option<AskPlace> {
        let index = u16::try_from(number.checked_sub(self.gathering + 1)?).ok()?;
        (index < self.count).then_some(AskPlace { gathering: self.gathering, index })
    }
}
