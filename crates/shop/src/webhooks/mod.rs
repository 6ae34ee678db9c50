//! Webhooks: the events of the shop are sent to endpoints outside the cluster, signed as Standard
//! Webhooks prescribes.
//!
//! ```text
//! owner of an order: decide ─▶ events ┐ one log entry
//!   tap (node's copy of the endpoints)└▶ tell ─▶ delivery of (endpoint, order) ─▶ job ──▶ sender ─▶ POST
//!         ▲                                              ▲                                │
//!   endpoints ── changed ── watch on every node          └────────── progress ◀───────────┘
//! ```
//!
//! - [`endpoints`] is the one entity that holds all endpoints. Every node keeps a `copy` of it.
//! - `tap` adds a message for each endpoint that wants an event to the log entry that holds the event.
//!   Without endpoints it adds nothing.
//! - `delivery`, one per endpoint and subject, has the subject's events sent one after the other, in
//!   order. `sender` reads them from the subject's history.
//! - `announcement` is for an owner whose copy is missing or too old: it looks up the endpoints later.
//! - `destination` keeps requests out of the node's own network, and `suspension` stops them after a restore.
//!
//! Guarantees: an event is sent at least once, always under the same id. For one subject and one
//! endpoint, no event is sent before the previous one was accepted or discarded. Each endpoint has its
//! own queue, so a slow one does not delay the others. docs/internals/design.md#webhooks has the reasons.

#[doc(hidden)]
pub mod announcement;
pub(crate) mod copy;
#[doc(hidden)]
pub mod delivery;
mod destination;
pub mod endpoints;
pub(crate) mod events;
mod refusal;
pub(crate) mod request;
pub(crate) mod routes;
pub mod secret;
pub(crate) mod sender;
mod suspension;
pub(crate) mod tap;
pub mod view;
mod waiting;

pub use endpoints::{ALL, ENDPOINTS_MAX, Endpoint, Endpoints};
pub use request::{CreateEndpoint, RotateSecret, SendEvents, UpdateEndpoint};
pub use view::{DeletedEndpoint, DeliveryView, EndpointView};

use crate::{Order, Payment, Reservation};
use announcement::Announcement;
use copy::{Copies, Copy};
use delivery::Delivery;
use quorate_client::outbound::Trust;
use quorate_entity::Retry;
use quorate_runtime::cluster::{Builder, Extension, TaskQueue};
use sender::Sender;
use std::{sync::Arc, time::Duration};
use tap::Announcer;

/// Maximum number of concurrent requests from one node to one endpoint.
pub const CONCURRENCY: usize = 32;
/// About three days of attempts: 5 s after the first, doubling up to 4 h.
const RETRY: Retry =
    Retry { attempts_max: 29, backoff_min_ms: 5_000, backoff_max_ms: 4 * 3_600_000, attempt_timeout_ms: 30_000 };
/// Requests to the cluster itself are repeated until it answers.
const ANNOUNCE_RETRY: Retry =
    Retry { attempts_max: 10_000, backoff_min_ms: 100, backoff_max_ms: 30_000, attempt_timeout_ms: 30_000 };

/// Registers the entities and the queues of webhooks. Call it after the shop's entities are registered,
/// because their events are sent. The queues can be changed afterwards, under the names from
/// `delivery::handler`. An `https` receiver needs a certificate signed by an authority in `trust`.
pub fn register(mut builder: Builder, trust: Trust) -> Builder {
    // Further taps would announce each event again.
    if builder.has_entity::<Announcement>() {
        return builder;
    }
    let queue = TaskQueue { concurrency: Some(CONCURRENCY), retry: RETRY, ..TaskQueue::default() };
    for slot in 0..ENDPOINTS_MAX {
        builder = builder.task_queue(&delivery::handler(slot), queue.clone());
    }
    let patient = TaskQueue { concurrency: Some(CONCURRENCY), retry: ANNOUNCE_RETRY, ..TaskQueue::default() };
    builder
        .entity::<Endpoints>()
        .entity::<Copies>()
        .entity::<Delivery>()
        .entity::<Announcement>()
        .task_queue(announcement::HANDLER, patient)
        .extend(move |node| on_node(node, &trust))
}

fn on_node(node: &mut Extension<'_>, trust: &Trust) {
    let copy = Arc::new(Copy::default());
    let announcer = Arc::new(Announcer::new(copy.clone()));
    node.tap::<Order>(announcer.clone());
    node.tap::<Payment>(announcer.clone());
    node.tap::<Reservation>(announcer);
    let sender = Arc::new(Sender::new(node.node(), copy.clone(), trust.clone()));
    for slot in 0..ENDPOINTS_MAX {
        let sender = sender.clone();
        node.shared_settings().suspend_after_restore(&delivery::handler(slot));
        node.task_handler(&delivery::handler(slot), move |_, round| {
            let sender = sender.clone();
            async move { sender.send(round).await }
        });
    }
    let (handle, known) = (node.node(), copy.clone());
    node.task_handler(announcement::HANDLER, move |_, notice| {
        announcement::deliver(handle.clone(), known.clone(), notice)
    });
    let known = copy.clone();
    node.owner_task(move |shard| {
        if shard.is_restored() {
            known.note_restore();
        }
        async {}
    });
    let trust = trust.clone();
    node.service(move |cluster| async move { destination::configure(&cluster, trust) });
    node.restarting_service(move |cluster| copy::watch(cluster, copy.clone()));
}

/// Time for which a node can use its copy of the endpoints without a new confirmation. After it, events
/// go through `announcement`. So this is also the maximum time until a change takes effect on every
/// node.
pub const COPY_VALID: Duration = Duration::from_secs(10);
