//! Idempotency keys of requests that create tasks.
//!
//! The queue of a task selects its shard. So the tasks alone would not recognise a request with the same key and another
//! queue. This entity recognises it: its id follows from the key alone.
//!
//! That costs a log entry. A key that begins with the [`prefix`] of a queue avoids it: such a key names a task of that
//! queue, which keeps the key in the entry that creates it. Clients learn a prefix only from a cluster in which all nodes
//! treat it so. Therefore no [`RequestKey`] has such a key.

use crate::{
    queues::Never,
    tasks::{self, Task, hooks, id},
};
use axum::body::Bytes;
use quorate_entity::{Codec, Condition, Context, Decision, Entity};
use quorate_http::{
    Api,
    conditions::Conditions,
    identity::derived_id,
    problem::{Code, FieldError, Problem},
};
use quorate_runtime::{
    __private::{Feature, remove_change},
    cluster::{AskError, AskOptions, Idempotency},
};

const PREFIX: &str = "quorate-queue/";

/// It has no events: the runtime keeps the key with the fingerprint of the request and the reply, a random number.
pub struct RequestKey;

impl Entity for RequestKey {
    const TYPE: &'static str = "request_key";
    const IS_BUILT_IN: bool = true;
    const IS_INTERNAL: bool = true;
    const CODEC: Codec = Codec::Bincode;

    type State = ();
    type Command = ();
    type Event = ();
    type Reply = u64;
    type Rejection = Never;

    fn decide((): &(), (): (), context: &Context<'_>) -> Decision<Self> {
        Decision::reply(context.random)
    }

    fn evolve((): &mut (), (): &()) {}
}

/// The key of a request, reserved for its body.
#[derive(Debug, Clone)]
pub struct Claim {
    pub idempotency: Idempotency,
    /// Names the request. It differs for a later request with the same key, after the key was forgotten.
    pub request: String,
    /// True if the request was sent before. Its first attempt may have failed.
    pub is_repeated: bool,
    /// The id of the request's one task, if that task keeps the key itself. `request` is empty then.
    pub task: Option<String>,
}

impl Claim {
    pub fn of_request(idempotency: Idempotency, number: u64, is_repeated: bool) -> Self {
        Self { idempotency, request: format!("{number:016x}"), is_repeated, task: None }
    }

    fn of_task(idempotency: Idempotency, id: String) -> Self {
        Self { idempotency, request: String::new(), is_repeated: false, task: Some(id) }
    }
}

/// The beginning of the keys that are kept in the shard of this queue.
pub fn prefix(queue: &str) -> String {
    format!("{PREFIX}{queue}/")
}

/// The id of the task that keeps a key, if the key has the prefix of a queue.
fn keeper(key: &str) -> Option<String> {
    let (queue, _) = key.strip_prefix(PREFIX)?.split_once('/')?;
    id::is_queue(queue).then(|| id::derived(queue, "keys", key, 0))
}

/// Runs `claim` with the body that the key of a request stands for. It lacks the hooks of its tasks, because a deploy
/// may change them between two attempts. A key from before [`Feature::KeysWithoutHooks`] stands for the whole body.
pub async fn ignoring_hooks<T, Claimed: Future<Output = Result<T, Problem>>>(
    api: &Api,
    conditions: &Conditions,
    body: Bytes,
    claim: impl Fn(Bytes) -> Claimed,
) -> Result<T, Problem> {
    let Some(without_hooks) = conditions.key.as_ref().and_then(|_| hooks::removed_from(&body)) else {
        return claim(body).await;
    };
    // A node that has just started may not know of the feature yet, although another node has used it for this key.
    let (first, second) = match api.cluster.supports(Feature::KeysWithoutHooks) {
        true => (without_hooks.into(), body),
        false => (body, without_hooks.into()),
    };
    match Box::pin(claim(first)).await {
        Err(problem) if problem.code == Code::IdempotencyKeyReused => Box::pin(claim(second)).await,
        claimed => claimed,
    }
}

/// Like [`claim`], for a request that creates one task in `queue`. A key with the prefix of that queue is not reserved
/// here: the creation of the task does that.
pub async fn claim_for_task(
    api: &Api,
    conditions: &Conditions,
    body: &[u8],
    errors: Vec<FieldError>,
    queue: &str,
) -> Result<Option<Claim>, Problem> {
    if errors.is_empty()
        && let Some(key) = &conditions.key
        && let Some(task) = keeper(key).filter(|task| id::queue_of(task) == Some(queue))
    {
        return Ok(conditions.ask_options(body, &api.options).idempotency.map(|key| Claim::of_task(key, task)));
    }
    claim(api, conditions, body, errors).await
}

/// Reserves the key of a request, if it has one. `errors` are those of its validation. They do not count if the same request
/// has reserved the key before: it was valid then, and only the time has changed.
///
/// # Errors
/// The request is invalid, the key was used with another request, or the cluster does not answer.
pub async fn claim(
    api: &Api,
    conditions: &Conditions,
    body: &[u8],
    errors: Vec<FieldError>,
) -> Result<Option<Claim>, Problem> {
    let options = conditions.ask_options(body, &api.options);
    let Some(idempotency) = options.idempotency.clone() else {
        return if errors.is_empty() { Ok(None) } else { Err(Problem::validation(errors)) };
    };
    // Only a kept answer passes this condition.
    let options = AskOptions { if_version: (!errors.is_empty()).then_some(Condition::NEVER), ..options };
    let Some(task) = keeper(&idempotency.key) else {
        let asked =
            api.cluster.entity::<RequestKey>(derived_id("key_", "", &idempotency.key)).ask_with((), options).await;
        let claimed = asked.map_err(|error| refused(error, errors))?;
        // A claim is no effect of its request, which may still be refused.
        remove_change();
        return Ok(Some(Claim::of_request(idempotency, claimed.reply, claimed.replayed)));
    };
    let asked = api.cluster.entity::<Task>(task.as_str()).ask_with(tasks::Command::Claim, options).await;
    let claimed = asked.map_err(|error| refused(error, errors))?;
    remove_change();
    Ok(Some(match claimed.reply {
        tasks::Reply::Claimed(number) => Claim::of_request(idempotency, number, claimed.replayed),
        // The kept answer to the creation of the task.
        _ => Claim::of_task(idempotency, task),
    }))
}

fn refused<R: std::fmt::Display>(error: AskError<R>, errors: Vec<FieldError>) -> Problem {
    match error {
        AskError::VersionMismatch { .. } | AskError::IdempotencyKeyReused if !errors.is_empty() => {
            Problem::validation(errors)
        }
        error => Problem::of_ask(error, |reason| Problem::new(Code::Internal, reason.to_string())),
    }
}
