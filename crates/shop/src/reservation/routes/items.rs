//! `PATCH /v1/reservations/{id}`: changes the items of a held reservation.

use super::{follow, not_allowed, not_yet, out_of_stock, rejected, view};
use crate::{
    Reservation, ReservationView,
    openapi::{ProblemResponse, WriteHeaders},
    reservation::{ChangeReservation, Command, Fact, Refused, Rejection, Reply, State, Status},
};
use axum::{
    extract::Path,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use quorate_entity::{Condition, Entity};
use quorate_http::{
    Api, Routes,
    change::{Change, Form},
    extract::entity_id,
    problem::{Code, Problem},
    reply,
    resource::no_answer,
    routes,
};
use quorate_runtime::{
    __private::Feature,
    cluster::{Answer, AskError, AskOptions, Consistency, EntityRef, Recorded},
};
use tokio::time::Instant;

/// Events read at a time while searching for the end of a change.
const EVENTS_PER_READ: usize = 16;

pub fn routes() -> Routes {
    routes![change_items]
}

/// Change the items of a held reservation. It does not let go of the units that it keeps, and its expiry stays.
///
/// Responds with 200 once the new items are held. With 409 `out-of-stock`, the reservation holds its old items.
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
    let api = &change.api;
    api.cluster.require(Feature::ReservationChanges)?;
    let entity = api.cluster.entity::<Reservation>(id.as_str());
    let Answer { reply, version, replayed, receipt } = ask_in_turn(&entity, &change).await?;
    let Reply::Reservation(state) = reply else { return Err(no_answer::<Reservation>(&id)) };
    let Ended { state, version, refusal } =
        until_ended(api, &entity, *state, version).await.ok_or_else(|| not_yet(&id))?;
    if let Some(refusal) = refusal {
        let mut response = refusal.into_response();
        if replayed {
            reply::mark_replayed(&mut response);
        }
        return Ok(response);
    }
    let written = reply::written(StatusCode::OK, &view(&id, &state, version)?, version, replayed);
    Ok(reply::with_receipt(written, receipt))
}

/// Sends the command at a version without another change in progress. The idempotency key would keep a rejection for
/// good, but it does not keep a version mismatch.
async fn ask_in_turn(entity: &EntityRef<Reservation>, change: &Change<Command>) -> Result<Answer<Reply>, Problem> {
    let condition = change.conditions.condition();
    let deadline = Instant::now() + change.api.options.write_timeout;
    loop {
        let mut found = entity.state(Consistency::Linearizable).await?;
        if found.state.is_changing() {
            let ended = follow(&change.api, entity, found.version, |state| !state.is_changing()).await;
            found = ended.ok_or_else(|| not_yet(entity.id()))?;
        }
        // If the client's condition fails, a repeated key still gets its first answer.
        let is_allowed = condition.holds(found.version);
        let if_version = Some(if is_allowed { found.version } else { Condition::NEVER });
        match entity.ask_with(change.value.clone(), AskOptions { if_version, ..change.ask_options() }).await {
            Err(AskError::VersionMismatch { .. }) if is_allowed && Instant::now() < deadline => {}
            Err(AskError::VersionMismatch { .. }) if is_allowed => return Err(busy()),
            answer => {
                let explain = |reason: Rejection| match reason {
                    Rejection::IllegalTransition { from, .. } => not_held(from),
                    reason => rejected(entity.id(), &reason),
                };
                return answer.map_err(|error| Problem::of_ask(error, explain));
            }
        }
    }
}

/// A reservation at the end of a change.
struct Ended {
    state: State,
    version: u64,
    /// `None` if it has the new items.
    refusal: Option<Problem>,
}

/// Reads the history after the request, so every retry gets the same result. `None` if the result is not known in time.
async fn until_ended(api: &Api, entity: &EntityRef<Reservation>, state: State, version: u64) -> Option<Ended> {
    let mut ended = Ended { state, version, refusal: None };
    while ended.state.is_changing() {
        follow(api, entity, ended.version, |_| true).await?;
        let events = entity.history(ended.version, EVENTS_PER_READ, Consistency::Linearizable).await.ok()?;
        if events.is_empty() {
            return None;
        }
        for Recorded { sequence, event, .. } in events {
            Reservation::evolve(&mut ended.state, &event);
            ended.version = sequence;
            match event.fact {
                Fact::ChangeRefused { sku, refusal } => ended.refusal = Some(out_of_stock(&Refused { sku, refusal })),
                Fact::ChangeAbandoned => ended.refusal = Some(not_held(ended.state.status_at(event.at_ms))),
                Fact::ChangeEnded => break,
                _ => {}
            }
        }
    }
    Some(ended)
}

fn not_held(status: Status) -> Problem {
    not_allowed("be changed", status)
}

fn busy() -> Problem {
    Problem::new(Code::Overloaded, "other changes of this reservation are in progress; nothing happened").retry_after(1)
}
