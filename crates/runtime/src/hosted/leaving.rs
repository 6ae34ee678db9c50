//! The work of a node for the actors that leave it.

use super::{ActorAsk, Awaited, HostedActors, HostedType, HostedTypes, send, stop::Stop};
use crate::{
    clock::deadline_after,
    owner::{FINISH_MAX, ShardHost},
    request::Unavailable,
    routing::Router,
};
use bytes::Bytes;
use quorate_net::__private::supervision;
use std::{collections::btree_map::Entry, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::task_tracker::TaskTrackerToken;

/// The longest time for passing the accepted casts of one actor to its next instance.
const FORWARD_MAX: Duration = Duration::from_secs(10);
/// A node that cannot hand a shard over waits this long for requests that arrive after its stop has begun.
const LATER_REQUESTS_MAX: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(50);

/// Keeps an id in the list of those that are stopping.
pub struct Listed<'a> {
    of: &'a HostedType,
    id: Arc<str>,
    _awaited: TaskTrackerToken,
}

impl HostedType {
    pub(super) fn list_as_stopping(&self, id: &Arc<str>) -> Listed<'_> {
        *self.stopping.lock().entry(id.clone()).or_default() += 1;
        Listed { of: self, id: id.clone(), _awaited: self.leaving.token() }
    }

    /// Passes accepted casts that have not begun to the next instance, in their order.
    pub(super) fn forward(&self, router: &Router, id: &Arc<str>, casts: Vec<Bytes>) {
        if casts.is_empty() {
            return;
        }
        let router = router.clone();
        let key = self.key(id.clone());
        let ask = ActorAsk { name: self.name.into(), id: id.clone(), request: Bytes::new(), time_left: FORWARD_MAX };
        let node_stopped = self.node_stopped.clone();
        supervision::spawn(self.leaving.track_future(async move {
            let deadline = deadline_after(FORWARD_MAX);
            for (at, request) in casts.iter().enumerate() {
                let told = tell(&router, ActorAsk { request: request.clone(), ..ask.clone() }, deadline);
                if let Err(error) = node_stopped.run_until_cancelled(told).await.unwrap_or(Err(Unavailable::ShuttingDown)) {
                    let lost = casts.len() - at;
                    return tracing::error!(actor = %key, %error, lost, "accepted requests cannot reach the next instance");
                }
            }
        }));
    }

    /// Waits for the actors that are leaving this node. Returns `false` if there was none.
    pub async fn until_left(&self) -> bool {
        let has_any = !self.leaving.is_empty();
        self.leaving.close();
        _ = timeout(self.hosting.stop_max() + FINISH_MAX, self.leaving.wait()).await;
        has_any
    }

    /// Waits for the actors that are still stopping. Call it when the node has no session any more.
    pub async fn until_stopped(&self) {
        self.instances.close();
        _ = timeout(self.hosting.stop_max(), self.instances.wait()).await;
    }
}

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        if let Entry::Occupied(mut count) = self.of.stopping.lock().entry(self.id.clone()) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

/// Lets the actors end their present requests, before a stop without a hand-over. They go on serving meanwhile,
/// because such a request may ask another actor, which can start nowhere else.
pub async fn finish_requests(host: &ShardHost) {
    let Some(hosted) = host.owner().and_then(|owner| HostedActors::of(&owner)) else { return };
    let began = *hosted.stop_began.get_or_init(Instant::now);
    while !hosted.session.stop.is_cancelled() && hosted.has_requests_to_finish(began) {
        sleep(PAUSE).await;
    }
}

/// True if one of the shard's actors may still run at an earlier owner.
pub fn awaits_actors(router: &Router, host: &ShardHost) -> bool {
    if router.parts().get_or(HostedTypes::new).is_empty() {
        return false;
    }
    match host.any_owner() {
        Some(owner) => HostedActors::of(&owner).is_some_and(|hosted| !hosted.predecessors.are_gone()),
        // The next session finds that out. None opens before the end of a restore.
        None => !host.machine().awaits_restore() && !host.machine().is_restoring(),
    }
}

impl HostedActors {
    /// Completes when the hosted actors must stop.
    pub(super) async fn until_leaving(&self) {
        self.session.stop.run_until_cancelled(self.running.until_draining()).await;
    }

    pub(super) fn reason_to_leave(&self) -> Stop {
        if self.running.is_draining() {
            Stop::Planned { began: self.stop_began.get().copied().unwrap_or_else(Instant::now) }
        } else {
            Stop::ShardLost
        }
    }

    fn has_requests_to_finish(&self, began: Instant) -> bool {
        let now = Instant::now();
        let arrived_max = if now < began + LATER_REQUESTS_MAX { now } else { began };
        let mut with_time = self.by_type.values().filter(|actors| now < began + actors.of.hosting.work_max());
        with_time.any(|actors| {
            actors.slots.lock().values().any(|slot| {
                let state = slot.lock();
                let can_run = state.start_error.is_none();
                can_run && state.mailbox.times().any(|times| times.arrived <= arrived_max && now < times.deadline)
            })
        })
    }
}

/// Also waits until the next instance can run, and has room in its mailbox.
async fn tell(router: &Router, ask: ActorAsk, deadline: Instant) -> Result<(), Unavailable> {
    use Unavailable::{ActorDown, Held, Overloaded, TooOld};
    loop {
        match Box::pin(send(router, ask.clone(), Awaited::Mailbox)).await.map(drop) {
            Err(Overloaded { .. } | ActorDown { .. } | Held | TooOld { .. }) if Instant::now() < deadline => {
                sleep(PAUSE).await
            }
            told => return told,
        }
    }
}
