//! The history of an order as server-sent events: first the past events, then new ones as they happen.
//!
//! A stream waits at the order's owner for the events after the last one it sent, and stores only the number of that
//! one. So it continues when the owner changes. A client that reconnects with `Last-Event-ID`, through
//! any node, misses no event and gets none twice.
//!
//! Bounds: those of [`sse`], and one page of events in memory per stream. The stream waits for a slow client.

use super::events::Events;
use crate::{
    history::{self, Event},
    order::saga::Order,
};
use axum::{
    http::{HeaderMap, Uri},
    response::{Response, sse::Event as Sent},
};
use quorate_http::{
    Api, Draining,
    extract::{Params, entity_id},
    problem::{Code, Problem},
    resource::OWNER_PAUSE,
    sse,
};
use quorate_runtime::cluster::Consistency;
use std::{collections::VecDeque, time::Duration};

/// Maximum wait of one request for a change. The request is then repeated.
const CHANGE_WAIT: Duration = Duration::from_secs(60);

/// Opens the stream of the order `id`.
pub async fn open(
    api: &Api,
    id: String,
    uri: &Uri,
    request: &HeaderMap,
    draining: Option<Draining>,
) -> Result<Response, Problem> {
    let mut params = Params::of(uri)?;
    let starting_after = history::starting_after(&mut params, &id)?;
    params.finish()?;
    let id = entity_id("order", id)?;
    // A client that reconnects uses its original URL and adds the header, so the header takes precedence.
    let after = last_event_id(request, &id)?.unwrap_or(starting_after);
    let place = sse::admit(api)?;
    let order = api.cluster.entity::<Order>(id.as_str());
    if order.state(Consistency::Linearizable).await?.version == 0 {
        return Err(Problem::not_found("order", &id));
    }
    Ok(sse::respond(api, place, draining, Follower { events: Events::of(order), after, ready: VecDeque::new() }))
}

/// The number of the event that `Last-Event-ID` names.
fn last_event_id(request: &HeaderMap, id: &str) -> Result<Option<u64>, Problem> {
    let Some(event) = sse::last_event_id(request) else { return Ok(None) };
    history::sequence_of(id, event).map(Some).ok_or_else(|| sse::no_such_event(event, id))
}

/// The position of one client in the history.
struct Follower {
    events: Events,
    /// The number of the last event that the client had when it connected.
    after: u64,
    /// Read, and not sent yet.
    ready: VecDeque<Sent>,
}

impl sse::Source for Follower {
    async fn next(&mut self) -> Option<Sent> {
        while self.ready.is_empty() {
            match self.events.wait(CHANGE_WAIT).await {
                Ok(events) => {
                    self.ready = events.iter().filter(|event| event.sequence > self.after).map(shown).collect();
                }
                Err(problem) if passes(&problem) => {
                    tracing::debug!(order = self.events.id(), problem.detail, "cannot follow the order just now");
                    tokio::time::sleep(OWNER_PAUSE).await;
                }
                Err(problem) => {
                    tracing::warn!(order = self.events.id(), problem.detail, "an event stream ends");
                    return None;
                }
            }
        }
        self.ready.pop_front()
    }
}

/// True if a retry can succeed: the owner is changing or overloaded.
fn passes(problem: &Problem) -> bool {
    matches!(problem.code, Code::NoQuorum | Code::OutcomeUnknown | Code::Overloaded)
}

fn shown(event: &Event) -> Sent {
    let data = serde_json::to_string(event).unwrap_or_default();
    Sent::default().id(&event.id).event(&event.kind).data(data)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_event_id_is_one_of_this_order_or_an_error_that_names_the_header() {
        let last = |value: &str| {
            let value = value.parse().expect("a header value");
            last_event_id(&HeaderMap::from_iter([(sse::LAST_EVENT_ID, value)]), "ord_a")
        };
        assert_eq!(last("evt_a_7").expect("valid"), Some(7));
        assert_eq!(last("").expect("none"), None);
        assert_eq!(last_event_id(&HeaderMap::new(), "ord_a").expect("none"), None);
        for bad in ["7", "evt_b_7", "evt_a_07", "evt_a_"] {
            let problem = last(bad).expect_err("refused");
            let field = problem.errors[0].field.as_str();
            assert_eq!((problem.code, field), (Code::InvalidHeader, "last-event-id"), "{bad}");
        }
    }
}
