//! `POST /v1/gateway/stripe`: Stripe's webhooks. The signature takes the place of an access token.

use super::{
    event::{Event, Subject},
    signature,
};
use crate::{
    Payment, format,
    gateway::Options,
    payment::{BY_AUTHORIZATION, Command, History, ID_BYTES_MAX, Notice},
};
use axum::{
    Extension, Json,
    extract::{FromRef, Request, State},
    response::{IntoResponse, Response},
};
use quorate_entity::EntityKey;
use quorate_http::{
    Api, Routes,
    body::Limits,
    extract::{Params, parse},
    problem::{Code, Problem},
    reply::with_receipt,
    routes,
};
use quorate_runtime::{
    cluster::{AskOptions, Cluster, Consistency, Listing, Unavailable},
    config::Secret,
};
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

const SIGNATURE: &str = "Stripe-Signature";

/// `gateway.webhook_secret`.
#[derive(Clone)]
pub struct WebhookSecret(pub Option<Secret>);

/// The answer to an event with a valid signature.
#[derive(Serialize, ToSchema)]
#[schema(as = StripeEventReceived)]
pub struct Received {
    /// The payment that the event is about; `null` if the event was ignored.
    payment_id: Option<String>,
}

pub fn routes(options: &Options) -> Routes {
    routes![receive].extension(WebhookSecret(options.webhook_secret.clone()))
}

/// Receive a webhook of Stripe.
///
/// Needs no access token: the event must be signed with `gateway.webhook_secret`. Events can repeat and arrive in any
/// order. An event that is about no payment of this shop is ignored.
#[utoipa::path(
    post, operation_id = "receive_stripe_event", path = "/v1/gateway/stripe", tag = "payments",
    params(("Stripe-Signature" = String, Header, description = "The time and the signatures of the event")),
    request_body(content = Object, example = json!({
        "type": "payment_intent.succeeded",
        "data": {"object": {"id": "pi_1", "amount_received": 1999, "currency": "usd"}}
    })),
    responses((status = 200, description = "The event is stored or ignored", body = Received)),
)]
pub async fn receive(
    State(api): State<Api>,
    Extension(WebhookSecret(secret)): Extension<WebhookSecret>,
    request: Request,
) -> Result<Response, Problem> {
    Params::none(request.uri())?;
    let refused = |detail: String| Problem::field(Code::InvalidHeader, SIGNATURE, detail);
    let secret = secret.ok_or_else(|| refused("it cannot be checked: `gateway.webhook_secret` is not set".into()))?;
    let header = request.headers().get(SIGNATURE).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned();
    let body = Limits::from_ref(&api).read_request(request).await?;
    signature::check(&header, &body, secret.expose(), api.cluster.now_ms()).map_err(|why| refused(why.to_string()))?;

    let ignored = || Json(Received { payment_id: None }).into_response();
    let Some(event) = Event::read(&parse::<Value>(&body)?) else { return Ok(ignored()) };
    let Some(id) = payment_of(&api.cluster, &event).await? else { return Ok(ignored()) };
    let Some(notice) = notice(&api.cluster, &id, event.subject).await? else { return Ok(ignored()) };
    format::require(&api.cluster, "Stripe's webhooks")?;
    let command = Command::GatewayNotified { authorization: event.intent, notice };
    let asked = api.cluster.entity::<Payment>(id.as_str()).ask_with(command, AskOptions::default()).await;
    let answer = asked.map_err(|error| Problem::of_ask(error, |why| Problem::new(Code::Internal, why.to_string())))?;
    Ok(with_receipt(Json(Received { payment_id: Some(id) }).into_response(), answer.receipt))
}

/// The id of the payment that has stored the event's intent.
async fn payment_of(cluster: &Cluster, event: &Event) -> Result<Option<String>, Unavailable> {
    // The hint needs one shard, and the list needs all of them.
    let is_id = |id: &&String| id.len() <= ID_BYTES_MAX && EntityKey::new("", id.as_str()).is_ok();
    if let Some(id) = event.payment_id.as_ref().filter(is_id) {
        let payment = cluster.entity::<Payment>(id.as_str()).state(Consistency::Linearizable).await?;
        if payment.state.authorization.as_ref() == Some(&event.intent) {
            return Ok(Some(id.clone()));
        }
    }
    let page = cluster.list::<Payment>(&Listing::of(BY_AUTHORIZATION, event.intent.as_str()).limit(1)).await?;
    Ok(page.data.into_iter().next().map(|found| found.place.id))
}

/// `None` for a refund that the payment did not make.
async fn notice(cluster: &Cluster, payment_id: &str, subject: Subject) -> Result<Option<Notice>, Unavailable> {
    let (id, key, amount, outcome) = match subject {
        Subject::Payment(notice) => return Ok(Some(notice)),
        Subject::Refund { id, key, amount, outcome } => (id, key, amount, outcome),
    };
    let history = History::read(cluster, payment_id, Consistency::Linearizable).await?;
    let Some(number) = history.refund_number(&id, key.as_deref(), amount) else {
        tracing::warn!(payment = payment_id, refund = id, "Stripe reports a refund that this shop did not make");
        return Ok(None);
    };
    Ok(Some(Notice::RefundEnded { number, outcome: outcome.map(|()| id) }))
}
