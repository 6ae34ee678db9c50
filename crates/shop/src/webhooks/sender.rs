//! Sends a delivery round: the subject's events from its history, one after the other.

use super::{
    copy::{self, Copy},
    delivery::{self, Delivery, Progress, Round},
    destination,
    endpoints::{self, ALL, Endpoint, Endpoints, What},
    events::{self, Announced, TEST, type_of},
    refusal::{Carried, Refusal},
    secret::signatures,
};
use crate::{
    Order, Payment, Reservation,
    timeline::{Folded, unfold},
};
use bytes::Bytes;
use hyper::{Request, header};
use quorate_client::outbound::{Client, Trust};
use quorate_entity::Entity;
use quorate_runtime::{
    __private::Feature,
    Cluster,
    cluster::{Consistency, NodeHandle, Recorded, TaskError},
};
use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::time::Instant;

/// Time until the status of an answer, including the connection.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// After this time, a round starts no further request, so that it ends before its job times out.
const ROUND_TIME: Duration = Duration::from_secs(15);
/// Events read at a time.
const PAGE: usize = 500;

/// Sends the requests of one node.
pub struct Sender {
    node: NodeHandle,
    copy: Arc<Copy>,
    trust: Trust,
    /// For the endpoints that may have any address. The two clients share no connection.
    unguarded: Client,
    /// `None` inside if this node has no rule on addresses. That is known only after its start.
    guarded: OnceLock<Option<Client>>,
    carried: Carried,
}

/// An endpoint as it is at the time of a request.
struct Target {
    endpoint: Endpoint,
    is_guarded: bool,
}

/// An event that is being sent.
struct Message {
    id: String,
    body: Vec<u8>,
}

impl Sender {
    pub fn new(node: NodeHandle, copy: Arc<Copy>, trust: Trust) -> Self {
        Self { node, copy, unguarded: new_client(&trust), guarded: OnceLock::new(), trust, carried: Carried::default() }
    }

    /// # Errors
    /// If the endpoint did not accept the first event that is to be sent. A later event that fails only
    /// ends the round: the progress before it is recorded first, and the failure counts as the first
    /// attempt of the next round.
    pub async fn send(&self, round: Round) -> Result<Progress, TaskError> {
        let cluster = self.node.cluster().ok_or_else(|| again("the node has not started"))?;
        match round.subject_type.as_str() {
            Order::TYPE => self.send_of::<Order>(&cluster, &round).await,
            Payment::TYPE => self.send_of::<Payment>(&cluster, &round).await,
            Reservation::TYPE => self.send_of::<Reservation>(&cluster, &round).await,
            TEST => self.send_test(&cluster, &round).await,
            other => Err(TaskError::Fatal(format!("events of `{other}` are not sent"))),
        }
    }

    /// Sends a test event once: somebody is waiting for the result.
    async fn send_test(&self, cluster: &Cluster, round: &Round) -> Result<Progress, TaskError> {
        let Some(target) = self.target(cluster, round, &mut None).await? else { return Ok(Progress::Stopped) };
        let (id, now_ms) = (format!("evt_test_{}", round.subject_id), cluster.now_ms());
        let body = events::test_body(&id, now_ms, &target.endpoint);
        Ok(match self.post(&target, Message { id, body }, cluster).await {
            Ok(()) => Progress::Reached { reached: 1, sent_from: None, sent: vec![events::TEST_TYPE.to_owned()] },
            Err(refusal) => Progress::TestFailed { error: refusal.why },
        })
    }

    async fn send_of<E: Announced + Folded>(&self, cluster: &Cluster, round: &Round) -> Result<Progress, TaskError> {
        let begun = Instant::now();
        let (mut state, mut reached, mut too_old, mut sent_from) = (E::State::default(), round.after, false, None);
        let (mut skip, mut moved, mut sent) = (round.skip, false, Vec::new());
        let mut checked_since = None;
        let history = history::<E>(cluster, &round.subject_id).await?;
        if history.is_empty() {
            // The retention has deleted the subject.
            return Ok(Progress::Stopped);
        }
        for recorded in history {
            let word = events::apply::<E>(&mut state, &recorded.event);
            if recorded.sequence <= round.after {
                continue;
            }
            // Look it up for every event: it may have been disabled meanwhile.
            let Some(target) = self.target(cluster, round, &mut checked_since).await? else {
                return Ok(Progress::Stopped);
            };
            let endpoint = &target.endpoint;
            if let Some(word) = word.filter(|word| endpoint.wants(&type_of::<E>(word))) {
                if recorded.sequence < round.from && recorded.at_ms < endpoint.since_ms {
                    too_old = true;
                } else {
                    if too_old {
                        sent_from.get_or_insert(recorded.sequence);
                    }
                    if std::mem::take(&mut skip) {
                        tracing::info!(endpoint = endpoint.id, subject = round.subject_id, "an event is left out");
                    } else {
                        if moved && begun.elapsed() > ROUND_TIME {
                            break;
                        }
                        let message = message::<E>(&round.subject_id, word, &recorded, &state)?;
                        let id = message.id.clone();
                        match self.post(&target, message, cluster).await {
                            Ok(()) => sent.push(type_of::<E>(word)),
                            Err(refusal) if moved => {
                                self.carried.put(&endpoint.id, id, refusal);
                                break;
                            }
                            Err(refusal) => return Err(refusal.into_error(recorded.sequence)),
                        }
                    }
                    moved = true;
                }
            }
            reached = recorded.sequence;
        }
        if too_old {
            sent_from.get_or_insert(reached + 1);
        }
        Ok(Progress::Reached { reached, sent_from, sent })
    }

