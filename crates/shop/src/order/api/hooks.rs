//! [`Hooks`]: the code of a program that changes or refuses new orders.
//!
//! An order's fingerprint is that of the request before the hooks, so a changed price does not disturb a retry. The
//! shop looks the key up only after a hook's refusal, because a lookup before the hooks would cost every order a round
//! trip.
//!
//! With hooks, a client's price of 0 is absent, because an `optional` field in gRPC would break the clients that send
//! free lines. Hooks get SKUs, currencies and addresses as they are stored, so another spelling cannot evade them.

use super::draft::OrderDraft;
use crate::{fields::Checks, problem::invalid};
use futures::future::BoxFuture;
use quorate_http::problem::Problem;
use quorate_runtime::Cluster;
use std::sync::Arc;

/// Gets the draft of a new order, and returns it with its changes, or refuses it.
pub type Hook = Arc<dyn Fn(Cluster, OrderDraft) -> BoxFuture<'static, Result<OrderDraft, Problem>> + Send + Sync>;

/// The hooks of a shop, in the order of their registration.
#[derive(Clone, Default)]
pub struct Hooks(pub Vec<Hook>);

impl Hooks {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Passes the draft through all hooks.
    pub(super) async fn run(&self, cluster: &Cluster, draft: OrderDraft) -> Result<OrderDraft, Problem> {
        if self.is_empty() {
            return Ok(draft);
        }
        let mut draft = draft.tidy().map_err(invalid)?;
        for hook in &self.0 {
            draft = hook(cluster.clone(), draft).await?;
        }
        require_prices(draft)
    }
}

fn require_prices(draft: OrderDraft) -> Result<OrderDraft, Problem> {
    let mut checks = Checks::default();
    for (at, item) in draft.items.iter().enumerate() {
        if item.unit_price.is_none() {
            let detail = format!("the shop has set no price for {}, and the request has none above 0", item.sku);
            checks.wrong(format!("items[{at}].unit_price"), detail);
        }
    }
    checks.finish(draft).map_err(invalid)
}
