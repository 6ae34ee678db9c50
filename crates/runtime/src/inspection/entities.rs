//! The owner's part of the inspector: it answers questions about entities.

use super::effects::{TaskStatus, job_status, page_size};
use crate::{
    owner::unreadable::Unreadable,
    replica::applied::{AppliedState, Delivery, ListedId, RejectedTell, Timers},
    routing::{Receiver, Refusal, Request, Tags},
};
use quorate_entity::{EntityKey, Versioned};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};

/// Maximum number of timers, of tells and of jobs that are shown for an entity. An answer has one more, to show that
/// the list is cut.
pub const PENDING_MAX: usize = 50;
/// A larger command is not shown, so that an answer fits into one message.
const COMMAND_BYTES_MAX: usize = 4 << 10;

/// Asks for the ids of a type that follow `after`. The requests of the inspector need `Feature::Inspector`.
#[derive(Clone, Serialize, Deserialize)]
pub struct ListIds {
    pub entity_type: String,
    pub after: String,
    pub limit: u32,
}

impl Request for ListIds {
    type Response = Vec<ListedId>;
    const TAGS: Tags = Tags::new(&[22, 0], &[23, 0]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let owner = at.leading().await?;
        let ids = ListedId::after(&owner.session.machine, &self.entity_type, &self.after, page_size(self.limit));
        ids.map_err(|error| at.unreadable(&error))
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub struct ReadRefusals(pub EntityKey);

impl Request for ReadRefusals {
    type Response = Refusals;
    const TAGS: Tags = Tags::new(&[22, 1], &[23, 1]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let owner = at.leading().await?;
        let machine = &owner.session.machine;
        let rejected_tells = machine.look(|state| state.rejected_tells.of(&state.overlay, &self.0));
        Ok(Refusals {
            is_frozen: machine.auditor().is_frozen(&self.0),
            is_stopped: machine.is_stopped(&self.0),
            rejected_tells: rejected_tells.map_err(|error| at.unreadable(&error))?,
        })
    }
}

/// Every shard gets it, because each may have tells to the entity.
#[derive(Clone, Serialize, Deserialize)]
pub struct ReadPending(pub EntityKey);

impl Request for ReadPending {
    type Response = StoredPending;
    const TAGS: Tags = Tags::new(&[22, 2], &[23, 2]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let owner = at.leading().await?;
        let stored = owner.session.machine.look(|state| pending(state, &self.0));
        let (mut pending, jobs) = stored.map_err(|error| at.unreadable(&error))?;
        pending.jobs.extend(jobs.into_iter().filter_map(|number| job_status(&owner, number)));
        Ok(pending)
    }
}

/// Asks for the stored things that the owner cannot read. It needs `Feature::Rollouts`.
#[derive(Clone, Serialize, Deserialize)]
pub struct ListUnreadable;

impl Request for ListUnreadable {
    type Response = Vec<Unreadable>;
    const TAGS: Tags = Tags::new(&[24], &[24]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let owner = at.leading().await?;
        Ok(owner.unread.report(&owner.session.machine))
    }
}

/// The reasons why commands to an entity have had no effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusals {
    /// True if its state violates an invariant.
    pub is_frozen: bool,
    /// True if an operator has stopped it.
    pub is_stopped: bool,
    /// The last tells that it has rejected, newest first.
    pub rejected_tells: Vec<RejectedTell>,
}

/// The timers, tells and jobs of an entity in one shard.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct StoredPending {
    pub timers: Vec<PendingTimer<Versioned>>,
    pub tells: Vec<PendingTell<Versioned>>,
    pub jobs: Vec<TaskStatus>,
}

/// A timer that has not fired. `C` is the form of its command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingTimer<C> {
    /// Identifies the timer within its entity.
    pub name: String,
    /// The due time, in milliseconds since the epoch.
    pub at_ms: u64,
    /// `None` if the command cannot be shown.
    pub command: Option<C>,
}

/// A tell that waits for its delivery. `C` is the form of its command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingTell<C> {
    /// The sender.
    pub from: EntityKey,
    /// The receiver.
    pub to: EntityKey,
    /// `None` if the command cannot be shown.
    pub command: Option<C>,
}

/// The timers and tells of an entity, and the numbers of its jobs.
fn pending(state: &AppliedState, key: &EntityKey) -> Result<(StoredPending, Vec<u64>), Error> {
    let mut found = StoredPending::default();
    let mut jobs = Vec::new();
    for (at_ms, timer) in Timers::of(&state.overlay, key, PENDING_MAX + 1)? {
        let command = shown_command(state, key, &timer.command)?;
        found.timers.push(PendingTimer { name: timer.name, at_ms, command });
    }
    for (number, outgoing) in state.outbox.iter() {
        let from = &outgoing.from;
        match &outgoing.delivery {
            Delivery::Tell { to, command } | Delivery::Ask { to, command, .. }
                if (from == key || to == key) && found.tells.len() <= PENDING_MAX =>
            {
                let command = shown_command(state, from, command)?;
                found.tells.push(PendingTell { from: from.clone(), to: to.clone(), command });
            }
            Delivery::Task(_) if from == key && jobs.len() <= PENDING_MAX => jobs.push(*number),
            _ => {}
        }
    }
    Ok((found, jobs))
}

/// The effects of an erased entity can outlive it, and their commands may have its data.
fn shown_command(state: &AppliedState, sender: &EntityKey, command: &Versioned) -> Result<Option<Versioned>, Error> {
    let is_shown = command.bytes.len() <= COMMAND_BYTES_MAX && state.entity_reader().version_of(sender)? > 0;
    Ok(is_shown.then(|| command.clone()))
}
