//! An endpoint and its deliveries as the API shows them.

use super::{
    delivery,
    endpoints::{Endpoint, State},
    events::TEST,
};
use quorate_http::time::rfc3339;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An endpoint that receives events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = WebhookEndpoint)]
pub struct EndpointView {
    /// The id of the endpoint, as used in paths.
    #[schema(example = "we_6h303vaz912sekgbtnhkqjstc6")]
    pub id: String,
    /// The URL that receives the events.
    pub url: String,
    /// The event types, families (`order.*`) or `*` that it subscribes to.
    pub enabled_events: Vec<String>,
    /// Your own note about the endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// A `disabled` endpoint receives no events.
    #[schema(inline)]
    pub status: Status,
    /// Why the shop has disabled the endpoint. Absent if it is enabled, or if a client has disabled it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "the endpoint answered 410 Gone")]
    pub disabled_reason: Option<String>,
    /// True from a restore until an operator resumes the endpoint. Its events wait meanwhile. It does not change `version`.
    #[serde(default)]
    #[schema(required)]
    pub suspended: bool,
    /// Only in the response to the request that created the secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")]
    pub secret: Option<String>,
    /// The times at which earlier secrets stop signing, the latest first.
    pub old_secrets_expire_at: Vec<String>,
    /// Starts at 1 and increases with every change of the endpoint.
    pub version: u64,
    /// When the endpoint was registered.
    #[schema(format = DateTime)]
    pub created_at: String,
    /// When its settings or its secret last changed.
    #[schema(format = DateTime)]
    pub updated_at: String,
}

/// Confirms that an endpoint was deleted.
#[derive(Serialize, ToSchema)]
#[schema(as = DeletedWebhookEndpoint)]
pub struct DeletedEndpoint {
    /// The id of the deleted endpoint.
    pub id: String,
    /// Always `true`.
    pub deleted: bool,
}

/// The status of a webhook endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The endpoint receives the events that it subscribes to.
    Enabled,
    /// The endpoint receives no events.
    Disabled,
}

/// The events of one order, payment or reservation, as far as an endpoint received them; or a test event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = WebhookDelivery)]
pub struct DeliveryView {
    /// Jobs and dead letters name this id as their entity.
    #[schema(example = "we_6h303vaz912sekgbtnhkqjstc6:order:ord_6h303vaz912sekgbtnhkqjstc6")]
    pub id: String,
    /// The order, payment or reservation. Absent for a test event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "ord_6h303vaz912sekgbtnhkqjstc6")]
    pub subject: Option<String>,
    /// `sending` includes the wait for a retry; `failed` comes with an `error`.
    #[schema(inline)]
    pub status: DeliveryStatus,
    /// The types of the events that were accepted last.
    #[schema(example = json!(["order.authorized", "order.confirmed"]))]
    pub events: Vec<String>,
    /// Why the next event is not sent any more, or why its last attempt has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "the endpoint answered 500")]
    pub error: Option<String>,
    /// When sending last started or ended.
    #[schema(format = DateTime)]
    pub updated_at: String,
}

/// The status of a webhook delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DeliveryStatus {
    /// Is being sent, or waits for its next attempt.
    Sending,
    /// No event is left to send.
    Delivered,
    /// Is not sent any more. If the endpoint accepted none of the attempts, there is a dead letter that can be retried.
    Failed,
}

impl DeliveryView {
    /// The view of the delivery with this entity id.
    pub fn of(id: String, state: &delivery::State) -> Self {
        let latest = state.latest.clone();
        let subject = id.splitn(3, ':').nth(2).filter(|_| !id.contains(&format!(":{TEST}:"))).map(str::to_owned);
        let status = match (&latest.error, &state.round) {
            (Some(_), _) => DeliveryStatus::Failed,
            (None, Some(_)) => DeliveryStatus::Sending,
            (None, None) => DeliveryStatus::Delivered,
        };
        let updated_at = rfc3339(latest.at_ms);
        Self { id, subject, status, events: latest.sent, error: latest.error, updated_at }
    }
}

impl EndpointView {
    /// The view without the secret, of an endpoint that is not suspended.
    pub fn of(endpoint: &Endpoint) -> Self {
        Self {
            id: endpoint.id.clone(),
            url: endpoint.url.clone(),
            enabled_events: endpoint.enabled_events.clone(),
            description: endpoint.description.clone(),
            status: if endpoint.enabled { Status::Enabled } else { Status::Disabled },
            disabled_reason: None,
            suspended: false,
            secret: None,
            old_secrets_expire_at: endpoint.old_secrets.iter().map(|old| rfc3339(old.until_ms)).collect(),
            version: endpoint.version,
            created_at: rfc3339(endpoint.created_at_ms),
            updated_at: rfc3339(endpoint.updated_at_ms),
        }
    }

    /// Adds the reason why the shop has disabled the endpoint, if it has.
    pub(super) fn with_reason(self, endpoints: &State) -> Self {
        let is_gone = self.status == Status::Disabled && endpoints.flags.gone.contains(&self.id);
        Self { disabled_reason: is_gone.then(|| "the endpoint answered 410 Gone".to_owned()), ..self }
    }

    /// The view with the secret, which has just been created.
    pub fn with_secret(endpoint: &Endpoint) -> Self {
        Self { secret: Some(endpoint.secret.reveal()), ..Self::of(endpoint) }
    }
}
