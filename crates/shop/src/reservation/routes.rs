//! `/v1/reservations`.
//!
//! Each response waits for the stocks, so that a client finds them as the response says.

mod items;

use crate::{
    FieldError, Reservation, ReservationView,
    openapi::{ConsistencyParam, ProblemResponse, WriteHeaders},
    order::Refusal,
    problem::invalid,
    reservation::{self, Command, ExtendReservation, MakeReservation, Refused, Rejection, Reply, Status},
    stock::{self, Owner},
    stored::reserving::without_asks,
};
use axum::{
    extract::Path,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use quorate_entity::Entity;
use quorate_http::{
    Api, Routes,
    change::{Change, Form, OptionalChange},
    extract::{Nothing, entity_id},
    identity,
    problem::{Code, Problem},
    reply,
    resource::{Get, OWNER_PAUSE, add_location, no_answer},
    routes,
};
use quorate_runtime::cluster::{Answer, Consistency, EntityRef, Snapshot};
use serde_json::json;
use tokio::time::Instant;

const ROUTE: &str = "/v1/reservations";
/// Events read to find the one that held or rejected a reservation. It is always one of the first.
const FIRST_EVENTS: usize = 8;

pub fn routes() -> Routes {
    routes![make, read, commit, release, extend].and(items::routes())
}

/// Reserve units of several SKUs for a limited time: all of them, or none.
///
/// Responds with 201 once every unit is held, or with 409 `out-of-stock` if one is not available.
#[utoipa::path(
    post, operation_id = "make_reservation", path = "/v1/reservations", tag = "reservations",
    params(WriteHeaders),
    request_body = MakeReservation,
    responses(
        (status = 201, description = "The reservation, held", body = ReservationView, headers(
            ("location" = String, description = "Path of the reservation"),
            ("etag" = String, description = "Its version"),
            ("idempotent-replayed" = Option<String>, description = "`true` when this is the first answer again"),
        )),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn make(reservation: Form<MakeReservation>) -> Result<Response, Problem> {
    let change = reservation.check(MakeReservation::validate)?;
    // The key determines the reservation's id, so a retry reaches the same reservation through any node.
    let id = match &change.conditions.key {
        Some(key) => identity::derived_id("res_", ROUTE, key),
        None => identity::random_id("res_"),
    };
    let api = change.api.clone();
    let answer = write(&id, change.map(|command| without_asks::hold_command(&api.cluster, command))).await?;
    let entity = api.cluster.entity::<Reservation>(id.as_str());
    let mut response = match first_outcome(&api, &entity, answer.version).await? {
        Snapshot { state: reservation::State { refused: Some(refused), .. }, version, .. } => {
            // The SKUs after the refused one get their units back by tells.
            entity.until_told(version, stock::Stock::TYPE, stock::TOLD_WAIT).await;
            let mut response = out_of_stock(&refused).into_response();
            if answer.replayed {
                reply::mark_replayed(&mut response);
            }
            return Ok(response);
        }
        held => {
            let view = view(&id, &held.state, held.version)?;
            let written = reply::written(StatusCode::CREATED, &view, held.version, answer.replayed);
            reply::with_receipt(written, answer.receipt)
        }
    };
    add_location(&mut response, ROUTE, &id);
    Ok(response)
}

/// Read a reservation.
#[utoipa::path(
    get, operation_id = "read_reservation", path = "/v1/reservations/{id}", tag = "reservations",
    params(("id" = String, Path), ConsistencyParam),
    responses(
        (status = 200, description = "The reservation", body = ReservationView),
        (status = 304, description = "The client has this version"),
    )
)]
pub async fn read(Path(id): Path<String>, mut get: Get) -> Result<Response, Problem> {
    let id = entity_id("reservation", id)?;
    let found = get.api.cluster.entity::<Reservation>(id.as_str()).state(get.consistency).await?;
    let view = ReservationView::at(&id, &found.state, found.version, get.api.cluster.now_ms());
    let view = view.ok_or_else(|| Problem::not_found("reservation", &id))?;
    if view.status != found.state.status {
        get.ignore_cached();
    }
    Ok(get.respond(&view, found.version, found.applied_index))
}

