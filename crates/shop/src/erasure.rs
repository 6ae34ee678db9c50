//! Redacts orders and payments: their personal data goes, and their amounts stay.
//!
//! Stocks, reservations and the deliveries of webhooks have only ids, so nothing of them is redacted.

use crate::{
    Order, Payment,
    order::{lists, payment_id},
    timeline::{Folded, Timeline},
};
use axum::response::Response;
use futures::future::BoxFuture;
use quorate_entity::{Entity, EntityKey, Place};
use quorate_erasure::{Kind, Mode, Outcome};
use quorate_http::{
    problem::{Code, Problem},
    reply,
    resource::{Shown, no_answer},
};
use quorate_runtime::{
    Cluster, EntityRef,
    cluster::{AskError, AskOptions, Consistency, DeadEffect, Listing, Page, Unavailable},
};
use std::sync::Arc;

/// Replaces a text that cannot be absent, such as `customer_id`.
pub const REDACTED: &str = "redacted";

/// Attempts to redact an entity that keeps changing.
const ATTEMPTS_MAX: usize = 3;
/// Events or orders read at a time.
const PAGE: usize = 100;

/// An entity with personal data.
pub(crate) trait Personal: Folded + Shown {
    /// `None` if it is not redacted.
    fn redacted_at_ms(state: &Self::State) -> Option<u64>;
    /// The reason why the entity still needs its data. With `unshipped`, goods that are still to ship are none.
    fn obstacle(state: &Self::State, unshipped: bool) -> Option<&'static str>;
    /// Drops the personal data of an event.
    fn redact_event(event: &mut Self::Event);
    fn redact_command(timeline: Timeline) -> Self::Command;
}

/// The options of [`redact`].
#[derive(Clone, Copy)]
pub(crate) struct Redaction {
    pub is_dry_run: bool,
    /// True if it does not wait for goods that are still to ship.
    pub unshipped: bool,
}

struct Orders;

struct Payments;

/// The shop's entity types that erasures reach.
pub fn kinds() -> Vec<Arc<dyn Kind>> {
    vec![Arc::new(Orders), Arc::new(Payments)]
}

impl From<Mode<'_>> for Redaction {
    fn from(mode: Mode<'_>) -> Self {
        Self { is_dry_run: matches!(mode, Mode::DryRun { .. }), unshipped: mode.takes_unshipped() }
    }
}

impl Kind for Orders {
    fn entity_type(&self) -> &'static str {
        Order::TYPE
    }

    fn erase<'a>(
        &'a self,
        cluster: &'a Cluster,
        id: &'a str,
        mode: Mode<'a>,
    ) -> BoxFuture<'a, Result<Outcome, Problem>> {
        Box::pin(redact::<Order>(cluster, id, mode.into()))
    }

    fn of_customer<'a>(
        &'a self,
        cluster: &'a Cluster,
        customer_id: &'a str,
        after: Option<Place>,
    ) -> BoxFuture<'a, Result<Page<Place>, Problem>> {
        Box::pin(orders_of(cluster, customer_id, after))
    }

    fn of_email<'a>(
        &'a self,
        cluster: &'a Cluster,
        email: &'a str,
        after: Option<Place>,
    ) -> BoxFuture<'a, Result<Page<(Place, String)>, Problem>> {
        Box::pin(orders_with_email(cluster, email, after))
    }

    fn parts(&self, id: &str) -> Vec<EntityKey> {
        Vec::from_iter(EntityKey::new(Payment::TYPE, payment_id(id)))
    }

    fn discards(&self, letter: &DeadEffect) -> bool {
        is_personal(letter)
    }
}

impl Kind for Payments {
    fn entity_type(&self) -> &'static str {
        Payment::TYPE
    }

    fn erase<'a>(
        &'a self,
        cluster: &'a Cluster,
        id: &'a str,
        mode: Mode<'a>,
    ) -> BoxFuture<'a, Result<Outcome, Problem>> {
        Box::pin(redact::<Payment>(cluster, id, mode.into()))
    }

    fn discards(&self, letter: &DeadEffect) -> bool {
        is_personal(letter)
    }
}

/// True for a dead letter of a settled order or payment that can have a payment method. CONSERVATION needs the others,
/// such as a commit that a stock has not taken.
pub(crate) fn is_personal(letter: &DeadEffect) -> bool {
    match letter {
        DeadEffect::Task { .. } => true,
        DeadEffect::Tell { to, .. } => &*to.entity_type == Payment::TYPE,
    }
}

