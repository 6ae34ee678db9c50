//! An entity as a resource of the API: a read by id, the result of a write, and the wait that `Prefer: wait` requests.

use super::{
    Api,
    change::Change,
    extract::{Params, entity_id},
    headers::{PREFERENCE_APPLIED, formatted, prefer_wait},
    notes::{Notes, json_of},
    problem::{Code, Problem},
    reply::{self, Read},
    rights::Rights,
};
use axum::{
    extract::FromRequestParts,
    http::{HeaderMap, StatusCode, header, request::Parts},
    response::Response,
};
use quorate_entity::Entity;
use quorate_runtime::cluster::{Consistency, Recorded};
use serde::Serialize;
use std::time::Duration;
use tokio::time::Instant;

/// Pause between attempts to follow an entity whose owner is unreachable.
pub const OWNER_PAUSE: Duration = Duration::from_millis(50);
/// Events read at a time while an entity is followed.
const EVENTS_READ: usize = 100;

/// An entity that the API shows to clients.
pub trait Shown: Entity {
    /// The entity's JSON in responses.
    type View: Serialize + Send + Sync;
    /// The name of the entity type in messages to clients.
    const NAMED: &'static str;
    /// The type of the entities that [`Shown::others_follow`] waits for, if it only waits for this entity's tells to
    /// them. `Prefer: wait` then usually needs one request to the owner. [`Entity::is_in_progress`] must be the opposite of
    /// [`Shown::is_settled`] for that.
    const FOLLOWERS: Option<&'static str> = None;

    /// The API's view of a state; `None` if the entity does not exist.
    fn view(id: &str, state: &Self::State, version: u64) -> Option<Self::View>;

    /// True if the entity makes no further progress by itself. `Prefer: wait` waits for that.
    fn is_settled(_view: &Self::View) -> bool {
        true
    }

    /// False if a token with scopes may not read this entity, although it may use the route.
    fn is_within_scopes(_view: &Self::View) -> bool {
        true
    }

    /// Waits until other entities that a client may read next show the same result, but not beyond `deadline`.
    fn others_follow(_api: &Api, _id: &str, _view: &Self::View, _deadline: Instant) -> impl Future<Output = ()> + Send {
        async {}
    }
}

/// A GET of one entity, with the parameter `consistency`.
pub struct Get {
    /// The state of the handlers, with the cluster.
    pub api: Api,
    /// Linearizable, unless the client asks for `local`.
    pub consistency: Consistency,
    request: HeaderMap,
    rights: Rights,
}

impl FromRequestParts<Api> for Get {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Problem> {
        let mut params = Params::of(&parts.uri)?;
        let consistency = reply::consistency(&mut params)?;
        params.finish()?;
        Ok(Self { api: api.clone(), consistency, request: parts.headers.clone(), rights: Rights::of(parts) })
    }
}

impl Get {
    /// Reads the entity and responds with its view. A 404 problem if it does not exist.
    pub async fn entity<E: Shown>(&self, id: String) -> Result<Response, Problem> {
        let id = entity_id(E::NAMED, id)?;
        let found = self.api.cluster.entity::<E>(id.as_str()).state(self.consistency).await?;
        let view = E::view(&id, &found.state, found.version);
        let view = view.filter(|_| E::exists(&found.state, self.api.cluster.now_ms()));
        let view = view.ok_or_else(|| Problem::not_found(E::NAMED, &id))?;
        if self.rights.is_limited() && !E::is_within_scopes(&view) {
            return Err(self.rights.refusal("a token without scopes"));
        }
        Ok(self.respond(&view, found.version, found.applied_index))
    }

    /// Ignores `If-None-Match`, for a view that has changed with time while its version has not.
    pub fn ignore_cached(&mut self) {
        self.request.remove(header::IF_NONE_MATCH);
    }

    /// 200 with the resource, 412 if `If-Match` does not name this version, or 304 if the client has it.
    pub fn respond<T: Serialize>(&self, view: &T, version: u64, applied_index: u64) -> Response {
        Read { request: &self.request, consistency: self.consistency, version, applied_index }.respond(view)
    }
}

/// Sends a command to an entity, and answers with its new state. `shown` takes the state from the reply, and chooses the
/// status of the response.
pub fn write<E: Shown>(
    id: &str,
    change: Change<E::Command>,
    shown: impl FnOnce(E::Reply) -> Option<(StatusCode, E::State)>,
    rejected: fn(&str, &E::Rejection) -> Problem,
) -> impl Future<Output = Result<Response, Problem>> {
    // The future is part of every write, so it gets only the parts of the request that it needs.
    let options = change.ask_options();
    let Change { api, mut headers, conditions, value: command, .. } = change;
    let (entity, condition) = (api.cluster.entity::<E>(id), conditions.condition());
    let wait = prefer_wait(&headers, api.options.prefer_wait_max);
    // The response takes over the map, and hyper then uses it for the next request.
    headers.clear();
    async move {
        // The block ends before the wait, so that the future does not keep these variables meanwhile.
        let settling = {
            if let Some(notes) = Notes::current().filter(|notes| notes.lock().wants_before) {
                Box::pin(note_before::<E>(&api, id, notes)).await?;
            }
            let asked = match E::FOLLOWERS.zip(wait).filter(|_| condition.if_version().is_none()) {
                Some((followers, wait)) => {
                    let settling = entity.ask_and_settle_at_owner(command, options, followers, wait).await;
                    settling.map(|settling| (settling.answer, settling.events, settling.waited))
                }
                None => entity.ask_if(command, options, &condition).await.map(|answer| (answer, None, Duration::ZERO)),
            };
            let (answer, events, waited) =
                asked.map_err(|error| Problem::of_ask(error, |reason| rejected(id, &reason)))?;
            let (status, mut state) = shown(answer.reply).ok_or_else(|| no_answer::<E>(id))?;
            if let Some(notes) = Notes::current() {
                notes.lock().after = json_of(E::view(id, &state, answer.version));
            }
            let version = evolve_until_settled::<E>(&mut state, events.as_deref().unwrap_or_default());
            let mut written = Written::<E>::new(id, state, version.unwrap_or(answer.version))?;
            let (replayed, receipt) = (answer.replayed, answer.receipt);
            let respond = move |view: &E::View, version| {
                let response = reply::written_in(headers, status, view, version, replayed);
                let mut response = reply::with_receipt(response, receipt);
                add_waited(&mut response, wait);
                response
            };
            let Some(wait) = wait.filter(|wait| !wait.is_zero() && events.is_none()) else {
                return Ok(respond(&written.view, written.version));
            };
            Box::pin(async move {
                written.settle(&api, Instant::now() + wait.saturating_sub(waited)).await;
                respond(&written.view, written.version)
            })
        };
        Ok(settling.await)
    }
}

