//! Decides the tells, asks and replies within a shard in the log item of their cause. They never enter the outbox.
//!
//! ```text
//! worker: order decides ─▶ stock decides the ask ─▶ order decides the reply ─▶ payment decides ─▶ one item
//! ```
//!
//! The worker borrows the actor of each receiver, and keeps it until the item is proposed. It borrows only an idle actor of
//! a predictable type, so it waits for no other entity. If a receiver is busy, rejects the command or fails, the effect
//! stays in its change, and the outbox delivers it. The sender's decision stands. All later effects are left to the outbox,
//! too, which keeps TELLS-IN-ORDER.

use super::{DECODED_BYTES_MAX, EntityActor, Proposal, Step};
use crate::{
    owner::{
        entities::{Entities, replies::chain_of_replies},
        outbox::Pair,
        proposer::{Encoded, Marks, Ticket},
    },
    replica::{
        entry,
        registry::{Events, app_code::Code},
    },
    request::{AskPlaces, CausalChain, Cause, CommandRequest},
};
use quorate_entity::{AskOutcome, Effect, EntityKey, Replies, Versioned};
use quorate_net::__private::supervision::guard;
use smallvec::SmallVec;
use std::sync::Arc;

/// Maximum number of changes in an item.
const CHANGES_MAX: usize = 16;
/// Maximum size of each change in an item that has several, in bytes. Together they stay below the limit of an item.
pub const CHANGE_BYTES_MAX: usize = 2 * DECODED_BYTES_MAX;

/// A change, and the consequences that are decided with it.
pub struct Consequences<'a> {
    entities: &'a Arc<Entities>,
    /// The actor of the first change comes first. An actor that has failed is `None`.
    actors: SmallVec<(EntityKey, Option<Box<EntityActor>>), 3>,
    encoded: SmallVec<Encoded, 1>,
    pub changes: SmallVec<Proposed, 2>,
    /// The effects that are decided here, by their index in the item. An ask has its outcome.
    pub decided: SmallVec<(u32, Option<AskOutcome>), 2>,
    tickets: Vec<Ticket>,
    marks: Vec<Marks>,
}

/// The effects of one change.
pub struct Proposed {
    pub from: EntityKey,
    /// The chain of the change's command.
    pub chain: CausalChain,
    pub effects: Vec<Effect>,
}

