//! [`Apps`]: the included apps of a program that the built-in load can use.

use crate::cluster::Node;
use serde_json::Value;

const NO_APP: &str =
    "this program has neither the shop nor tasks, which the built-in load needs; pass your own with --load COMMAND";
const ONLY_HOOKS: &str = "this program has no tasks, and its shop has a `before_order` hook, which may refuse or change \
                          the orders of the built-in load; pass your own with --load COMMAND";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Apps {
    /// The shop, if it takes orders as they are sent.
    pub shop: bool,
    /// Tasks, workflows and documents.
    pub work: bool,
}

impl Apps {
    /// Asks a node that is ready. The error says why the built-in load cannot run.
    pub async fn of(node: &Node) -> Result<Self, &'static str> {
        let work = !node.lacks("/v1/schedules").await && !node.lacks("/v1/queues").await;
        let has_shop = !node.lacks("/v1/orders").await && !node.lacks("/v1/inventory").await;
        let has_hooks = has_shop && node.ask("/openapi.json").await.is_some_and(|api| has_optional_prices(&api));
        let shop = has_shop && !has_hooks;
        if shop || work { Ok(Self { shop, work }) } else { Err(if has_hooks { ONLY_HOOKS } else { NO_APP }) }
    }

    /// Tells the user about a load that is left out.
    pub fn note(self) -> Option<&'static str> {
        match (self.shop, self.work) {
            (true, true) => None,
            (true, false) => Some("this program has no tasks, so the load has only the shop"),
            (false, _) => Some("this program has no shop, or one with hooks, so the load has no orders"),
        }
    }
}

/// Only a shop with hooks describes the price of a line as optional.
fn has_optional_prices(description: &Value) -> bool {
    let required = description["components"]["schemas"]["OrderItem"]["required"].as_array();
    required.is_some_and(|fields| !fields.iter().any(|field| field == "unit_price"))
}