/// The audit log compares the entity before and after a change whose request names no amount.
async fn note_before<E: Shown>(api: &Api, id: &str, notes: Notes) -> Result<(), Problem> {
    let found = api.cluster.entity::<E>(id).state(Consistency::Linearizable).await?;
    notes.lock().before = json_of(E::view(id, &found.state, found.version));
    Ok(())
}

/// Applies events like [`Written::follow`]. Returns the new version; `None` if the state has settled without any.
fn evolve_until_settled<E: Entity>(state: &mut E::State, events: &[Recorded<E::Event>]) -> Option<u64> {
    let mut version = None;
    for change in events.chunk_by(|one, next| one.at_ms == next.at_ms) {
        if !E::is_in_progress(state) {
            break;
        }
        for recorded in change {
            E::evolve(state, &recorded.event);
            version = Some(recorded.sequence);
        }
    }
    version
}

/// A 500 problem: the entity accepted a write, but its reply has no state.
pub fn no_answer<E: Shown>(id: &str) -> Problem {
    tracing::error!(entity = E::NAMED, %id, "an entity answered a change without itself");
    Problem::new(Code::Internal, format!("the {} gave no answer", E::NAMED))
}

/// Adds the `Location` header with the path of a new resource.
pub fn add_location(response: &mut Response, route: &str, id: &str) {
    if let Some(location) = formatted(format_args!("{route}/{id}")) {
        response.headers_mut().insert(header::LOCATION, location);
    }
}

/// Confirms the wait that `Prefer` requested.
pub fn add_waited(response: &mut Response, wait: Option<Duration>) {
    if let Some(wait) = wait
        && let Some(applied) = formatted(format_args!("wait={}", wait.as_secs()))
    {
        response.headers_mut().insert(PREFERENCE_APPLIED, applied);
    }
}

/// The result of a write, before it becomes a response.
struct Written<'a, E: Shown> {
    id: &'a str,
    state: E::State,
    view: E::View,
    version: u64,
}

impl<'a, E: Shown> Written<'a, E> {
    fn new(id: &'a str, state: E::State, version: u64) -> Result<Self, Problem> {
        let view = E::view(id, &state, version).ok_or_else(|| no_answer::<E>(id))?;
        Ok(Self { id, state, view, version })
    }

    /// Follows the entity from the write until it first settles, or until `deadline`. A retry gets the
    /// same state, even if the entity has changed since. The write is already accepted, so a failure here
    /// is not an error: the response then shows the last state that was read.
    async fn settle(&mut self, api: &Api, deadline: Instant) {
        let entity = api.cluster.entity::<E>(self.id);
        // The first read shows the progress during a wait at the owner, even if that has used up the time.
        let mut is_first = true;
        while !E::is_settled(&self.view) && (std::mem::take(&mut is_first) || Instant::now() < deadline) {
            match entity.new_events(self.version, EVENTS_READ, deadline.saturating_duration_since(Instant::now())).await
            {
                // The time is up.
                Ok(events) if events.is_empty() => return,
                Ok(events) => self.follow(&events),
                Err(error) => {
                    tracing::debug!(entity = E::NAMED, id = %self.id, %error, "cannot be followed just now");
                    tokio::time::sleep(OWNER_PAUSE).await;
                }
            }
        }
        E::others_follow(api, self.id, &self.view, deadline).await;
    }

    /// Applies the next events, one decision at a time, until the entity settles. All events of one decision have the same
    /// timestamp. The states between them were never visible.
    fn follow(&mut self, events: &[Recorded<E::Event>]) {
        let changes: Vec<_> = events.chunk_by(|one, next| one.at_ms == next.at_ms).collect();
        // The last decision may continue on the next page.
        let whole = if events.len() < EVENTS_READ { changes.len() } else { changes.len().saturating_sub(1).max(1) };
        for change in changes.into_iter().take(whole) {
            let (mut state, mut version) = (self.state.clone(), self.version);
            for recorded in change {
                E::evolve(&mut state, &recorded.event);
                version = recorded.sequence;
            }
            self.show(state, version);
            if E::is_settled(&self.view) {
                break;
            }
        }
    }

    fn show(&mut self, state: E::State, version: u64) {
        if let Some(view) = E::view(self.id, &state, version) {
            (self.state, self.view, self.version) = (state, view, version);
        }
    }
}
