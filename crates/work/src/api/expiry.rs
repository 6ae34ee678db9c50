//! Lists and conditions that do not wait for timers.
//!
//! A stored state can be out of date: after a restart or with a backlog, a timer comes later than its time.

use axum::{
    Json,
    http::{HeaderMap, header},
};
use quorate_entity::Entity;
use quorate_http::{
    Api,
    lists::{Asked, unavailable},
    problem::Problem,
    reply::List,
};
use quorate_runtime::{
    __private::remove_change,
    cluster::{AskError, Listing, Page, Unavailable},
};
use std::time::Duration;
use tokio::time::Instant;

/// Maximum time for which one request skips expired entries.
const SKIP_TIME_MAX: Duration = Duration::from_secs(5);
/// Number of entries that are read at once after an expired one.
const SKIP_STEP: usize = 100;

/// Reads a page of a list. Entries that `view` does not show are skipped, and later ones take their places. So a page with
/// `has_more` is never empty.
pub async fn page<E: Entity, V>(
    api: &Api,
    asked: &Asked,
    listing: Listing,
    view: impl Fn(&str, &E::State, u64) -> Option<V>,
) -> Result<Json<List<V>>, Problem> {
    let deadline = Instant::now() + SKIP_TIME_MAX;
    let (mut listing, mut data) = (listing.limit(asked.limit).consistency(asked.consistency), Vec::new());
    loop {
        let found = api.cluster.list::<E>(&listing).await;
        let Page { data: entries, has_more } = found.map_err(|error| unavailable(error, asked.consistency))?;
        let without_skips = data.len() + entries.len();
        data.extend(entries.iter().filter_map(|entry| view(&entry.place.id, &entry.state, entry.version)));
        let is_late = Instant::now() >= deadline;
        if !has_more || data.len() == without_skips || data.len() > asked.limit || (is_late && !data.is_empty()) {
            let has_more = has_more || data.len() > asked.limit;
            data.truncate(asked.limit);
            return Ok(Json(List { data, has_more }));
        }
        if is_late {
            return Err(
                Unavailable::Overloaded { limit: "the time that a list has to skip expired entries".into() }.into()
            );
        }
        listing = listing.after(entries.last().map(|entry| entry.place.clone())).limit(SKIP_STEP);
    }
}

/// Sends `wake`, the command of the entity's timer, before a change with a condition. The runtime compares the condition
/// with the stored version, which is then the one that a read shows.
pub async fn wake_for_condition<E: Entity>(
    api: &Api,
    request: &HeaderMap,
    id: &str,
    wake: E::Command,
) -> Result<(), Problem> {
    if !request.contains_key(header::IF_MATCH) && !request.contains_key(header::IF_NONE_MATCH) {
        return Ok(());
    }
    match api.cluster.entity::<E>(id).ask(wake).await {
        Ok(_) => {
            // The timer would have made the same change.
            remove_change();
            Ok(())
        }
        Err(AskError::Unavailable(unavailable)) => Err(unavailable.into()),
        Err(_) => Ok(()),
    }
}
