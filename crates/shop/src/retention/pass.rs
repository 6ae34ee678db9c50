//! One pass of the retention over a shard. An order, its payment and their dead letters are in the same shard.

use super::walk::Walk;
use crate::{
    Order, Payment, Reservation,
    erasure::{self, Personal},
    order::{self, payment_id},
    payment, reservation,
    stock::archive::{self, ArchivedChange},
    webhooks::{self, Endpoints, delivery, delivery::Delivery},
};
use quorate_entity::{Entity, EntityKey};
use quorate_erasure::Outcome;
use quorate_http::problem::Problem;
use quorate_runtime::{
    Cluster,
    cluster::{AskError, Consistency, OwnedShard, Unavailable},
};

/// Dead letters read at a time.
const LETTERS_PAGE: usize = 64;

#[derive(Default)]
pub struct Walks {
    redacted_orders: Walk,
    redacted_payments: Walk,
    orders: Walk,
    payments: Walk,
    reservations: Walk,
    stock_changes: Walk,
}

pub struct Pass {
    pub shard: OwnedShard,
    pub cluster: Cluster,
}

impl Pass {
    /// Redacts and deletes the entities that were created up to these times.
    pub async fn make(self, walks: &mut Walks, redact: Option<u64>, delete: Option<u64>) -> Result<(), Unavailable> {
        if let Some(at_ms) = delete {
            walks.orders.advance::<Order>(&self, at_ms, |pass, id| Box::pin(pass.delete_order(id))).await?;
            walks.payments.advance::<Payment>(&self, at_ms, |pass, id| Box::pin(pass.delete_payment(id))).await?;
            let reservations = &mut walks.reservations;
            reservations.advance::<Reservation>(&self, at_ms, |pass, id| Box::pin(pass.delete_reservation(id))).await?;
            let changes = &mut walks.stock_changes;
            changes.advance::<ArchivedChange>(&self, at_ms, |pass, id| Box::pin(pass.delete_change(id))).await?;
        }
        if let Some(at_ms) = redact {
            let (orders, payments) = (&mut walks.redacted_orders, &mut walks.redacted_payments);
            orders.advance::<Order>(&self, at_ms, |pass, id| Box::pin(pass.redact_order(id))).await?;
            payments.advance::<Payment>(&self, at_ms, |pass, id| Box::pin(pass.redact::<Payment>(id))).await?;
        }
        self.discard_letters().await
    }

    /// The payment of a backorder can be much younger than its order.
    async fn redact_order(&self, id: &str) -> Result<bool, Problem> {
        Ok(self.redact::<Order>(id).await? && self.redact::<Payment>(&payment_id(id)).await?)
    }

    async fn redact<E: Personal>(&self, id: &str) -> Result<bool, Problem> {
        // A whole walk meets many that are redacted, and they need no request.
        match self.shard.look::<E, _>(id, |state| (E::redacted_at_ms(state), E::obstacle(state)))? {
            None | Some((Some(_), _)) => Ok(true),
            Some((None, Some(_))) => Ok(false),
            Some((None, None)) => {
                let outcome = Box::pin(erasure::redact::<E>(&self.cluster, id, false)).await?;
                Ok(!matches!(outcome, Outcome::Waiting(_)))
            }
        }
    }

    async fn delete_order(&self, id: &str) -> Result<bool, Problem> {
        let payment = payment_id(id);
        let is_busy = self.shard.look::<Order, _>(id, |state| Order::obstacle(state).is_some())? == Some(true)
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
