//! Changes the items of a held reservation.

use super::{Write, Written, follow, not_allowed, not_yet, out_of_stock, rejected, view};
use crate::{
    Reservation,
    reservation::{Fact, Refused, Rejection, Reply, State, Status},
};
use quorate_entity::{Condition, Entity};
use quorate_http::{
    problem::{Code, Problem},
    resource::no_answer,
};
use quorate_runtime::{
    __private::Feature,
    cluster::{Answer, AskError, AskOptions, Consistency, EntityRef, Recorded},
};
use tokio::time::Instant;

/// Events read at a time while searching for the end of a change.
const EVENTS_PER_READ: usize = 16;

/// Waits until the reservation holds the new items. After an error, it holds its old ones.
pub(crate) async fn change_items(id: &str, write: Write) -> Result<Written, Problem> {
    write.cluster.require(Feature::ReservationChanges)?;
    let entity = write.cluster.entity::<Reservation>(id);
    let Answer { reply, version, replayed, receipt } = ask_in_turn(&entity, &write).await?;
    let Reply::Reservation(state) = reply else { return Err(no_answer::<Reservation>(id)) };
    let Ended { state, version, refusal } =
        until_ended(&write, &entity, *state, version).await.ok_or_else(|| not_yet(id))?;
    match refusal {
        Some(refusal) => Err(Problem { replayed, ..refusal }),
        None => Ok(Written { view: view(id, &state, version)?, replayed, receipt }),
    }
}

/// Sends the command at a version without another change in progress. The idempotency key would keep a rejection for
/// good, but it does not keep a version mismatch.
async fn ask_in_turn(entity: &EntityRef<Reservation>, write: &Write) -> Result<Answer<Reply>, Problem> {
    let deadline = Instant::now() + write.timeout;
    loop {
        let mut found = entity.state(Consistency::Linearizable).await?;
        if found.state.is_changing() {
            let ended = follow(write, entity, found.version, |state| !state.is_changing()).await;
            found = ended.ok_or_else(|| not_yet(entity.id()))?;
        }
        // If the client's condition fails, a repeated key still gets its first answer.
        let is_allowed = write.condition.holds(found.version);
        let if_version = Some(if is_allowed { found.version } else { Condition::NEVER });
        match entity.ask_with(write.command.clone(), AskOptions { if_version, ..write.options.clone() }).await {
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
async fn until_ended(write: &Write, entity: &EntityRef<Reservation>, state: State, version: u64) -> Option<Ended> {
    let mut ended = Ended { state, version, refusal: None };
    while ended.state.is_changing() {
        follow(write, entity, ended.version, |_| true).await?;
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
