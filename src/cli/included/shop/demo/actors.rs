//! Finds the nodes that run the actors of one order.

use super::STEP_MAX;
use crate::cli::{Failure, operator};
use futures::future::try_join_all;
use quorate_chaos::local::{self, Node};
use serde::Serialize;
use serde_json::Value;
use std::{fmt, time::Instant};

/// An entity, and the name of the node that owns its shard.
#[derive(Serialize)]
pub(super) struct Actor {
    #[serde(rename = "type")]
    entity_type: &'static str,
    id: String,
    pub node: String,
}

/// Waits for a confirmed order. Returns the order, its payment, and the stock of its first item.
pub(super) async fn of_an_order(through: &Node) -> Result<Vec<Actor>, Failure> {
    let keys = read_until(through, "/v1/orders?status=confirmed", |page| {
        let order = operator::list(page).last()?;
        let id = |pointer| order.pointer(pointer)?.as_str().map(str::to_owned);
        Some([("order", id("/id")?), ("payment", id("/payment_id")?), ("stock", id("/items/0/sku")?)])
    });
    try_join_all(keys.await?.map(|(entity_type, id)| Actor::find(through, entity_type, id))).await
}

impl Actor {
    pub async fn find_again(&self, through: &Node) -> Result<Self, Failure> {
        Self::find(through, self.entity_type, self.id.clone()).await
    }

    /// The read is linearizable, so it succeeds only when an owner serves the entity.
    async fn find(through: &Node, entity_type: &'static str, id: String) -> Result<Self, Failure> {
        let path = format!("/admin/v1/entities/{entity_type}/{id}");
        let owner = read_until(through, &path, |entity| entity["owner"].as_u64()).await?;
        let node = read_until(through, "/admin/v1/members", |members| operator::names(members).remove(&owner)).await?;
        Ok(Self { entity_type, id, node })
    }
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<8} {:<31}", self.entity_type, self.id)
    }
}

/// Repeats a GET until `pick` finds a value in its response.
async fn read_until<T>(node: &Node, path: &str, pick: impl Fn(&Value) -> Option<T>) -> Result<T, Failure> {
    let began = Instant::now();
    loop {
        let response = node.get(path).await;
        if let Ok(response) = &response
            && let Some(value) = pick(&response.json())
        {
            return Ok(value);
        }
        if began.elapsed() > STEP_MAX {
            let last = response.map_or_else(|error| error.to_string(), |response| response.json().to_string());
            return Err(Failure::operation(format!("{}{path} gave no result within {STEP_MAX:?}: {last}", node.url)));
        }
        tokio::time::sleep(local::POLL).await;
    }
}
