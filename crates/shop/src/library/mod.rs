//! The shop for Rust programs. docs/rust/shop.md is the guide.
//!
//! ```text
//! route ───┐
//!          ├─▶ hooks ─▶ checks ─▶ command ─▶ entity ─▶ view, or problem
//! ShopRef ─┘
//! ```
//!
//! This module has no rule of its own. It calls the checks and the steps that the routes call.

mod error;
mod id;
#[doc(hidden)]
pub mod offline;
mod order;
mod reaction;
mod requests;
mod reservation;
mod stock;

pub use crate::order::api::{
    cancel::CancelOrder,
    draft::{AdjustmentDraft, ItemDraft, OrderDraft},
    fulfill::FulfillOrder,
    hooks::{Hook, Hooks},
    invoice::{CreditOrder, RecordPayment},
    returns::{RefundOrder, ReturnOrder},
};
pub use error::Error;
pub use id::entity_id;
pub use order::OrderRef;
pub use reaction::{OrderChange, reaction};
pub use requests::{OrderRequest, UndoPayment};
pub use reservation::ReservationRef;
pub use stock::StockRef;

use crate::{OrderView, ReservationView};
use quorate_http::identity;
use quorate_runtime::cluster::{AskOptions, Cluster, Idempotency};
use serde::Serialize;
use serde_json::{Value, json};
use std::time::Duration;

/// The shop of a cluster. Cheap to clone. Like the cluster that it comes from, it keeps the node running.
#[derive(Clone)]
pub struct ShopRef {
    cluster: Cluster,
    hooks: Hooks,
}

impl ShopRef {
    #[doc(hidden)]
    pub fn new(cluster: Cluster, hooks: Hooks) -> Self {
        Self { cluster, hooks }
    }

    /// Places an order, once for `key`. It returns when the order is durable: see [`OrderRef::settled`]. The order has the
    /// id that `POST /v1/orders` gives it for this `Idempotency-Key`.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// # async fn run(shop: ShopRef) -> Result<(), Error> {
    /// let draft = OrderDraft::new("ada", "EUR").item(("mug", 2, 1999)).card("pm_card_ok");
    /// let order = shop.place("checkout-17", draft).await?;
    /// assert_eq!(order.total.amount(), 3998);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The draft is invalid, a hook refuses it, or `key` was used for another draft.
    pub async fn place(&self, key: impl Into<String>, draft: OrderDraft) -> Result<OrderView, Error> {
        Box::pin(order::place(&self.cluster, &self.hooks, key.into(), draft)).await
    }

    /// The order with this id. The call does not check that it exists.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// # async fn run(shop: ShopRef) -> Result<(), Error> {
    /// shop.order("ord_6h303vaz912sekgbtnhkqjstc6").change("parcel-1", FulfillOrder::all()).await?;
    /// # Ok(()) }
    /// ```
    pub fn order(&self, id: impl Into<String>) -> OrderRef {
        OrderRef { cluster: self.cluster.clone(), id: id.into() }
    }

    /// The stock of this SKU. The call does not check that it exists.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// # async fn run(shop: ShopRef) -> Result<(), Error> {
    /// shop.stock("mug").set(100).await?;
    /// # Ok(()) }
    /// ```
    pub fn stock(&self, sku: impl Into<String>) -> StockRef {
        StockRef { cluster: self.cluster.clone(), sku: sku.into() }
    }

    /// Holds units of several SKUs for `ttl`, once for `key`: all of them, or none. `ttl` is from 1 second to 24 hours.
    ///
    /// ```
    /// # use {quorate_shop::library::*, std::time::Duration};
    /// # async fn run(shop: ShopRef) -> Result<(), Error> {
    /// let cart = shop.reserve("cart-7", [("mug", 2), ("cup", 1)], Duration::from_secs(900)).await?;
    /// let draft = OrderDraft::new("ada", "EUR").item(("mug", 2, 1999)).invoice().reservation(cart.id);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The code is `OutOfStock` if a SKU lacks the units.
    pub async fn reserve<S: Into<String>>(
        &self,
        key: impl Into<String>,
        items: impl IntoIterator<Item = (S, u32)>,
        ttl: Duration,
    ) -> Result<ReservationView, Error> {
        Box::pin(reservation::reserve(&self.cluster, key.into(), reservation::lines(items), ttl)).await
    }

    /// The reservation with this id. The call does not check that it exists.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// # async fn run(shop: ShopRef) -> Result<(), Error> {
    /// shop.reservation("res_6h303vaz912sekgbtnhkqjstc6").release().await?;
    /// # Ok(()) }
    /// ```
    pub fn reservation(&self, id: impl Into<String>) -> ReservationRef {
        ReservationRef { cluster: self.cluster.clone(), id: id.into() }
    }
}

/// The options of a write that takes effect once. Its fingerprint is that of a `POST` to `route` whose body is `request`
/// without its empty members. So a member that a later release adds does not change it.
fn once(key: String, route: &str, request: &impl Serialize) -> AskOptions {
    let mut body = json!(request);
    remove_empty_members(&mut body);
    let fingerprint = identity::fingerprint("POST", route, &body);
    AskOptions { idempotency: Some(Idempotency { key, fingerprint }), ..AskOptions::default() }
}

fn remove_empty_members(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(remove_empty_members),
        Value::Object(members) => {
            members.retain(|_, member| match member {
                Value::Null => false,
                Value::Array(items) => !items.is_empty(),
                Value::Object(members) => !members.is_empty(),
                _ => true,
            });
            members.values_mut().for_each(remove_empty_members);
        }
        _ => {}
    }
}
