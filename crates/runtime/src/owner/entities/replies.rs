//! Gives the gathered replies to the entity that has asked.

use super::Entities;
use crate::{
    owner::{
        outbox::{Gathered, SentReplies},
        proposer::Sender,
    },
    probe::{self, Point},
    replica::registry::EntityType,
    request::{AskPlace, CausalChain, Cause, CommandRequest, Unavailable},
};
use quorate_entity::{AskOutcome, Versioned, wire};
use std::sync::Arc;

/// Notes the outcome of an ask, and sends the replies if it was the last one. `remote` is the number of the ask if another
/// shard has answered it.
pub fn answer_ask(entities: &Arc<Entities>, place: AskPlace, outcome: AskOutcome, remote: Option<u64>) {
    if let Some(gathered) = entities.outbox.gatherings.answer(place, outcome, remote) {
        send_replies(entities, gathered);
    }
}

/// Adds the replies to the mailbox of their entity. If that is impossible now, they are sent again later.
pub fn send_replies(entities: &Arc<Entities>, Gathered { number, from, chain, replies, remote }: Gathered) {
    let session = &entities.session;
    let sent = || SentReplies::new(entities.outbox.clone(), number);
    probe::reached(Point::RepliesGathered, session.group.me());
    let Some(entity_type) = session.machine.registry().entity_type(&from.entity_type) else {
        return sent().refuse(Unavailable::UnknownType { entity_type: from.entity_type.to_string() }.to_string());
    };
    let chain = match chain.check_length(session.options.chain_max) {
        Ok(()) => chain,
        Err(why) if replies.outcomes.is_empty() => return sent().refuse(why),
        // The asks have been dead letters for that reason, and an operator has dealt with them.
        Err(_) => CausalChain::default(),
    };
    // The actor turns the replies into a command, because that is the app's code.
    let command = match wire::encode("replies", &replies) {
        Ok(bytes) => Versioned { version: 0, bytes },
        Err(error) => return sent().refuse(error.to_string()),
    };
    let cause = Cause::Replies { number, remote };
    let request = CommandRequest::new(from, command, cause, chain_of_replies(&**entity_type, chain));
    let request = CommandRequest { traceparent: entities.outbox.traces.get(number), ..request };
    if let Err(refused) = entities.scheduler.deliver(entities, request, Sender::Replies(sent()), None) {
        sent().answer(&refused);
    }
}

/// The replies to a built-in type begin a new chain. Each order that waits for a stock is woken by the one before it, so
/// a long line of them would reach `shard.chain_max`.
pub(super) fn chain_of_replies(sender: &dyn EntityType, of_asks: CausalChain) -> CausalChain {
    if sender.is_built_in() { CausalChain::default() } else { of_asks }
}
