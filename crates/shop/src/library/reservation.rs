//! [`ReservationRef`]: makes, reads and changes a reservation.

use super::{Error, once};
use crate::{
    Reservation, ReservationView,
    reservation::{
        ChangeReservation, Command, ExtendReservation, MakeReservation, ReserveItem,
        write::{self, ROUTE, Write},
    },
};
use quorate_entity::Condition;
use quorate_http::{extract::entity_id, problem::Problem};
use quorate_runtime::cluster::{AskOptions, Cluster, Consistency};
use std::time::Duration;

/// The address of one reservation, such as a cart's. Cheap to clone. Each change waits until the stocks show it.
#[derive(Clone)]
pub struct ReservationRef {
    pub(super) cluster: Cluster,
    pub(super) id: String,
}

impl ReservationRef {
    /// The reservation as it is now.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// # async fn run(shop: ShopRef, id: &str) -> Result<(), Error> {
    /// println!("held until {:?}", shop.reservation(id).read().await?.expires_at);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The code is `NotFound` if there is no such reservation.
    pub async fn read(&self) -> Result<ReservationView, Error> {
        let entity = self.cluster.entity::<Reservation>(self.checked_id()?);
        let found = Box::pin(entity.state(Consistency::Linearizable)).await?;
        let view = ReservationView::at(&self.id, &found.state, found.version, self.cluster.now_ms());
        view.ok_or_else(|| Problem::not_found("reservation", &self.id).into())
    }

    /// Replaces the items, once for `key`. The units that stay are held all the time, and the expiry stays.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// # async fn run(cart: ReservationRef) -> Result<(), Error> {
    /// cart.set_items("click-3", [("mug", 3)]).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The reservation is no longer held. With the code `OutOfStock`, it holds its old items.
    pub async fn set_items<S: Into<String>>(
        &self,
        key: impl Into<String>,
        items: impl IntoIterator<Item = (S, u32)>,
    ) -> Result<ReservationView, Error> {
        let id = self.checked_id()?;
        let request = ChangeReservation { items: lines(items) };
        let options = once(key.into(), ROUTE, &request);
        let command = request.validate().map_err(Error::invalid)?;
        Ok(Box::pin(write::change_items(&id, write_of(&self.cluster, command, options))).await?.view)
    }

    /// Holds the units for `ttl` from now. This never shortens the time.
    ///
    /// ```
    /// # use {quorate_shop::library::*, std::time::Duration};
    /// # async fn run(cart: ReservationRef) -> Result<(), Error> {
    /// cart.extend(Duration::from_secs(900)).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The reservation is no longer held.
    pub async fn extend(&self, ttl: Duration) -> Result<ReservationView, Error> {
        self.change(ExtendReservation { ttl: text_of(ttl) }.validate().map_err(Error::invalid)?).await
    }

    /// Takes the units out of the stock for good, without an order. You may repeat it.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// # async fn run(cart: ReservationRef) -> Result<(), Error> {
    /// cart.commit().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The reservation has ended in another way.
    pub async fn commit(&self) -> Result<ReservationView, Error> {
        self.change(Command::Commit).await
    }

    /// Puts the units back on sale. You may repeat it.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// # async fn run(cart: ReservationRef) -> Result<(), Error> {
    /// cart.release().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The reservation has ended in another way.
    pub async fn release(&self) -> Result<ReservationView, Error> {
        self.change(Command::Release).await
    }

    async fn change(&self, command: Command) -> Result<ReservationView, Error> {
        let id = self.checked_id()?;
        Ok(Box::pin(write::change(&id, write_of(&self.cluster, command, AskOptions::default()))).await?.view)
    }

    fn checked_id(&self) -> Result<String, Error> {
        Ok(entity_id("reservation", self.id.clone())?)
    }
}

pub(super) async fn reserve(
    cluster: &Cluster,
    key: String,
    items: Vec<ReserveItem>,
    ttl: Duration,
) -> Result<ReservationView, Error> {
    let request = MakeReservation { items, ttl: text_of(ttl) };
    let options = once(key, ROUTE, &request);
    let command = request.validate().map_err(Error::invalid)?;
    Ok(write::hold(write_of(cluster, command, options)).await?.view)
}

pub(super) fn lines<S: Into<String>>(items: impl IntoIterator<Item = (S, u32)>) -> Vec<ReserveItem> {
    items.into_iter().map(|(sku, quantity)| ReserveItem { sku: sku.into(), quantity: quantity.into() }).collect()
}

fn write_of(cluster: &Cluster, command: Command, options: AskOptions) -> Write {
    let timeout = cluster.config().shard.command_timeout;
    Write { cluster: cluster.clone(), command, options, condition: Condition::default(), timeout }
}

fn text_of(ttl: Duration) -> String {
    format!("{}ms", ttl.as_millis())
}
