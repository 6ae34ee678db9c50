//! Sends asks, gathers their outcomes, and queues the command that brings them to the sender.

use super::World;
use crate::message::{AskId, Content, Message};
use quorate_entity::{AskOutcome, Asks, EntityKey, Replies};

/// The asks of one effect. A world keeps them until their sender has decided on the replies.
pub(super) struct Gathering {
    sender: EntityKey,
    tag: String,
    entity_type: String,
    /// The length of the asks' chain.
    chain: u32,
    /// In the order of the asks. `None` for an ask that is still open.
    outcomes: Vec<Option<AskOutcome>>,
}

impl World {
    /// With `false`, entities decide as in a cluster with a member that cannot store asks. An ask then fails the test.
    #[doc(hidden)]
    pub fn store_asks(&mut self, stores_asks: bool) {
        self.stores_asks = stores_asks;
    }

    pub(super) fn queue_asks(&mut self, sender: &EntityKey, asks: Asks, chain: u32) {
        let Asks { tag, entity_type, commands } = asks;
        self.gatherings_begun += 1;
        let gathering = self.gatherings_begun;
        let outcomes = vec![None; commands.len()];
        for (index, (id, command)) in commands.into_iter().enumerate() {
            let to = self.require(EntityKey::new(entity_type.as_str(), id));
            let ask = Content::Ask { to, command, tag: tag.clone(), id: AskId { gathering, index } };
            let due_ms = self.arrival_ms();
            self.messages.push(Message::new(sender, ask, due_ms, chain));
        }
        self.gatherings.insert(gathering, Gathering { sender: sender.clone(), tag, entity_type, chain, outcomes });
        self.queue_replies_if_complete(gathering);
    }

    /// True for a copy of an ask that has its outcome, and for a copy of replies that their receiver has decided.
    pub(super) fn is_repeat(&self, message: &Message) -> bool {
        match &message.content {
            Content::Ask { id, .. } => {
                self.gatherings.get(&id.gathering).is_none_or(|gathering| gathering.outcomes[id.index].is_some())
            }
            Content::Replies { gathering, .. } => !self.gatherings.contains_key(gathering),
            Content::Tell { .. } | Content::Timer { .. } | Content::Task(_) | Content::Outcome { .. } => false,
        }
    }

    /// Records the outcome of an ask, unless it has one.
    pub(super) fn end_ask(&mut self, id: AskId, outcome: AskOutcome) {
        if let Some(gathering) = self.gatherings.get_mut(&id.gathering)
            && let open @ None = &mut gathering.outcomes[id.index]
        {
            *open = Some(outcome);
            self.queue_replies_if_complete(id.gathering);
        }
    }

    fn queue_replies_if_complete(&mut self, number: u64) {
        let gathering = &self.gatherings[&number];
        if gathering.outcomes.contains(&None) {
            return;
        }
        let sender = gathering.sender.clone();
        let tag = gathering.tag.clone();
        let outcomes = gathering.outcomes.iter().flatten().cloned().collect();
        let replies = Replies { tag: tag.clone(), entity_type: gathering.entity_type.clone(), outcomes };
        let entity_type = self.registry.entity_type(&sender.entity_type).expect("the sender has decided a command");
        // The replies to a built-in type begin a new chain, as in a cluster.
        let chain = if entity_type.is_built_in() { 0 } else { gathering.chain };
        match self.require(entity_type.replied(replies)) {
            Some(command) => {
                let due_ms = self.arrival_ms();
                let replies = Content::Replies { tag, command, gathering: number };
                self.messages.push(Message::new(&sender, replies, due_ms, chain));
            }
            None => {
                self.gatherings.remove(&number);
                self.note(format!("`replied` of {sender} drops the replies to `{tag}`"));
            }
        }
    }
}
