//! The bodies of the `/v1/webhook_endpoints` routes, and their validation.

use super::{
    endpoints::{Changes, Settings},
    events::{is_pattern, types},
};
use crate::{
    Order, Payment, Reservation,
    fields::{Checks, FieldError},
};
use quorate_client::outbound::{BadUrl, HttpUrl};
use quorate_entity::{Entity, EntityKey};
use quorate_http::time::duration_ms;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub const URL_BYTES_MAX: usize = 2048;
pub const DESCRIPTION_CHARS_MAX: usize = 500;
/// Maximum number of entries in `enabled_events`.
pub const PATTERNS_MAX: usize = 64;
/// Time for which a replaced secret still signs, unless the request says otherwise.
pub const GRACE_MS: u64 = 24 * 3_600_000;
pub const GRACE_MAX_MS: u64 = 7 * 24 * 3_600_000;

/// Body of `POST /v1/webhook_endpoints`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(
    as = CreateWebhookEndpoint,
    example = json!({"url": "http://127.0.0.1:8000/hooks", "enabled_events": ["order.confirmed", "payment.*"]}),
)]
pub struct CreateEndpoint {
    /// `https://` or `http://`. At most 2048 bytes.
    #[schema(max_length = 2048, pattern = "^https?://")]
    pub url: String,
    /// Event types, families (`order.*`) or `*`. If absent, all events.
    #[schema(min_items = 1, max_items = 64)]
    pub enabled_events: Option<Vec<String>>,
    /// Your own note about the endpoint.
    #[schema(min_length = 1, max_length = 500, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub description: Option<String>,
    /// Register the endpoint without sending it events yet.
    #[serde(default)]
    #[schema(default = false, required)]
    pub disabled: bool,
}

/// Body of `POST /v1/webhook_endpoints/{id}`. Fields that are absent or `null` keep their value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = UpdateWebhookEndpoint, example = json!({"disabled": true}))]
pub struct UpdateEndpoint {
    /// The new URL: `https://` or `http://`, at most 2048 bytes.
    #[schema(max_length = 2048, pattern = "^https?://")]
    pub url: Option<String>,
    /// Event types, families (`order.*`) or `*`. Replaces the whole list.
    #[schema(min_items = 1, max_items = 64)]
    pub enabled_events: Option<Vec<String>>,
    /// `""` removes the description.
    #[schema(max_length = 500, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub description: Option<String>,
    /// `true` stops the events, and `false` resumes them. Events from the time in between are not sent.
    pub disabled: Option<bool>,
}

/// Body of `POST /v1/webhook_endpoints/{id}/rotate-secret`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = RotateWebhookSecret, example = json!({"grace": "24h"}))]
pub struct RotateSecret {
    /// Time for which the old secret signs beside the new one, up to `"7d"`. `"0s"` ends all earlier secrets.
    #[schema(default = "24h")]
    pub grace: Option<String>,
}

/// Body of `POST /v1/webhook_endpoints/{id}/send`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SendWebhookEvents, example = json!({}))]
pub struct SendEvents {
    /// The order, payment or reservation whose events are sent again. If absent, a test event is sent.
    #[schema(pattern = "^(ord|pay|res)_[!-.0-~]+$", max_length = 255)]
    pub subject: Option<String>,
}

impl SendEvents {
    /// Returns the type and the id of the subject.
    pub fn validate(self) -> Result<Option<(String, String)>, Vec<FieldError>> {
        let Some(id) = self.subject else { return Ok(None) };
        let kind = match id.split_once('_') {
            Some(("ord", _)) => Order::TYPE,
            Some(("pay", _)) => Payment::TYPE,
            Some(("res", _)) => Reservation::TYPE,
            _ => "",
        };
        let mut checks = Checks::default();
        if kind.is_empty() || EntityKey::new(kind, id.as_str()).is_err() {
            let shown: String = id.chars().take(64).collect();
            checks.wrong("subject", format!("must be the id of an order, a payment or a reservation, is {shown:?}"));
        }
        checks.finish(Some((kind.to_owned(), id)))
    }
}

impl CreateEndpoint {
    /// Reports all wrong fields at once.
    pub fn validate(self) -> Result<Settings, Vec<FieldError>> {
        let mut checks = Checks::default();
        check_url(&mut checks, &self.url);
        let enabled_events = self.enabled_events.unwrap_or_else(|| vec!["*".to_owned()]);
        check_events(&mut checks, &enabled_events);
        if let Some(description) = &self.description {
            checks.text("description", description, DESCRIPTION_CHARS_MAX);
        }
        let (url, description, enabled) = (self.url, self.description, !self.disabled);
        checks.finish(Settings { url, enabled_events, description, enabled })
    }
}

impl UpdateEndpoint {
    /// Reports all wrong fields at once.
    pub fn validate(self) -> Result<Changes, Vec<FieldError>> {
        let mut checks = Checks::default();
        if let Some(url) = &self.url {
            check_url(&mut checks, url);
        }
        if let Some(events) = &self.enabled_events {
            check_events(&mut checks, events);
        }
        if let Some(description) = self.description.as_ref().filter(|text| !text.is_empty()) {
            checks.text("description", description, DESCRIPTION_CHARS_MAX);
        }
        let Self { url, enabled_events, description, disabled } = self;
        checks.finish(Changes { url, enabled_events, description, enabled: disabled.map(|disabled| !disabled) })
    }
}

