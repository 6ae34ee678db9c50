//! `POST /v1/gateway/stripe`: Stripe's webhooks. The signature takes the place of an access token.

use super::{
    event::{Event, Subject},
    list::DISPUTES,
    records::{self, Refund, Source},
    signature,
};
use crate::{
    Payment,
    gateway::{Error, Options, http::call::escaped, settings},
    payment::{BY_AUTHORIZATION, Command, Dispute, History, ID_BYTES_MAX, Notice, Report},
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
    cluster::{AskOptions, Cluster, Consistency, Listing, Receipt, Unavailable},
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
///
/// The response is 400 unless the header `Stripe-Signature` matches the body and is at most 5 minutes old.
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
    // Stripe sends the event again after a 503.
    api.cluster.check_settings(settings::CALLS)?;
    api.cluster.check_settings(&[settings::WEBHOOK_SECRET])?;
    let refused = |detail: String| Problem::field(Code::InvalidHeader, SIGNATURE, detail);
    let secret = secret.ok_or_else(|| refused("it cannot be checked: `gateway.webhook_secret` is not set".into()))?;
    let header = request.headers().get(SIGNATURE).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned();
    let body = Limits::from_ref(&api).read_request(request).await?;
    signature::check(&header, &body, secret.expose(), api.cluster.now_ms()).map_err(|why| refused(why.to_string()))?;

    let ignored = || Json(Received { payment_id: None }).into_response();
    let mut event = parse::<Value>(&body)?;
    if let Some(stripe) = super::shared(&api.cluster) {
        Box::pin(stripe.api.complete_event(&mut event)).await.map_err(unreadable)?;
    }
    let object = &event["data"]["object"];
    let Some(event) = Event::read(&event) else { return Ok(ignored()) };
    let Some(id) = payment_of(&api.cluster, &event.intent, event.payment_id.as_deref()).await? else {
        return Ok(ignored());
    };
    let mut receipt = None;
    for report in reports(&api.cluster, &id, &event.intent, event.subject, object).await? {
        let command = Command::GatewayReported { authorization: event.intent.clone(), report, deferrals: 0 };
        receipt = send(&api.cluster, &id, command).await?;
    }
    Ok(with_receipt(Json(Received { payment_id: Some(id) }).into_response(), receipt))
}

/// The id of the payment that has stored this intent. `hint` is the id in the metadata.
pub(super) async fn payment_of(
    cluster: &Cluster,
    intent: &str,
    hint: Option<&str>,
) -> Result<Option<String>, Unavailable> {
    // The hint needs one shard, and the list needs all of them.
    if let Some(id) = hint.filter(|id| is_id(id)) {
        let payment = cluster.entity::<Payment>(id).state(Consistency::Linearizable).await?;
        if payment.state.authorization.as_deref() == Some(intent) {
            return Ok(Some(id.to_owned()));
        }
    }
    let page = cluster.list::<Payment>(&Listing::of(BY_AUTHORIZATION, intent).limit(1)).await?;
    Ok(page.data.into_iter().next().map(|found| found.place.id))
}

/// True if a payment or an order can have this id.
pub(super) fn is_id(id: &str) -> bool {
    id.len() <= ID_BYTES_MAX && EntityKey::new("", id).is_ok()
}

/// Sends a command to a payment, which rejects none of the gateway's.
pub(super) async fn send(cluster: &Cluster, id: &str, command: Command) -> Result<Option<Receipt>, Problem> {
    let asked = cluster.entity::<Payment>(id).ask_with(command, AskOptions::default()).await;
    Ok(asked.map_err(|error| Problem::of_ask(error, |why| Problem::new(Code::Internal, why.to_string())))?.receipt)
}

/// The problem of a request that has to read from Stripe, and cannot.
pub(super) fn unreadable(error: Error) -> Problem {
    let later = |seconds| {
        Problem::new(Code::Overloaded, format!("Stripe's records cannot be read just now: {error}"))
            .retry_after(seconds)
    };
    match &error {
        Error::RateLimited { retry_after: Some(pause) } => later(pause.as_secs().clamp(1, 600) as u32),
        Error::Unanswered(_) | Error::RateLimited { .. } | Error::Locked => later(1),
        Error::Fatal(why) => {
            Problem::new(Code::Conflict, format!("{why}; check `gateway.api_key` and its permissions"))
                .with("reason", "gateway-refused".into())
        }
    }
}

async fn reports(
    cluster: &Cluster,
    payment_id: &str,
    intent: &str,
    subject: Subject,
    object: &Value,
) -> Result<Vec<Report>, Problem> {
    let (refunds, source) = match (subject, super::shared(cluster)) {
        (Subject::Payment(Notice::Disputed(dispute)), _) => {
            return Ok(vec![dispute_report(cluster, payment_id, dispute, object).await?]);
        }
        (Subject::Payment(notice), _) => return Ok(vec![Report::Notice(notice)]),
        (Subject::Refund(refund), _) => (vec![refund], Source::Webhook),
        (Subject::Refunds, Some(stripe)) => {
            (Refund::all_of(intent, &stripe.api.refunds_of(intent).await.map_err(unreadable)?), Source::Lookup)
        }
        (Subject::Refunds, None) => return Ok(Vec::new()),
    };
    // Read it after the refunds: it then has every one of them that the payment has requested.
    let history = History::read(cluster, payment_id, Consistency::Linearizable).await?;
    Ok(refunds.iter().filter_map(|refund| refund.report(&history, source)).collect())
}

/// An event that contradicts the payment is either old, or the dispute has changed again. Only Stripe knows which.
async fn dispute_report(
    cluster: &Cluster,
    payment_id: &str,
    dispute: Dispute,
    object: &Value,
) -> Result<Report, Problem> {
    let history = History::read(cluster, payment_id, Consistency::Linearizable).await?;
    if let Some(report) = records::inquiry_report(object, &history) {
        return Ok(report);
    }
    let payment = history.state();
    let is_doubtful = payment.tail.disputes.knows(&dispute, false) && !payment.tail.disputes.knows(&dispute, true);
    let mut current = None;
    if is_doubtful && let Some(stripe) = super::shared(cluster) {
        match stripe.api.try_get(format!("{DISPUTES}/{}", escaped(&dispute.id))).await.map_err(unreadable)? {
            Ok(object) => current = records::dispute(&object),
            Err(failure) if failure.is_not_found() => {}
            Err(failure) => return Err(unreadable(failure.into_error())),
        }
    }
    Ok(Report::Dispute { is_current: current.is_some(), dispute: current.unwrap_or(dispute) })
}
