//! One pass of the retention over a shard. An order, its payment and their dead letters are in the same shard.

use super::{
    progress::StoredProgress,
    walk::{List, PAGE, Walk},
};
use crate::{
    Order, Payment, Reservation,
    erasure::{self, Personal, Redaction},
    order::{self, lists::ALL, payment_id},
    payment, reservation,
    stock::archive::{self, ArchivedChange},
    webhooks::{self, Endpoints, delivery, delivery::Delivery},
};
use futures::{
    FutureExt,
    future::{BoxFuture, join_all},
};
use quorate_entity::{Entity, EntityKey, Place};
use quorate_erasure::Outcome;
use quorate_http::problem::Problem;
use quorate_runtime::{
    Cluster,
    cluster::{AskError, Consistency, OwnedShard, Unavailable},
};

/// Dead letters read at a time.
const LETTERS_PAGE: usize = 64;

/// Handles the entity with this id. Returns `false` if it must be visited again.
type Visit = for<'a> fn(&'a Pass, &'a str) -> BoxFuture<'a, Result<bool, Problem>>;

/// Redacted entities stay in their lists, so those walks store their progress. They are `None` until it is read.
#[derive(Default)]
pub struct Walks {
    redacted_orders: Option<Walk>,
    redacted_payments: Option<Walk>,
    orders: Walk,
    payments: Walk,
    reservations: Walk,
    stock_changes: Walk,
}

pub struct Pass {
    pub shard: OwnedShard,
    pub cluster: Cluster,
    /// True if it does not wait for goods that are still to ship.
    pub unshipped: bool,
}

impl Pass {
    /// Redacts and deletes the entities that were created up to these times.
    pub async fn make(self, walks: &mut Walks, redact: Option<u64>, delete: Option<u64>) -> Result<(), Unavailable> {
        if let Some(at_ms) = delete {
            self.advance::<Order>(&mut walks.orders, at_ms, |pass, id| Box::pin(pass.delete_order(id))).await?;
            self.advance::<Payment>(&mut walks.payments, at_ms, |pass, id| Box::pin(pass.delete_payment(id))).await?;
            let reservations = &mut walks.reservations;
            self.advance::<Reservation>(reservations, at_ms, |pass, id| Box::pin(pass.delete_reservation(id))).await?;
            let changes = &mut walks.stock_changes;
            self.advance::<ArchivedChange>(changes, at_ms, |pass, id| Box::pin(pass.delete_change(id))).await?;
        }
        if let Some(at_ms) = redact {
            let (orders, payments) = (&mut walks.redacted_orders, &mut walks.redacted_payments);
            self.advance_stored::<Order>(orders, at_ms, |pass, id| Box::pin(pass.redact_order(id))).await?;
            self.advance_stored::<Payment>(payments, at_ms, |pass, id| Box::pin(pass.redact::<Payment>(id))).await?;
        }
        self.discard_letters().await
    }

    async fn advance<E: Entity>(&self, walk: &mut Walk, up_to_ms: u64, visit: Visit) -> Result<(), Unavailable> {
        let read = |after: &Place, end: u64| self.shard.places_up_to::<E>((ALL, ""), Some(after), end, PAGE);
        let visit = |places: Vec<Place>| self.visit_all(places, visit).boxed();
        walk.advance(List { read: &read, visit: &visit }, up_to_ms, self.shard.now_ms()).await
    }

    /// Like [`Pass::advance`], for a walk that continues from one owner to the next.
    async fn advance_stored<E: Entity>(
        &self,
        walk: &mut Option<Walk>,
        up_to_ms: u64,
        visit: Visit,
    ) -> Result<(), Unavailable> {
        let stored = self.cluster.entity::<StoredProgress>(format!("{}-{}", E::TYPE, self.shard.unique_name()));
        if walk.is_none() {
            *walk = Some(Walk::resume(Box::pin(stored.state(Consistency::Linearizable)).await?.state));
        }
        let walk = walk.get_or_insert_default();
        self.advance::<E>(walk, up_to_ms, visit).await?;
        if let Some(progress) = walk.progress_to_store() {
            match Box::pin(stored.ask(progress)).await {
                Ok(()) => walk.mark_stored(),
                Err(error) => tracing::debug!(%error, "the retention stores its progress later"),
            }
        }
        Ok(())
    }

    /// Returns the entities that must be visited again.
    async fn visit_all(&self, places: Vec<Place>, visit: Visit) -> Vec<Place> {
        self.shard.until_not_held().await;
        let visits: Vec<_> = places.iter().map(|place| visit(self, &place.id)).collect();
        let results = join_all(visits).await;
        let mut left = Vec::new();
        for (place, result) in places.into_iter().zip(results) {
            if let Err(problem) = &result {
                tracing::debug!(id = %place.id, problem.detail, "the retention leaves an entity for later");
            }
            if result != Ok(true) {
                left.push(place);
            }
        }
        // A visit that finds nothing to do never waits.
        tokio::task::yield_now().await;
        left
    }

    /// The payment of a backorder can be much younger than its order.
    async fn redact_order(&self, id: &str) -> Result<bool, Problem> {
        Ok(self.redact::<Order>(id).await? && self.redact::<Payment>(&payment_id(id)).await?)
    }

