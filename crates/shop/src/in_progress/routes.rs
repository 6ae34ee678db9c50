//! `GET /admin/v1/sagas`: orders, standalone payments and standalone reservations that are in progress.
//!
//! ```text
//! orders by status, one after the other ─┐
//! orders with a return in progress ──────┤
//! payments, reservations in progress ────┴─▶ merged, newest first ─▶ page
//! ```
//!
//! Nothing is scanned: each of these is a list that the shards maintain. An order can move from list to
//! list while they are read. So they are read in the order in which orders pass through them, and
//! `needs_attention`, from which orders can go back, is read both first and last. An order that is in
//! progress the whole time is therefore on the page, and only once.

use crate::{
    Order, Payment, Reservation, SagaView,
    in_progress::{STATUSES, UNDER_WAY, UNDER_WAY_AS},
    openapi::{ConsistencyParam, PageParams, ProblemResponse, SagaFilters},
    order::{self, Status, lists},
    payment, reservation,
};
use axum::{Json, extract::State, http::Uri};
use quorate_entity::{Entity, EntityKey};
use quorate_http::{
    Api, Routes,
    extract::Params,
    lists::{Asked, Part, no_place, place_by},
    problem::Problem,
    reply::List,
    routes,
};
use quorate_runtime::cluster::{Listing, Place};

/// The statuses in which an order is in progress, in the order in which it reaches them.
const OPEN: [Status; 7] = [
    Status::NeedsAttention,
    Status::Pending,
    Status::Backordered,
    Status::Reserved,
    Status::Authorized,
    Status::Compensating,
    Status::NeedsAttention,
];

pub fn routes() -> Routes {
    routes![sagas]
}

/// List the orders, payments and reservations that are in progress, newest first.
///
/// These are orders that have not ended, returns whose items or refund are still outstanding, and
/// standalone payments and reservations that wait for the gateway or for stock. An entry with
/// `needs_attention` makes no progress without an operator. The list needs every shard: if one of them
/// cannot answer, the request fails. `starting_after` accepts any order, payment or reservation, even one
/// that is no longer in progress.
#[utoipa::path(
    get, operation_id = "list_sagas", path = "/admin/v1/sagas", tag = "administration",
    params(SagaFilters, PageParams, ConsistencyParam),
    responses(
        (status = 200, description = "A page of the work in progress", body = List<SagaView>),
        (status = 429, response = ProblemResponse),
    )
)]
pub async fn sagas(State(api): State<Api>, uri: Uri) -> Result<Json<List<SagaView>>, Problem> {
    let mut params = Params::of(&uri)?;
    let asked = Asked::of(&mut params)?;
    let status = params.choice("status", &STATUSES.map(|status| (status, status)))?;
    params.finish()?;
    let after = match asked.starting_after {
        Some(ref id) => Some(place_of(&api, id, &asked).await?),
        None => None,
    };
    let of_the_rest = match status {
        Some(status) => Listing::of(UNDER_WAY_AS, status),
        None => Listing::of(UNDER_WAY, ""),
    };
    let ask = Ask { api: &api, asked: &asked, after };
    let (orders, payments, reservations) = tokio::join!(
        ask.orders(status, &of_the_rest),
        ask.list::<Payment>(&of_the_rest, SagaView::of_payment),
        ask.list::<Reservation>(&of_the_rest, SagaView::of_reservation),
    );
    let mut parts = orders?;
    parts.extend([payments?, reservations?]);
    Ok(Part::merge(parts, asked.limit).into())
}

/// The position of an entry in these lists. It never changes, even after the entry has left them.
async fn place_of(api: &Api, id: &str, asked: &Asked) -> Result<Place, Problem> {
    let nothing = || no_place(id, "order, payment or reservation");
    if EntityKey::new("", id).is_err() {
        return Err(nothing());
    }
    let order = |state: &order::OrderState| state.details.as_ref().map(|details| details.created_at_ms);
    let payment = |state: &payment::State| state.exists().then_some(state.created_at_ms);
    let reservation = |state: &reservation::State| state.exists().then_some(state.created_at_ms);
    let found = match id.split_once('_') {
        Some(("ord", _)) => place_by::<Order>(api, id, asked.consistency, order).await?,
        Some(("pay", _)) => place_by::<Payment>(api, id, asked.consistency, payment).await?,
        Some(("res", _)) => place_by::<Reservation>(api, id, asked.consistency, reservation).await?,
        _ => None,
    };
    found.ok_or_else(nothing)
}

/// The parameters for reading all the lists.
struct Ask<'a> {
    api: &'a Api,
    asked: &'a Asked,
    after: Option<Place>,
}

impl Ask<'_> {
    async fn orders(&self, status: Option<&str>, taking_back: &Listing) -> Result<Vec<Part<SagaView>>, Problem> {
        let (before, last) = OPEN.split_at(OPEN.len() - 1);
        let mut parts = self.orders_in(before, status).await?;
        parts.push(self.list::<Order>(taking_back, SagaView::of_order).await?);
        // With a single status, no order can be missed by moving between lists.
        if status.is_none() {
            parts.extend(self.orders_in(last, status).await?);
        }
        Ok(parts)
    }

    async fn orders_in(&self, open: &[Status], only: Option<&str>) -> Result<Vec<Part<SagaView>>, Problem> {
        let mut parts = Vec::new();
        for status in open.iter().filter(|status| only.is_none_or(|only| only == status.name())) {
            let listing = Listing::of(lists::STATUS, status.name());
            parts.push(self.list::<Order>(&listing, SagaView::of_order).await?);
        }
        Ok(parts)
    }

    async fn list<E: Entity>(
        &self,
        listing: &Listing,
        view: fn(&str, &E::State, u64) -> Option<SagaView>,
    ) -> Result<Part<SagaView>, Problem> {
        let listing = listing.clone().after(self.after.clone()).limit(self.asked.limit);
        Part::read::<E>(self.api, &listing, self.asked.consistency, view).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::openapi;

    #[test]
    fn the_statuses_of_what_is_under_way_are_described() {
        let document: serde_json::Value = serde_json::from_str(openapi::whole()).expect("JSON");
        let saga = &document["components"]["schemas"]["Saga"]["properties"];
        assert_eq!(saga["status"]["enum"], serde_json::json!(STATUSES));
    }
}
