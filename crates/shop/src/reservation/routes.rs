//! `/v1/reservations`.

use super::write::{self, Write, Written};
use crate::{
    FieldError, Reservation, ReservationView,
    openapi::{ConsistencyParam, ProblemResponse, WriteHeaders},
    problem::invalid,
    reservation::{ChangeReservation, Command, ExtendReservation, MakeReservation},
};
use axum::{extract::Path, http::StatusCode, response::Response};
use quorate_http::{
    Routes,
    change::{Change, Form, OptionalChange},
    extract::{Nothing, entity_id},
    problem::Problem,
    reply,
    resource::{Get, add_location},
    routes,
};

pub fn routes() -> Routes {
    routes![make, read, commit, release, extend, change_items]
}

/// Reserve units of several SKUs for a limited time: all of them, or none.
///
/// Responds with 201 once every unit is held, or with 409 `out-of-stock` if one is not available.
///
/// Every response about a reservation waits until the stock levels match its status. After `http.write_timeout`, it is
/// 504 `outcome-unknown` with the `reservation_id`: ask again with the same idempotency key, or with a `GET`. Without
/// an `Idempotency-Key`, each request makes another reservation.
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
    let written = write::hold(write_of(change)).await?;
    let mut response = respond(StatusCode::CREATED, &written);
    add_location(&mut response, write::ROUTE, &written.view.id);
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
///
/// It takes every unit, or none. You may repeat it. If the reservation has expired or was released, the response is 409
/// `illegal-transition` with that `state`.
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
///
/// You may repeat it. The response is 409 if the reservation has ended in another way.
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

/// Change the items of a held reservation. It does not let go of the units that it keeps, and its expiry stays.
///
/// Responds with 200 once the new items are held. With 409 `out-of-stock`, the reservation holds its old items.
///
/// The problem's `available` includes the reservation's own units. If the reservation ends before the change is
/// decided, that happens to the old items, and the change gets 409 `illegal-transition`.
#[utoipa::path(
    patch, operation_id = "change_reservation", path = "/v1/reservations/{id}", tag = "reservations",
    params(("id" = String, Path), WriteHeaders),
    request_body = ChangeReservation,
    responses(
        (status = 200, description = "The reservation, with the new items", body = ReservationView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn change_items(Path(id): Path<String>, reservation: Form<ChangeReservation>) -> Result<Response, Problem> {
    let id = entity_id("reservation", id)?;
    let change = reservation.check(ChangeReservation::validate)?;
    Ok(respond(StatusCode::OK, &write::change_items(&id, write_of(change)).await?))
}

/// Changes a reservation that exists.
async fn change<T>(
    id: String,
    change: Change<T>,
    command: fn(T) -> Result<Command, Vec<FieldError>>,
) -> Result<Response, Problem> {
    let id = entity_id("reservation", id)?;
    let change = change.try_map(command).map_err(invalid)?;
    Ok(respond(StatusCode::OK, &write::change(&id, write_of(change)).await?))
}

fn write_of(change: Change<Command>) -> Write {
    Write {
        options: change.ask_options(),
        condition: change.conditions.condition(),
        timeout: change.api.options.write_timeout,
        cluster: change.api.cluster,
        command: change.value,
    }
}

fn respond(status: StatusCode, written: &Written) -> Response {
    let Written { view, replayed, receipt } = written;
    reply::with_receipt(reply::written(status, view, view.version, *replayed), *receipt)
}
