//! For owners that do not know the endpoints at the moment: they commit the events, and the endpoints
//! that want them are found later.
//!
//! This is the case for a node that has just started, or that has had no contact with the endpoints for
//! [`super::COPY_VALID`]. It does not delay the decision, only the delivery.

use super::{
    copy::{self, Copy},
    delivery::{self, Delivery},
};
use quorate_entity::{Codec, Context, Decision, Effect, Entity};
use quorate_runtime::cluster::{NodeHandle, TaskError};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The name of the handler that passes a notice on to the deliveries.
pub const HANDLER: &str = "webhook-announce";

/// An entity without state, one per subject. It turns a notice of events into a job.
pub struct Announcement;

/// The events of a subject: their numbers and types.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    /// The entity type of the subject.
    pub subject_type: String,
    /// The id of the order, payment or reservation.
    pub subject_id: String,
    /// Each event's number in the subject's history, and its webhook event type.
    pub events: Vec<(u64, String)>,
}

impl Entity for Announcement {
    const TYPE: &'static str = "webhook_announcement";
    const IS_BUILT_IN: bool = true;
    const IS_INTERNAL: bool = true;
    const HANDLES_ERASURE: bool = true;
    const CODEC: Codec = Codec::Bincode;

    type State = ();
    type Command = Notice;
    type Event = ();
    type Reply = ();
    type Rejection = delivery::Never;

    fn decide((): &(), notice: Notice, _: &Context<'_>) -> Decision<Self> {
        Decision::reply(()).with(Effect::job(HANDLER, "announce", notice))
    }

    fn evolve((): &mut (), (): &()) {}
}

/// Notifies the deliveries of all endpoints that want one of the events.
pub async fn deliver(node: NodeHandle, copy: Arc<Copy>, notice: Notice) -> Result<(), TaskError> {
    let again = |why: &dyn std::fmt::Display| TaskError::Retry(why.to_string());
    let cluster = node.cluster().ok_or_else(|| again(&"the node has not started"))?;
    let known = copy::current(&copy, &cluster).await.map_err(|error| again(&error))?;
    for endpoint in &known.endpoints {
        let wanted = || notice.events.iter().filter(|(_, kind)| endpoint.wants(kind)).map(|(number, _)| *number);
        let (Some(first), Some(last)) = (wanted().min(), wanted().max()) else { continue };
        let delivery = delivery::id(&endpoint.id, &notice.subject_type, &notice.subject_id);
        let poke = delivery::Command::Poke { first, last, slot: endpoint.slot };
        cluster.entity::<Delivery>(delivery).ask(poke).await.map_err(|error| again(&error))?;
    }
    Ok(())
}