impl RotateSecret {
    /// Returns the grace period in milliseconds.
    pub fn validate(self) -> Result<u64, Vec<FieldError>> {
        let mut checks = Checks::default();
        let grace_ms = match &self.grace {
            None => Some(GRACE_MS),
            Some(grace) => duration_ms(grace).filter(|ms| *ms <= GRACE_MAX_MS),
        };
        if grace_ms.is_none() {
            let shown: String = self.grace.unwrap_or_default().chars().take(40).collect();
            checks.wrong("grace", format!("must be a duration from \"0s\" to \"7d\", such as \"24h\", is {shown:?}"));
        }
        checks.finish(grace_ms.unwrap_or(GRACE_MS))
    }
}

fn check_url(checks: &mut Checks, url: &str) {
    if url.len() > URL_BYTES_MAX {
        checks.wrong("url", format!("must have at most {URL_BYTES_MAX} bytes, has {}", url.len()));
        return;
    }
    let detail = match HttpUrl::parse(url) {
        Ok(_) => return,
        Err(BadUrl::Credentials) => "must not carry credentials; the receiver checks the signature instead".to_owned(),
        Err(bad) => format!("{bad}; must be an absolute address such as \"https://shop.example/hooks\""),
    };
    checks.wrong("url", detail);
}

fn check_events(checks: &mut Checks, patterns: &[String]) {
    if patterns.is_empty() || patterns.len() > PATTERNS_MAX {
        checks.wrong("enabled_events", format!("must have 1 to {PATTERNS_MAX} entries, has {}", patterns.len()));
    }
    let types = types();
    for (at, pattern) in patterns.iter().take(PATTERNS_MAX).enumerate() {
        if !is_pattern(pattern, &types) {
            let shown: String = pattern.chars().take(40).collect();
            let detail =
                format!("must be \"*\", a family such as \"order.*\", or one of {}; is {shown:?}", types.join(", "));
            checks.wrong(format!("enabled_events[{at}]"), detail);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn created(body: Value) -> Result<Settings, Vec<String>> {
        let body: CreateEndpoint = serde_json::from_value(body).expect("of the right types");
        body.validate().map_err(|errors| errors.into_iter().map(|error| error.field).collect())
    }

    #[test]
    fn what_is_left_out_means_everything_and_enabled() {
        let settings = created(json!({"url": "http://127.0.0.1:9/in?a=1"})).expect("valid");
        assert_eq!((settings.enabled_events, settings.enabled), (vec!["*".to_owned()], true));
        assert_eq!(UpdateEndpoint::default().validate(), Ok(Changes::default()));
        assert_eq!(RotateSecret::default().validate(), Ok(GRACE_MS));
    }

    #[test]
    fn every_wrong_field_is_named() {
        let body = json!({"url": "ftp://x", "enabled_events": ["*", "order.x"], "description": "a\nb"});
        assert_eq!(created(body), Err(["url", "enabled_events[1]", "description"].map(str::to_owned).to_vec()));
        let ok = "http://x/";
        assert_eq!(created(json!({"url": ok, "enabled_events": []})), Err(vec!["enabled_events".to_owned()]));
        let many = vec!["*"; PATTERNS_MAX + 1];
        assert_eq!(created(json!({"url": ok, "enabled_events": many})), Err(vec!["enabled_events".to_owned()]));
        assert!(created(json!({"url": format!("{ok}{}", "x".repeat(URL_BYTES_MAX))})).is_err());
        for grace in ["1", "8d", "-1s", "", "7d 1s"] {
            assert!(RotateSecret { grace: Some(grace.into()) }.validate().is_err(), "{grace}");
        }
        assert_eq!(RotateSecret { grace: Some("0s".into()) }.validate(), Ok(0));
        assert_eq!(RotateSecret { grace: Some("1h30m".into()) }.validate(), Ok(5_400_000));
    }

    #[test]
    fn the_id_of_a_subject_tells_its_type() {
        let subject = |id: &str| SendEvents { subject: Some(id.into()) }.validate();
        assert_eq!(subject("pay_7"), Ok(Some(("payment".into(), "pay_7".into()))));
        assert_eq!(SendEvents::default().validate(), Ok(None));
        for unknown in ["", "mug", "evt_7_1", "ord_a/b"] {
            assert_eq!(subject(unknown).expect_err("refused")[0].field, "subject", "{unknown}");
        }
    }

    #[test]
    fn an_address_may_be_https_and_what_is_neither_is_told_so() {
        assert!(created(json!({"url": "https://shop.example/hooks"})).is_ok());
        let body = CreateEndpoint { url: "ftp://x/".into(), enabled_events: None, description: None, disabled: false };
        let errors = body.validate().expect_err("refused");
        assert!(errors[0].detail.contains("neither an https:// nor an http:// URL"), "{errors:?}");
    }
}
