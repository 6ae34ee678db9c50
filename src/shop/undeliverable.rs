//! Makes a dead letter of a tell from `on_order` whose id is invalid.
//!
//! Such an id often comes from the client, as a `customer_id` with a space does. The runtime would refuse the order's whole
//! decision, although its card may be charged. The letter is that of a job that fails, because an operator's retry
//! of an `Effect::dead_letter` would need the same handler.

use super::Order;
use crate::cluster::{Builder, Tap, Tapped, TaskError};
use quorate_entity::{Effect, EntityKey, InvalidId, Versioned};
use std::sync::Arc;

/// Its jobs fail at once. Their payload has the type of the receiver, and the command.
const HANDLER: &str = "undeliverable-order-tell";

struct Checked(Arc<dyn Tap<Order>>);

/// Registers the taps of `on_order`.
pub(super) fn register(builder: Builder, reactions: Vec<Arc<dyn Tap<Order>>>) -> Builder {
    if reactions.is_empty() {
        return builder;
    }
    let fail = async |_, (receiver, _): (String, Versioned)| {
        Err::<(), _>(TaskError::Fatal(format!("`on_order` has told a `{receiver}` with an invalid id; {InvalidId}")))
    };
    builder.task_handler(HANDLER, fail).extend(move |node| {
        reactions.iter().for_each(|tap| node.tap::<Order>(Arc::new(Checked(tap.clone()))));
    })
}

impl Tap<Order> for Checked {
    fn effects(&self, decided: &Tapped<'_, Order>) -> Vec<Effect> {
        let checked = self.0.effects(decided).into_iter().map(|effect| match effect {
            Effect::Tell { entity_type, id, command } if EntityKey::check_id(&id).is_err() => {
                Effect::job(HANDLER, "on_order", (entity_type, command))
            }
            effect => effect,
        });
        checked.collect()
    }
}
