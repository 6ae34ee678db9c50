//! Sends commands to reservations, for the routes and for programs.
//!
//! Each call waits for the stocks, so that its caller finds them as the result says.

mod items;

pub(crate) use items::change_items;

use crate::{
    Reservation, ReservationView,
    order::Refusal,
    reservation::{self, Command, Refused, Rejection, Reply, Status},
    stock::{self, Owner},
    stored::reserving::without_asks,
};
use quorate_entity::{Condition, Entity};
use quorate_http::{
    identity,
    problem::{Code, Problem},
    resource::{OWNER_PAUSE, no_answer},
};
use quorate_runtime::cluster::{Answer, AskOptions, Cluster, Consistency, EntityRef, Receipt, Snapshot};
use serde_json::json;
use std::time::Duration;
use tokio::time::Instant;

pub(crate) const ROUTE: &str = "/v1/reservations";
/// Events read to find the one that held or rejected a reservation. It is always one of the first.
const FIRST_EVENTS: usize = 8;

/// A command for a reservation, with the conditions of its request.
pub(crate) struct Write {
    pub cluster: Cluster,
    pub command: Command,
    pub options: AskOptions,
    pub condition: Condition,
    /// The limit of each wait for the stocks.
    pub timeout: Duration,
}

/// A reservation after a write.
pub(crate) struct Written {
    pub view: ReservationView,
    /// True if this is the first answer to the idempotency key again.
    pub replayed: bool,
    pub receipt: Option<Receipt>,
}

/// Makes a reservation, and waits until it is held or rejected.
pub(crate) async fn hold(mut write: Write) -> Result<Written, Problem> {
    // The key determines the reservation's id, so a retry reaches the same reservation through any node.
    let id = match &write.options.idempotency {
        Some(idempotency) => identity::derived_id("res_", ROUTE, &idempotency.key),
        None => identity::random_id("res_"),
    };
    write.command = without_asks::hold_command(&write.cluster, write.command);
    let entity = write.cluster.entity::<Reservation>(id.as_str());
    let Answer { version, replayed, receipt, .. } = ask(&entity, &write).await?;
    let Snapshot { state, version, .. } = first_outcome(&write, &entity, version).await?;
    if let Some(refused) = &state.refused {
        // The SKUs after the refused one get their units back by tells.
        entity.until_told(version, stock::Stock::TYPE, stock::TOLD_WAIT).await;
        return Err(Problem { replayed, ..out_of_stock(refused) });
    }
    Ok(Written { view: view(&id, &state, version)?, replayed, receipt })
}

/// Commits, releases or extends a reservation.
pub(crate) async fn change(id: &str, write: Write) -> Result<Written, Problem> {
    let entity = write.cluster.entity::<Reservation>(id);
    let Answer { reply, version, replayed, receipt } = ask(&entity, &write).await?;
    let Reply::Reservation(state) = reply else { return Err(no_answer::<Reservation>(id)) };
    // A step in progress always finishes, and its result stays the same. So every retry gets the same response.
    // An extension does not wait for a change of the items.
    let (state, version) = if state.is_settled() || state.status == Status::Held {
        (*state, version)
    } else {
        let ended = follow(&write, &entity, version, reservation::State::is_settled).await;
        let ended = ended.ok_or_else(|| not_yet(id))?;
        (ended.state, ended.version)
    };
    if state.stock == reservation::StockTrack::Committed {
        let skus = state.items.iter().map(|leg| leg.sku.as_str());
        let deadline = Instant::now() + write.timeout;
        stock::until_committed::<Reservation>(&write.cluster, id, version, &Owner::reservation(id), skus, deadline)
            .await;
    }
    Ok(Written { view: view(id, &state, version)?, replayed, receipt })
}

async fn ask(entity: &EntityRef<Reservation>, write: &Write) -> Result<Answer<Reply>, Problem> {
    let asked = entity.ask_if(write.command.clone(), write.options.clone(), &write.condition).await;
    asked.map_err(|error| Problem::of_ask(error, |reason| rejected(entity.id(), &reason)))
}

/// The reservation as it was when it was first held or rejected. Every retry gets the same result, even
/// if the reservation has changed since.
async fn first_outcome(
    write: &Write,
    entity: &EntityRef<Reservation>,
    version: u64,
) -> Result<Snapshot<reservation::State>, Problem> {
    let decided = |state: &reservation::State| state.status != Status::Pending;
    let found = follow(write, entity, version, decided).await.ok_or_else(|| not_yet(entity.id()))?;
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
    write: &Write,
    entity: &EntityRef<Reservation>,
    mut version: u64,
    done: impl Fn(&reservation::State) -> bool,
) -> Option<Snapshot<reservation::State>> {
    let deadline = Instant::now() + write.timeout;
    let left = || write.cluster.extend_for_switch(deadline).saturating_duration_since(Instant::now());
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
