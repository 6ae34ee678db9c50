//! [`OrderRef`]: places, reads, follows and changes an order.

use super::{Error, Hooks, OrderDraft, OrderRequest, offline::order_view, once};
use crate::{
    Order, OrderView, erasure,
    order::{
        Command, Reply,
        api::{
            cancel::recorded,
            place::{command, order_id},
            view::stocks_follow,
            write::{ROUTE, rejected},
        },
    },
};
use quorate_http::{
    extract::entity_id,
    problem::Problem,
    resource::{OWNER_PAUSE, no_answer},
};
use quorate_runtime::{
    __private::Feature,
    cluster::{AskOptions, Cluster, Consistency, EntityRef, Unavailable},
};
use std::time::Duration;
use tokio::time::Instant;

/// A longer wait, such as `Duration::MAX`, could overflow the clock.
const WAIT_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// The address of one order. Cheap to clone.
#[derive(Clone)]
pub struct OrderRef {
    pub(super) cluster: Cluster,
    pub(super) id: String,
}

impl OrderRef {
    /// The order as it is now.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// # async fn run(shop: ShopRef, id: &str) -> Result<(), Error> {
    /// let order = shop.order(id).read().await?;
    /// println!("{} is {}", order.number, order.status);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The code is `NotFound` if there is no such order.
    pub async fn read(&self) -> Result<OrderView, Error> {
        let found = Box::pin(self.entity()?.state(Consistency::Linearizable)).await?;
        order_view(&self.id, &found.state, found.version)
    }

    /// Waits until the order makes no further progress by itself, and its stocks show the result. After `within`, it
    /// returns the order as it is then: see [`OrderView::is_settled`].
    ///
    /// ```
    /// # use {quorate_shop::library::*, std::time::Duration};
    /// # async fn run(order: OrderRef) -> Result<(), Error> {
    /// if let Some(reason) = order.settled(Duration::from_secs(10)).await?.reason {
    ///     println!("the order has failed: {}", reason.detail);
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`OrderRef::read`].
    pub async fn settled(&self, within: Duration) -> Result<OrderView, Error> {
        let deadline = Instant::now() + within.min(WAIT_MAX);
        let mut order = Box::pin(self.next(None, deadline)).await?;
        while !order.is_settled() && Instant::now() < deadline {
            order = Box::pin(self.next(Some(order.version), deadline)).await?;
        }
        Box::pin(stocks_follow(&self.cluster, &self.id, &order, deadline)).await;
        Ok(order)
    }

    /// Waits until the order's version is above `version`, also through a failover. After `within`, it returns the order as
    /// it is then.
    ///
    /// ```
    /// # use {quorate_shop::library::*, std::time::Duration};
    /// # async fn run(order: OrderRef) -> Result<(), Error> {
    /// let mut seen = order.read().await?;
    /// while seen.fulfillments.is_empty() {
    ///     seen = order.changed(seen.version, Duration::from_secs(60)).await?;
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`OrderRef::read`].
    pub async fn changed(&self, version: u64, within: Duration) -> Result<OrderView, Error> {
        Box::pin(self.next(Some(version), Instant::now() + within.min(WAIT_MAX))).await
    }

    /// Changes the order, once for `key`. Returns it directly after the change, when a refund is still in progress.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// # async fn run(order: OrderRef) -> Result<(), Error> {
    /// order.change("parcel-1", FulfillOrder::items([("mug", 1)])).await?;
    /// order.change("rest", CancelOrder::all().reason("out of print")).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The request is invalid, the order does not allow it, or `key` was used for another request to this order.
    pub async fn change(&self, key: impl Into<String>, request: impl OrderRequest) -> Result<OrderView, Error> {
        let entity = self.entity()?;
        let command = request.into_command().map_err(Error::invalid)?;
        let options = once(key.into(), ROUTE, &command);
        let command = recorded(command, self.cluster.supports(Feature::AcknowledgedRefunds));
        Box::pin(write(&self.cluster, entity.id(), command, options)).await
    }

    /// The order after a version, or as it is now. Failures that can pass are retried until `deadline`.
    async fn next(&self, after: Option<u64>, deadline: Instant) -> Result<OrderView, Error> {
        let entity = self.entity()?;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let found = match after {
                Some(version) => entity.changed(version, left).await,
                None => entity.state(Consistency::Linearizable).await,
            };
            match found {
                Ok(found) => return order_view(&self.id, &found.state, found.version),
                Err(why) if why.is_retryable() && why != Unavailable::ShuttingDown && !left.is_zero() => {}
                Err(why) => return Err(why.into()),
            }
            tokio::time::sleep(OWNER_PAUSE).await;
        }
    }

    fn entity(&self) -> Result<EntityRef<Order>, Error> {
        Ok(self.cluster.entity(entity_id("order", self.id.clone())?))
    }
}

pub(super) async fn place(
    cluster: &Cluster,
    hooks: &Hooks,
    key: String,
    draft: OrderDraft,
) -> Result<OrderView, Error> {
    let id = order_id(&key);
    let options = once(key, ROUTE, &draft);
    let command = command(cluster, hooks, &id, draft, options.clone()).await?;
    write(cluster, &id, command, options).await
}

async fn write(cluster: &Cluster, id: &str, command: Command, options: AskOptions) -> Result<OrderView, Error> {
    let asked = cluster.entity::<Order>(id).ask_with(command, options).await;
    let answer = asked.map_err(|error| Problem::of_ask(error, |reason| rejected(id, &reason)))?;
    if answer.replayed
        && let Some((redacted, _)) = erasure::redacted_view::<Order>(cluster, id).await?
    {
        return Ok(redacted);
    }
    match answer.reply {
        Reply::Order(state) => order_view(id, &state, answer.version),
        Reply::Ack => Err(no_answer::<Order>(id).into()),
    }
}