/// The command of an effect.
enum Input<'a> {
    Tell(&'a Versioned),
    /// With its index in the gathering.
    Ask(&'a Versioned, u16),
    Replies(Replies),
}

impl<'a> Consequences<'a> {
    pub fn new(entities: &'a Arc<Entities>, actor: Box<EntityActor>, first: Proposed, item: Encoded) -> Self {
        let (mut actors, mut encoded, mut changes) = (SmallVec::new(), SmallVec::new(), SmallVec::new());
        actors.push((first.from.clone(), Some(actor)));
        encoded.push(item);
        changes.push(first);
        Self { entities, actors, encoded, changes, decided: SmallVec::new(), tickets: Vec::new(), marks: Vec::new() }
    }

    /// Decides the effects of all changes in their order, up to the first one that should be decided here and cannot.
    pub async fn decide(&mut self) {
        let (mut at, mut first_effect) = (0, 0);
        while at < self.changes.len() && self.encoded[0].item.len() <= CHANGE_BYTES_MAX {
            let effects = std::mem::take(&mut self.changes[at].effects);
            let goes_on = self.decide_effects(at, first_effect, &effects).await.is_some();
            first_effect += effects.len() as u32;
            self.changes[at].effects = effects;
            if !goes_on {
                return;
            }
            at += 1;
        }
    }

    async fn decide_effects(&mut self, at: usize, first_effect: u32, effects: &[Effect]) -> Option<()> {
        let Proposed { from, chain, .. } = &self.changes[at];
        let (from, chain) = (from.clone(), CausalChain { length: chain.length.saturating_add(1), ..*chain });
        let (mut places, mut gathering) = (AskPlaces::default(), None);
        for (index, effect) in (first_effect..).zip(effects) {
            match effect {
                Effect::Gather { tag, entity_type, count } => {
                    places.begin(index.into(), *count);
                    gathering = Some((index, tag, entity_type, usize::from(*count), self.decided.len()));
                }
                Effect::Tell { entity_type, id, command } => {
                    let Some(to) = self.local_receiver(entity_type, id) else { continue };
                    if self.entities.outbox.lanes.has(&Pair { from: from.clone(), to: to.clone() }) {
                        return None;
                    }
                    let place = places.of(index.into());
                    let input = place.map_or(Input::Tell(command), |place| Input::Ask(command, place.index));
                    self.decide_effect(index, to, input, chain).await?;
                }
                _ => continue,
            }
            let is_complete = |&mut (gather, _, _, count, before): &mut (u32, _, _, usize, usize)| {
                (index - gather) as usize == count && self.decided.len() - before == count
            };
            if let Some((gather, tag, entity_type, _, before)) = gathering.take_if(is_complete)
                && let Some(sender) = self.entities.session.machine.registry().entity_type(&from.entity_type)
                && sender.is_predictable()
            {
                let outcomes = self.decided[before..].iter().filter_map(|(_, outcome)| outcome.clone()).collect();
                let replies = Replies { tag: tag.clone(), entity_type: entity_type.clone(), outcomes };
                let chain = chain_of_replies(&**sender, chain);
                self.decide_effect(gather, from.clone(), Input::Replies(replies), chain).await?;
            }
        }
        Some(())
    }

    /// `None` for an entity of another shard, or of a type that is not predictable.
    fn local_receiver(&self, entity_type: &str, id: &str) -> Option<EntityKey> {
        let session = &self.entities.session;
        session.machine.registry().entity_type(entity_type).filter(|known| known.is_predictable())?;
        // `Registry::check_effect` has checked the id.
        let to = EntityKey::unchecked(entity_type, id);
        (session.others.group_of(&to) == Some(session.group_id)).then_some(to)
    }

    /// Returns `None` if the effect is left to the outbox.
    async fn decide_effect(&mut self, effect: u32, to: EntityKey, input: Input<'_>, chain: CausalChain) -> Option<()> {
        let (entities, session) = (self.entities, &self.entities.session);
        let code = Code::Decide(to.entity_type.clone());
        // A tap is an app's code, which may be slow.
        if self.changes.len() == CHANGES_MAX
            || chain.length > session.options.chain_max
            || !session.machine.app_code().is_quick(&code)
        {
            return None;
        }
        let (at, is_new) = self.borrow(&to)?;
        let actor = self.actors[at].1.take();
        let call = session.machine.app_code().begin(&code, &to).await;
        let decided = call.run(|| {
            guard("decide", &to.entity_type, || {
                let mut actor = if is_new { EntityActor::start(entities, &to).ok()? } else { actor? };
                let proposal = actor.decide_consequence(effect, input, chain);
                Some((actor, proposal))
            })
        });
        drop(call);
        let (actor, proposal) = decided.ok()??;
        self.actors[at].1 = Some(actor);
        let Proposal { item, effects, marks, outcome, .. } = proposal?;
        self.encoded.push(item);
        self.marks.push(marks);
        self.decided.push((effect, outcome));
        self.changes.push(Proposed { from: to, chain, effects });
        Some(())
    }

    /// The index of an entity's actor, and `true` if that must be started.
    fn borrow(&mut self, key: &EntityKey) -> Option<(usize, bool)> {
        if let Some(at) = self.actors.iter().position(|(borrowed, _)| borrowed == key) {
            return Some((at, false));
        }
        let (actor, ticket) = self.entities.scheduler.borrow(self.entities, key)?;
        let is_new = actor.is_none();
        self.tickets.push(ticket);
        self.actors.push((key.clone(), actor));
        Some((self.actors.len() - 1, is_new))
    }

    /// The item, with the tickets and the marks that must last until its commit.
    pub fn take_item(&mut self) -> (Encoded, Vec<Ticket>, Vec<Marks>) {
        let item = if self.encoded.len() == 1 {
            self.encoded.remove(0)
        } else {
            let item = entry::join_changes(self.encoded.iter().map(|change| &change.item[..]));
            let effect_numbers = self.encoded.iter().map(|change| change.effect_numbers).sum();
            let events: Vec<Option<Events>> = self.encoded.drain(..).map(|change| change.events).collect();
            Encoded { item, effect_numbers, is_empty: false, events: Some(Box::new(events)) }
        };
        (item, std::mem::take(&mut self.tickets), std::mem::take(&mut self.marks))
    }

    /// Gives the borrowed actors back, and returns the first one unless it has failed.
    pub fn finish(mut self) -> Option<Box<EntityActor>> {
        for (key, actor) in self.actors.drain(1..) {
            self.entities.scheduler.put_back(&self.entities.session, key, Ok(actor));
        }
        self.actors.pop()?.1
    }
}

impl EntityActor {
    /// Returns `None`, and changes nothing, unless the entity accepts the command.
    fn decide_consequence(&mut self, effect: u32, input: Input<'_>, chain: CausalChain) -> Option<Proposal> {
        let (command, ask) = match input {
            Input::Tell(command) => (command.clone(), None),
            Input::Ask(command, index) => (command.clone(), Some((index, AskOutcome::Lost))),
            Input::Replies(replies) => (self.entity_type.replied(replies).ok()??, None),
        };
        let mut request = CommandRequest::new(self.key.clone(), command, Cause::SameItem { effect, ask }, chain);
        match self.step(&mut request) {
            Ok(Step::Propose(proposal)) => Some(proposal),
            Ok(Step::Now(_) | Step::AfterPending(_)) | Err(_) => None,
        }
    }
}