/// Keeps the code that a gateway gave as its reason. Any other text may quote the request.
pub(crate) fn redact_reason(reason: &mut String) {
    if !reason.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_') {
        REDACTED.clone_into(reason);
    }
}

/// Redacts one entity, unless it still needs its data.
pub(crate) async fn redact<E: Personal>(cluster: &Cluster, id: &str, options: Redaction) -> Result<Outcome, Problem> {
    let entity = cluster.entity::<E>(id);
    for _ in 0..ATTEMPTS_MAX {
        let found = entity.state(Consistency::Linearizable).await?;
        match (found.version, E::redacted_at_ms(&found.state), E::obstacle(&found.state, options.unshipped)) {
            (0, ..) => return Ok(Outcome::Absent),
            (_, Some(_), _) => return Ok(Outcome::Redacted),
            (_, None, Some(obstacle)) => return Ok(Outcome::Waiting(obstacle.to_owned())),
            (_, None, None) if options.is_dry_run => return Ok(Outcome::Redacted),
            (_, None, None) => {}
        }
        let unchanged = AskOptions { if_version: Some(found.version), ..AskOptions::default() };
        let command = E::redact_command(timeline(&entity).await?);
        match entity.ask_with(command, unchanged).await {
            Ok(_) => return Ok(Outcome::Redacted),
            Err(AskError::VersionMismatch { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(Problem::new(Code::Overloaded, format!("the {} {id} keeps changing", E::TYPE)))
}

/// The reply under an idempotency key has the state of its time. If the entity is redacted since, the replay shows its
/// present state instead.
pub(crate) async fn redact_replay<E: Personal>(
    cluster: &Cluster,
    id: &str,
    response: Response,
) -> Result<Response, Problem> {
    if !response.headers().contains_key("idempotent-replayed") {
        return Ok(response);
    }
    Ok(match Box::pin(redacted_view::<E>(cluster, id)).await? {
        Some((view, version)) => reply::written(response.status(), &view, version, true),
        None => response,
    })
}

/// The view of an entity and its version, if it is redacted. It replaces the stored answer to a repeated request.
///
/// # Errors
/// The entity cannot be read now, or retention has deleted it. The stored answer may then have erased data.
pub(crate) async fn redacted_view<E: Personal>(
    cluster: &Cluster,
    id: &str,
) -> Result<Option<(<E as Shown>::View, u64)>, Problem> {
    // The error of a read says that nothing has happened, but the request has taken effect.
    let found = cluster.entity::<E>(id).state(Consistency::Linearizable).await.map_err(|error| {
        let detail = format!("the request has taken effect, but its result cannot be read now: {error}");
        Problem::new(Code::OutcomeUnknown, detail).retry_after(1)
    })?;
    if found.version == 0 {
        let detail = format!("the request has taken effect, but the {} `{id}` was deleted since", E::NAMED);
        return Err(Problem { is_decision: true, replayed: true, ..Problem::new(Code::NotFound, detail) });
    }
    if E::redacted_at_ms(&found.state).is_none() {
        return Ok(None);
    }
    let view = <E as Shown>::view(id, &found.state, found.version).ok_or_else(|| no_answer::<E>(id))?;
    Ok(Some((view, found.version)))
}

async fn orders_of(cluster: &Cluster, customer_id: &str, after: Option<Place>) -> Result<Page<Place>, Problem> {
    let page = cluster.list::<Order>(&Listing::of(lists::CUSTOMER, customer_id).after(after).limit(PAGE)).await?;
    Ok(Page { data: page.data.into_iter().map(|order| order.place).collect(), has_more: page.has_more })
}

async fn orders_with_email(
    cluster: &Cluster,
    email: &str,
    after: Option<Place>,
) -> Result<Page<(Place, String)>, Problem> {
    let page = cluster.list::<Order>(&Listing::of(lists::EMAIL, email).after(after).limit(PAGE)).await?;
    let data = page
        .data
        .into_iter()
        .map(|order| (order.place, order.state.details.map(|details| details.customer_id.clone()).unwrap_or_default()));
    Ok(Page { data: data.collect(), has_more: page.has_more })
}

async fn timeline<E: Personal>(entity: &EntityRef<E>) -> Result<Timeline, Unavailable> {
    let (mut timeline, mut after) = (Timeline::default(), 0);
    loop {
        let mut page = entity.history(after, PAGE, Consistency::Linearizable).await?;
        page.iter_mut().for_each(|recorded| E::redact_event(&mut recorded.event));
        let has_room = timeline.extend::<E>(&page)?;
        match page.last() {
            Some(last) if has_room && page.len() == PAGE => after = last.sequence,
            _ => return Ok(timeline),
        }
    }
}