/// Commit a reservation: the held units leave the stock.
#[utoipa::path(
    post, operation_id = "commit_reservation", path = "/v1/reservations/{id}/commit", tag = "reservations",
    params(("id" = String, Path), WriteHeaders),
    request_body(content = Option<Nothing>, example = json!({})),
    responses(
        (status = 200, description = "The reservation, committed", body = ReservationView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn commit(
    Path(id): Path<String>,
    OptionalChange(reservation): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    change(id, reservation, |_| Ok(Command::Commit)).await
}

/// Release a reservation: the held units become available again.
#[utoipa::path(
    post, operation_id = "release_reservation", path = "/v1/reservations/{id}/release", tag = "reservations",
    params(("id" = String, Path), WriteHeaders),
    request_body(content = Option<Nothing>, example = json!({})),
    responses(
        (status = 200, description = "The reservation, released", body = ReservationView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn release(
    Path(id): Path<String>,
    OptionalChange(reservation): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    change(id, reservation, |_| Ok(Command::Release)).await
}

/// Extend a reservation: its units are held for `ttl` from now. This never shortens the time.
#[utoipa::path(
    post, operation_id = "extend_reservation", path = "/v1/reservations/{id}/extend", tag = "reservations",
    params(("id" = String, Path), WriteHeaders),
    request_body = ExtendReservation,
    responses(
        (status = 200, description = "The reservation, held for longer", body = ReservationView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn extend(Path(id): Path<String>, reservation: Change<ExtendReservation>) -> Result<Response, Problem> {
    change(id, reservation, ExtendReservation::validate).await
}

/// Changes a reservation that exists.
async fn change<T>(
    id: String,
    change: Change<T>,
    command: fn(T) -> Result<Command, Vec<FieldError>>,
) -> Result<Response, Problem> {
    let id = entity_id("reservation", id)?;
    let api = change.api.clone();
    let change = change.try_map(command).map_err(invalid)?;
    let Answer { reply, version, replayed, receipt } = write(&id, change).await?;
    let Reply::Reservation(state) = reply else { return Err(no_answer::<Reservation>(&id)) };
    let entity = api.cluster.entity::<Reservation>(id.as_str());
    // A step in progress always finishes, and its result stays the same. So every retry gets the same response.
    // An extension does not wait for a change of the items.
    let (state, version) = match state.is_settled() || state.status == Status::Held {
        true => (*state, version),
        false => {
            let ended = follow(&api, &entity, version, reservation::State::is_settled).await;
            let ended = ended.ok_or_else(|| not_yet(&id))?;
            (ended.state, ended.version)
        }
    };
    if state.stock == reservation::StockTrack::Committed {
        let skus = state.items.iter().map(|leg| leg.sku.as_str());
        let deadline = Instant::now() + api.options.write_timeout;
        stock::until_committed::<Reservation>(&api.cluster, &id, version, &Owner::reservation(&id), skus, deadline)
            .await;
    }
    let written = reply::written(StatusCode::OK, &view(&id, &state, version)?, version, replayed);
    Ok(reply::with_receipt(written, receipt))
}

async fn write(id: &str, change: Change<Command>) -> Result<Answer<Reply>, Problem> {
    let (options, condition) = (change.ask_options(), change.conditions.condition());
    let asked = change.api.cluster.entity::<Reservation>(id).ask_if(change.value, options, &condition).await;
    asked.map_err(|error| Problem::of_ask(error, |reason| rejected(id, &reason)))
}

/// The reservation as it was when it was first held or rejected. Every retry gets the same result, even
/// if the reservation has changed since.
async fn first_outcome(
    api: &Api,
    entity: &EntityRef<Reservation>,
    version: u64,
) -> Result<Snapshot<reservation::State>, Problem> {
    let decided = |state: &reservation::State| state.status != Status::Pending;
    let found = follow(api, entity, version, decided).await.ok_or_else(|| not_yet(entity.id()))?;
    if found.version == version + 1 {
        return Ok(found);
    }
    // It has changed since: rebuild the earlier state from its history.
    let mut state = reservation::State::default();
    let events = entity.history(0, FIRST_EVENTS, Consistency::Linearizable).await;
    for recorded in events.map_err(|_| not_yet(entity.id()))? {
        Reservation::evolve(&mut state, &recorded.event);
        if decided(&state) {
            return Ok(Snapshot { state, version: recorded.sequence, ..found });
        }
    }
    Err(no_answer::<Reservation>(entity.id()))
}

/// Follows a reservation from a version at which it is not `done` until it is, at most for the write timeout.
async fn follow(
    api: &Api,
    entity: &EntityRef<Reservation>,
    mut version: u64,
    done: impl Fn(&reservation::State) -> bool,
) -> Option<Snapshot<reservation::State>> {
    let deadline = Instant::now() + api.options.write_timeout;
    let left = || api.cluster.extend_for_switch(deadline).saturating_duration_since(Instant::now());
    while !left().is_zero() {
        match entity.changed(version, left()).await {
            Ok(found) if done(&found.state) => return Some(found),
            Ok(found) => version = found.version,
            Err(error) => {
                tracing::debug!(reservation = entity.id(), %error, "cannot follow the reservation just now");
                tokio::time::sleep(OWNER_PAUSE).await;
            }
        }
    }
    None
}

/// A 504 problem: the write timeout has passed.
fn not_yet(id: &str) -> Problem {
    let detail = "the stocks have not all answered yet; retry with the same Idempotency-Key";
    Problem::new(Code::OutcomeUnknown, detail).with("reservation_id", json!(id)).retry_after(1)
}

fn view(id: &str, state: &reservation::State, version: u64) -> Result<ReservationView, Problem> {
    ReservationView::of(id, state, version).ok_or_else(|| no_answer::<Reservation>(id))
}

fn out_of_stock(Refused { sku, refusal }: &Refused) -> Problem {
    let reason = refusal.reason(sku);
    let code = match refusal {
        Refusal::InsufficientStock { .. } | Refusal::UnknownSku => Code::OutOfStock,
        _ => Code::Conflict,
    };
    let problem = Problem::new(code, reason.detail).with("sku", json!(sku)).with("reason", json!(reason.code));
    match refusal {
        Refusal::InsufficientStock { available } => problem.with("available", json!(available)),
        _ => problem,
    }
}

fn rejected(id: &str, reason: &Rejection) -> Problem {
    match reason {
        Rejection::NotFound => Problem::not_found("reservation", id),
        // Only after the stored reply for the key has expired. Until then, a retry gets that reply.
        Rejection::AlreadyExists => {
            let detail = "a reservation was made with this Idempotency-Key before, too long ago to answer it again";
            Problem::new(Code::Conflict, detail).with("reservation_id", json!(id))
        }
        Rejection::IllegalTransition { from, to: Status::Held } => not_allowed("be extended", *from),
        Rejection::IllegalTransition { from, to } => not_allowed(&format!("become {to}"), *from),
        Rejection::Invalid { detail } => Problem::new(Code::ValidationFailed, detail.as_str()),
        Rejection::ChangeInProgress => Problem::new(Code::Conflict, reason.to_string()),
    }
}

fn not_allowed(action: &str, from: Status) -> Problem {
    let allowed: Vec<_> = from.allowed().iter().map(|status| status.name()).collect();
    Problem::illegal_transition(action, from.name(), &allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_the_sku_and_what_there_is() {
        let refused = |refusal| out_of_stock(&Refused { sku: "mug".into(), refusal }).render("t");
        let body = refused(Refusal::InsufficientStock { available: 3 });
        assert_eq!((&body["status"], &body["code"]), (&json!(409), &json!("out-of-stock")));
        assert_eq!((&body["sku"], &body["available"]), (&json!("mug"), &json!(3)));
        assert_eq!(refused(Refusal::UnknownSku)["reason"], "unknown-sku");
        assert_eq!(refused(Refusal::TooManyReservations)["code"], "conflict");
    }

    #[test]
    fn a_refused_transition_names_the_state() {
        let late = Rejection::IllegalTransition { from: Status::Expired, to: Status::Committed };
        let body = rejected("res_1", &late).render("t");
        assert_eq!((&body["code"], &body["state"]), (&json!("illegal-transition"), &json!("expired")));
        let late = Rejection::IllegalTransition { from: Status::Released, to: Status::Held };
        let body = rejected("res_1", &late).render("t");
        assert!(body["detail"].as_str().is_some_and(|detail| detail.contains("be extended")), "{body}");
    }
}
