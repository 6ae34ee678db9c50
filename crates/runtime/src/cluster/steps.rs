//! Takes each step of a client's request through the node's [admission](crate::admission).

use super::handle::Cluster;
use crate::{
    admission::{self, Current, Door, Entry, Pass, Ticket, Work},
    clock::deadline_after,
    probe::{self, Point},
    request::Unavailable,
    routing::Router,
};
use futures::future::BoxFuture;
use quorate_entity::{GroupId, NodeId, ShardId};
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

impl Cluster {
    /// The same handle, for work that is admitted. Its steps need admission only inside of
    /// [`as_one_request`](admission::as_one_request).
    #[doc(hidden)]
    #[must_use]
    pub fn past_admission(mut self) -> Self {
        self.is_client = false;
        self
    }

    /// Admits a request to a service that answers without a long wait. Keep the result until the reply has come. Without
    /// a `placement`, the request is for all shards.
    ///
    /// # Errors
    /// The cluster is overloaded, or this node is not a member.
    #[doc(hidden)]
    pub async fn begin_service_step(&self, name: &str, placement: Option<&str>) -> Result<Step, Unavailable> {
        let (router, timeout) = self.way().await?;
        let layout = router.layout();
        let group = placement.map(|placement| layout.group(ShardId::of(placement, layout.shards)));
        self.begin_step(&router, Work { verb: "ask", name, group }, timeout).await
    }

    /// The refusal of a request to this route, if a rush makes it certain before the request is read.
    #[doc(hidden)]
    pub fn early_refusal(&self, method: &str, route: &str) -> Option<BoxFuture<'static, Unavailable>> {
        let door = &self.node().door;
        let door = door.refuse_early(method, route).then(|| door.clone())?;
        Some(Box::pin(async move {
            door.until_refusal_has_its_turn().await;
            Unavailable::too_much_work()
        }))
    }

    /// One sentence for each cause for which this node has refused requests lately.
    #[doc(hidden)]
    pub fn refusal_warnings(&self) -> Vec<String> {
        self.node().door.warnings()
    }

    /// Waits for at most three quarters of `timeout`, so that an admitted step has time to end.
    pub(super) async fn begin_step(
        &self,
        router: &Router,
        work: Work<'_>,
        timeout: Duration,
    ) -> Result<Step, Unavailable> {
        let door = &self.node().door;
        let entry = match admission::current(door, work.group) {
            Some(Current::Begun(Some(ticket))) => return Ok(Step::new(door, router, work.group, ticket, None)),
            Some(Current::New(entry)) => entry,
            None if self.is_client && work.group != Some(GroupId::CATALOG) => door.enter(work),
            Some(Current::Begun(None)) | None => return Ok(Step(None)),
        };
        let pass = match entry {
            Entry::Admitted(pass) => pass,
            Entry::Waiting(waiting) => Box::pin(wait(waiting, router, work.group, timeout - timeout / 4)).await?,
            Entry::Refused => {
                probe::reached(Point::RefusedInRush, router.me());
                Box::pin(door.until_refusal_has_its_turn()).await;
                return Err(Unavailable::too_much_work());
            }
        };
        let ticket = pass.ticket;
        Ok(Step::new(door, router, work.group, ticket, admission::keep_for_request(pass)))
    }
}

impl Step {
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
    pub(super) fn shorten(&self, wait: Duration) -> Duration {
        self.0.as_ref().map_or(wait, |step| step.ticket.shorten(wait))
    }

    /// Leaves out a wait that the caller has asked for, which may include a card gateway.
    pub(super) fn leave_out(&mut self, waited: Duration) {
        if let Some(step) = &mut self.0 {
            step.began += waited;
        }
    }

    /// Counts the error if it is a refusal at one of the owner's limits.
    pub(super) fn note_error(&self, error: &Unavailable) {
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
