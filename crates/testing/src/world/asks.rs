//! Gathers the outcomes of asks.

use crate::message::{AskId, Content};
use quorate_entity::{AskOutcome, Asks, EntityKey, Replies};
use std::collections::BTreeMap;

/// A world keeps the asks of each effect until their sender has decided on the replies.
#[derive(Default)]
pub(super) struct Gatherings {
    /// By their number.
    open: BTreeMap<u64, Gathering>,
    begun: u64,
}

struct Gathering {
    sender: EntityKey,
    tag: String,
    entity_type: String,
    /// The length of the asks' chain.
    chain: u32,
    /// In the order of the asks. `None` for an ask that is still open.
    outcomes: Vec<Option<AskOutcome>>,
}

impl Gatherings {
    /// Returns the number of the new gathering.
    pub fn begin(&mut self, sender: &EntityKey, asks: &Asks, chain: u32) -> u64 {
        let (sender, tag, entity_type) = (sender.clone(), asks.tag.clone(), asks.entity_type.clone());
        let outcomes = vec![None; asks.commands.len()];
        self.begun += 1;
        self.open.insert(self.begun, Gathering { sender, tag, entity_type, chain, outcomes });
        self.begun
    }

    /// True for a copy of an ask that has its outcome, and for a copy of replies that their receiver has decided.
    pub fn is_repeat(&self, content: &Content) -> bool {
        match content {
            Content::Ask { id, .. } => {
                self.open.get(&id.gathering).is_none_or(|open| open.outcomes[id.index].is_some())
            }
            Content::Replies { gathering, .. } => !self.open.contains_key(gathering),
            Content::Tell { .. } | Content::Timer { .. } | Content::Task(_) | Content::Outcome { .. } => false,
        }
    }

    /// Records the outcome of an ask. Returns `false` if it has one already.
    pub fn fill(&mut self, id: AskId, outcome: AskOutcome) -> bool {
        let empty = self.open.get_mut(&id.gathering).map(|open| &mut open.outcomes[id.index]);
        empty.filter(|known| known.is_none()).map(|empty| *empty = Some(outcome)).is_some()
    }

    /// The sender, its replies and the length of their chain, once every ask has its outcome.
    pub fn replies(&self, number: u64) -> Option<(EntityKey, Replies, u32)> {
        let open = self.open.get(&number).filter(|open| !open.outcomes.contains(&None))?;
        let outcomes = open.outcomes.iter().flatten().cloned().collect();
        let replies = Replies { tag: open.tag.clone(), entity_type: open.entity_type.clone(), outcomes };
        Some((open.sender.clone(), replies, open.chain))
    }

    pub fn end(&mut self, number: u64) {
        self.open.remove(&number);
    }
}