    /// The endpoint, if it still exists, is enabled, and has not dropped the round. `checked_since` is the endpoint's
    /// `since_ms` at the last call for this round: the endpoint may be disabled and enabled between two calls.
    async fn target(
        &self,
        cluster: &Cluster,
        round: &Round,
        checked_since: &mut Option<u64>,
    ) -> Result<Option<Target>, TaskError> {
        let known = copy::current(&self.copy, cluster).await.map_err(again)?;
        let found = known.endpoints.iter().find(|endpoint| endpoint.id == round.endpoint && endpoint.enabled);
        let Some(endpoint) = found else { return Ok(None) };
        let before = checked_since.replace(endpoint.since_ms).unwrap_or(endpoint.created_at_ms);
        if endpoint.since_ms != before && is_dropped(cluster, round).await? {
            return Ok(None);
        }
        Ok(Some(Target { endpoint: endpoint.clone(), is_guarded: known.flags.guarded.contains(&endpoint.id) }))
    }

    async fn post(&self, target: &Target, message: Message, cluster: &Cluster) -> Result<(), Refusal> {
        if let Some(refusal) = self.carried.take(&target.endpoint.id, &message.id) {
            return Err(refusal);
        }
        let begun = Instant::now();
        let sent = self.exchange(target, message, cluster).await;
        let outcome = if sent.is_ok() { "delivered" } else { "failed" };
        metrics::counter!("quorate_webhook_requests_total", "outcome" => outcome).increment(1);
        metrics::histogram!("quorate_webhook_seconds").record(begun.elapsed().as_secs_f64());
        if sent.as_ref().is_err_and(|refusal| refusal.is_gone) {
            Box::pin(disable_as_gone(cluster, &target.endpoint)).await;
        }
        sent
    }

    async fn exchange(&self, target: &Target, message: Message, cluster: &Cluster) -> Result<(), Refusal> {
        let (Message { id, body }, now_ms) = (message, cluster.now_ms());
        let timestamp = now_ms / 1000;
        let signature = signatures(target.endpoint.secrets_at(now_ms), &id, timestamp, &body);
        let request = Request::post(&target.endpoint.url)
            .header(header::CONTENT_TYPE, "application/json")
            .header(header::USER_AGENT, concat!("quorate/", env!("CARGO_PKG_VERSION")))
            .header("webhook-id", id)
            .header("webhook-timestamp", timestamp)
            .header("webhook-signature", signature)
            .body(Bytes::from(body))
            .map_err(|error| Refusal::without_answer(format!("cannot be sent: {error}")))?;
        match self.client(target, cluster).send_for_head(request, REQUEST_TIMEOUT).await {
            Ok((status, _)) if status.is_success() => Ok(()),
            Ok((status, headers)) => Err(Refusal::of_answer(status, &headers, cluster.now_ms())),
            Err(error) => Err(Refusal::without_answer(error.to_string())),
        }
    }

    fn client(&self, target: &Target, cluster: &Cluster) -> &Client {
        let create = || Some(new_client(&self.trust).with_guard(destination::guard(cluster, &self.trust)?));
        match self.guarded.get_or_init(create) {
            Some(guarded) if target.is_guarded => guarded,
            _ => &self.unguarded,
        }
    }
}

fn new_client(trust: &Trust) -> Client {
    Client::new(trust.clone(), REQUEST_TIMEOUT).with_proxies()
}

/// Disables an endpoint that has answered 410, unless it was changed since the request. Its rounds end at their next
/// attempts. If it stays enabled, those attempts get here again.
async fn disable_as_gone(cluster: &Cluster, endpoint: &Endpoint) {
    if !cluster.supports(Feature::GoneEndpoints) {
        return;
    }
    let id = &endpoint.id;
    let command = endpoints::Command { id: id.clone(), if_version: Some(endpoint.version), what: What::DisableAsGone };
    match cluster.entity::<Endpoints>(ALL).ask(command).await {
        Ok(_) => tracing::warn!(endpoint = id, "a webhook endpoint has answered 410, and is disabled"),
        Err(error) => tracing::debug!(endpoint = id, %error, "this 410 does not disable its webhook endpoint"),
    }
}

/// True if the round was ended before its endpoint was enabled again: see `waiting::drop_all`.
async fn is_dropped(cluster: &Cluster, round: &Round) -> Result<bool, TaskError> {
    let delivery = cluster.entity::<Delivery>(delivery::id(&round.endpoint, &round.subject_type, &round.subject_id));
    let present = delivery.state(Consistency::Linearizable).await.map_err(again)?.state.round;
    Ok(present.is_none_or(|present| (present.after, present.from) != (round.after, round.from)))
}

async fn history<E: Folded>(cluster: &Cluster, id: &str) -> Result<Vec<Recorded<E::Event>>, TaskError> {
    let entity = cluster.entity::<E>(id);
    let mut history = Vec::new();
    loop {
        let after = history.last().map_or(0, |last: &Recorded<E::Event>| last.sequence);
        let page = entity.history(after, PAGE, Consistency::Linearizable).await.map_err(again)?;
        let complete = page.len() < PAGE;
        history.extend(unfold::<E>(page, after).map_err(again)?);
        if complete {
            return Ok(history);
        }
    }
}

fn message<E: Announced>(
    subject: &str,
    word: &str,
    recorded: &Recorded<E::Event>,
    state: &E::State,
) -> Result<Message, TaskError> {
    let sequence = recorded.sequence;
    let object = E::view(subject, state, sequence)
        .ok_or_else(|| TaskError::Fatal(format!("{} {subject} cannot be shown at event {sequence}", E::TYPE)))?;
    Ok(Message { id: E::event_id(subject, sequence), body: events::body::<E>(subject, word, recorded, object) })
}

fn again(why: impl ToString) -> TaskError {
    TaskError::Retry(why.to_string())
}
