//! Idempotency keys of requests that create tasks.
//!
//! The queue of a task selects its shard. So the tasks alone would not recognise a request with the same key and another
//! queue. This entity recognises it: its id follows from the key alone.

use crate::queues::Never;
use quorate_entity::{Codec, Context, Decision, Entity};
use quorate_http::{
    Api,
    conditions::Conditions,
    identity::derived_id,
    problem::{FieldError, Problem},
};
use quorate_runtime::cluster::{AskError, AskOptions, Idempotency};

/// It has no events: the runtime keeps the key with the fingerprint of the request and the reply, a random number.
pub struct RequestKey;

impl Entity for RequestKey {
    const TYPE: &'static str = "request_key";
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
    // The entity never has this version, so only a kept answer passes the condition.
    let options = AskOptions { if_version: (!errors.is_empty()).then_some(1), ..options };
    let id = derived_id("key_", "", &idempotency.key);
    let claimed = api.cluster.entity::<RequestKey>(id).ask_with((), options).await;
    let claimed = claimed.map_err(|error| match error {
        AskError::VersionMismatch { .. } | AskError::IdempotencyKeyReused if !errors.is_empty() => {
            Problem::validation(errors)
        }
        error => Problem::of_ask(error, |never| match never {}),
    })?;
    let request = format!("{:016x}", claimed.reply);
    Ok(Some(Claim { idempotency, request, is_repeated: claimed.replayed }))
}