    async fn redact<E: Personal>(&self, id: &str) -> Result<bool, Problem> {
        // Entities that are redacted need no request.
        match self.shard.look::<E, _>(id, |state| (E::redacted_at_ms(state), E::obstacle(state, self.unshipped)))? {
            None | Some((Some(_), _)) => Ok(true),
            Some((None, Some(_))) => Ok(false),
            Some((None, None)) => {
                let options = Redaction { is_dry_run: false, unshipped: self.unshipped };
                let outcome = Box::pin(erasure::redact::<E>(&self.cluster, id, options)).await?;
                Ok(!matches!(outcome, Outcome::Waiting(_)))
            }
        }
    }

    async fn delete_order(&self, id: &str) -> Result<bool, Problem> {
        let payment = payment_id(id);
        let is_busy = self.shard.look::<Order, _>(id, |state| Order::obstacle(state, self.unshipped).is_some())?
            == Some(true)
            || self.shard.look::<Payment, _>(&payment, payment::State::may_be_deleted)? == Some(false);
        if is_busy || self.deliveries::<Payment>(&payment).await?.is_none() {
            return Ok(false);
        }
        Ok(self.delete::<Order>(id, order::Command::Delete).await? && self.delete_payment(&payment).await?)
    }

    async fn delete_payment(&self, id: &str) -> Result<bool, Problem> {
        let found = self.shard.look::<Payment, _>(id, |state| (state.may_be_deleted(), state.order_id.clone()))?;
        match found {
            None => Ok(true),
            // It goes with its order.
            Some((_, Some(order_id))) if self.shard.look::<Order, _>(&order_id, |_| ())?.is_some() => Ok(true),
            Some((false, _)) => Ok(false),
            Some((true, _)) => self.delete::<Payment>(id, payment::Command::Delete).await,
        }
    }

    async fn delete_reservation(&self, id: &str) -> Result<bool, Problem> {
        match self.shard.look::<Reservation, _>(id, reservation::State::has_ended)? {
            None => Ok(true),
            Some(false) => Ok(false),
            Some(true) => self.delete::<Reservation>(id, reservation::Command::Delete).await,
        }
    }

    async fn delete_change(&self, id: &str) -> Result<bool, Problem> {
        self.cluster.entity::<ArchivedChange>(id).ask(archive::Command::Delete).await?;
        Ok(true)
    }

    /// Deletes a subject of webhooks with its deliveries, when these have ended.
    async fn delete<E: Entity>(&self, id: &str, command: E::Command) -> Result<bool, Problem> {
        let Some(deliveries) = self.deliveries::<E>(id).await? else { return Ok(false) };
        // They go first: nothing leads to them after their subject is gone.
        for delivery in deliveries {
            self.cluster.entity::<Delivery>(delivery).ask(delivery::Command::Delete).await?;
        }
        match self.cluster.entity::<E>(id).ask(command).await {
            Ok(_) => Ok(true),
            Err(AskError::Rejected(_)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// The ids of a subject's deliveries; `None` while one of them sends.
    async fn deliveries<E: Entity>(&self, id: &str) -> Result<Option<Vec<String>>, Unavailable> {
        let endpoints = self.cluster.entity::<Endpoints>(webhooks::ALL).state(Consistency::Local).await?.state;
        let mut found = Vec::new();
        for endpoint in endpoints.endpoints {
            let entity = self.cluster.entity::<Delivery>(delivery::id(&endpoint.id, E::TYPE, id));
            let delivery = entity.state(Consistency::Linearizable).await?;
            if delivery.state.round.is_some() && !delivery.state.halted {
                return Ok(None);
            }
            found.extend((delivery.version > 0).then(|| entity.id().to_owned()));
        }
        Ok(Some(found))
    }

    /// Discards the dead letters with personal data whose order or payment was redacted or deleted after them.
    async fn discard_letters(&self) -> Result<(), Unavailable> {
        let mut after = None;
        loop {
            let letters = self.shard.dead_letters(after, LETTERS_PAGE)?;
            let Some(last) = letters.last().map(|letter| letter.0) else { return Ok(()) };
            after = Some(last);
            let mut discarded = Vec::new();
            for (id, entity, at_ms) in letters {
                if (self.has_lost_data::<Order>(&entity, at_ms)? || self.has_lost_data::<Payment>(&entity, at_ms)?)
                    && let Some((letter, _)) = self.cluster.dead_letter(id).await?
                    && erasure::is_personal(&letter.what)
                {
                    discarded.push(id);
                }
            }
            if !discarded.is_empty() {
                self.shard.discard_dead_letters(&discarded).await?;
            }
            tokio::task::yield_now().await;
        }
    }

    /// True for an entity of type `E` that is deleted, or was redacted at `since_ms` or later.
    fn has_lost_data<E: Personal>(&self, entity: &EntityKey, since_ms: u64) -> Result<bool, Unavailable> {
        if &*entity.entity_type != E::TYPE {
            return Ok(false);
        }
        let redacted_at_ms = self.shard.look::<E, _>(&entity.id, E::redacted_at_ms)?;
        Ok(redacted_at_ms.is_none_or(|at_ms| at_ms.is_some_and(|at_ms| at_ms >= since_ms)))
    }
}
