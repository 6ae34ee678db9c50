//! Takes each step of a client's request through the node's [admission](crate::admission).

use crate::{
    admission::{self, Current, Door, Entry, Pass, Ticket, Work},
    clock::deadline_after,
    probe::{self, Point},
    request::Unavailable,
    routing::Router,
};
use quorate_entity::{GroupId, NodeId};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The keys of the limits at which an owner refuses a client's command.
const OWNER_LIMITS: [&str; 7] = [
    "shard.commands_in_flight",
    "shard.commands_per_entity",
    "shard.active_entities",
    "shard.outbox",
    "shard.checkpoint_bytes",
    "node.memory_max",
    "transport.window",
];

/// A step in progress. Its delay is recorded when it is dropped.
#[must_use]
pub struct Step(Option<Measured>);

struct Measured {
    door: Door,
    router: Router,
    ticket: Ticket,
    began: Instant,
    /// The shard, and its owner at the beginning.
    owner: Option<(GroupId, Option<NodeId>)>,
    /// Only for a step that is a whole request.
    _pass: Option<Pass>,
}

impl Step {
    /// Waits for at most three quarters of `timeout`, so that an admitted step has time to end. Outside of an HTTP
    /// request, only a client needs admission.
    pub(crate) async fn begin(
        door: &Door,
        is_client: bool,
        router: &Router,
        work: Work<'_>,
        timeout: Duration,
    ) -> Result<Step, Unavailable> {
        let entry = match admission::current(door, work.group) {
            Some(Current::Begun(Some(ticket))) => return Ok(Step::new(door, router, work.group, ticket, None)),
            Some(Current::New(entry)) => entry,
            None if is_client && work.group != Some(GroupId::CATALOG) => door.enter(work),
            Some(Current::Begun(None)) | None => return Ok(Step(None)),
        };
        let pass = match entry {
            Entry::Admitted(pass) => pass,
            Entry::Waiting(waiting) => Box::pin(wait(waiting, router, work.group, timeout - timeout / 4)).await?,
            Entry::Refused => {
                probe::reached(Point::RefusedInOverload, router.me());
                Box::pin(door.until_refusal_has_its_turn()).await;
                return Err(Unavailable::too_much_work());
            }
        };
        let ticket = pass.ticket;
        Ok(Step::new(door, router, work.group, ticket, admission::keep_for_request(pass)))
    }

    fn new(door: &Door, router: &Router, group: Option<GroupId>, ticket: Ticket, pass: Option<Pass>) -> Self {
        Self(Some(Measured {
            door: door.clone(),
            router: router.clone(),
            ticket,
            began: Instant::now(),
            owner: group.map(|group| (group, router.owner(group))),
            _pass: pass,
        }))
    }

    /// The part of a wait that belongs into this step. The caller waits for the rest without a place.
    pub(crate) fn shorten(&self, wait: Duration) -> Duration {
        self.0.as_ref().map_or(wait, |step| step.ticket.shorten(wait))
    }

    /// Leaves out a wait that the caller has asked for, which may include a card gateway.
    pub(crate) fn leave_out(&mut self, waited: Duration) {
        if let Some(step) = &mut self.0 {
            step.began += waited;
        }
    }

    /// Counts the error if it is a refusal at one of the owner's limits.
    pub(crate) fn note_error(&self, error: &Unavailable) {
        if let (Some(step), Unavailable::Overloaded { limit }) = (&self.0, error)
            && let Some(key) = OWNER_LIMITS.into_iter().find(|key| key == limit)
        {
            step.door.count_refusal(step.ticket, key);
        }
    }
}

impl Drop for Measured {
    fn drop(&mut self) {
        // The wait for a new owner is no overload.
        let has_same_owner = |(group, before): (GroupId, Option<NodeId>)| {
            let has_replica = || self.router.host(group).is_some();
            self.router.owner(group) == before && (before.is_some() || !has_replica())
        };
        if self.owner.is_none_or(has_same_owner) {
            self.door.observe(self.ticket, self.began);
        }
    }
}

async fn wait(
    mut waiting: admission::Waiting,
    router: &Router,
    group: Option<GroupId>,
    limit: Duration,
) -> Result<Pass, Unavailable> {
    let mut deadline = deadline_after(limit);
    loop {
        match timeout_at(deadline, waiting.admitted()).await {
            Ok(Some(pass)) => return Ok(pass),
            Ok(None) => break,
            Err(_) if router.extend_for_switch(deadline) > deadline => deadline = router.extend_for_switch(deadline),
            Err(_) => match group {
                Some(group) if router.owner(group).is_none() => {
                    return Err(Unavailable::NoQuorum { shard: group.shard() });
                }
                _ => break,
            },
        }
    }
    waiting.refuse();
    Err(Unavailable::too_much_work())
}
