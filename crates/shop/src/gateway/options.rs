//! The configuration section `[gateway]`: the card gateway that a node uses.

use super::{
    connection::{BaseUrl, bearer},
    stripe,
};
use crate::payment::ATTEMPT_TIMEOUT_MS;
use quorate_runtime::config::{Invalid, Secret};
use serde::{Deserialize, Serialize};
use std::time::Duration;

const VALIDITY_MIN: Duration = Duration::from_secs(60);
const VALIDITY_MAX: Duration = Duration::from_secs(366 * 24 * 3600);
/// A tenth of it is the margin, which must be longer than an attempt.
const KEY_LIFETIME_MIN: Duration = Duration::from_secs(120);

/// The card gateway and the connection to it. Must be the same on every node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// The gateway that charges cards. `none` refuses card payments. `sandbox` is built in, and moves no money. `http`
    /// is a generic gateway at `base_url`. `stripe` is Stripe: see docs/shop/stripe.md. `auto` keeps the `none` or
    /// `sandbox` of an existing cluster. In a new cluster, it is `sandbox` if `node.http` is a loopback address, and
    /// else `none`.
    pub kind: Kind,
    /// The address of the gateway, as `https://host` or `http://host:port`. It may end with a path, to which the node
    /// appends `/v1`. The kind `http` requires it. For `stripe`, the default is `https://api.stripe.com`.
    pub base_url: Option<String>,
    /// The API key, which the node sends as `Authorization: Bearer …`. The kinds `stripe` and `http` require it.
    pub api_key: Option<Secret>,
    /// The time limit for connecting to the gateway, including the lookup of its name and the TLS handshake.
    #[serde(with = "humantime_serde")]
    pub connect_timeout: Duration,
    /// The time limit for one whole request, including the connection. It must be less than 10 s, because the node
    /// gives up each attempt after that time.
    #[serde(with = "humantime_serde")]
    pub request_timeout: Duration,
    /// The time for which a new payment without an order can be captured, from `1m` to `366days`. After this time, its
    /// authorization is voided. Choose no more than the time for which the gateway holds an authorization.
    #[serde(with = "humantime_serde")]
    pub authorization_validity: Duration,
    /// The time for which the gateway remembers an idempotency key, at least `2m`. The node repeats an operation with
    /// an unknown outcome only within the first nine tenths of this time.
    #[serde(with = "humantime_serde")]
    pub key_lifetime: Duration,
    /// The signing secret of Stripe's webhooks, `whsec_…`. Without it, `POST /v1/gateway/stripe` refuses every event.
    /// A live key of Stripe requires it.
    pub webhook_secret: Option<Secret>,
}

/// The implementation of the card gateway.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Kind {
    /// `None` or `Sandbox`, as the cluster has it. A new cluster gets `Sandbox` unless it serves the network.
    #[default]
    Auto,
    /// Card payments are refused.
    None,
    /// The embedded gateway, which moves no money.
    Sandbox,
    /// A generic gateway at `base_url`.
    Http,
    /// Stripe's API.
    Stripe,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            kind: Kind::Auto,
            base_url: None,
            api_key: None,
            connect_timeout: Duration::from_secs(2),
            request_timeout: Duration::from_secs(8),
            authorization_validity: Duration::from_secs(7 * 24 * 3600),
            key_lifetime: Duration::from_secs(24 * 3600),
            webhook_secret: None,
        }
    }
}

impl Options {
    /// Returns all invalid settings.
    #[must_use]
    pub fn problems(&self) -> Vec<Invalid> {
        let mut found = Vec::new();
        let mut refuse = |keys: &[&str], what: &str, fix: &str| found.push(Invalid::new(keys, what, fix));
        match (self.kind, &self.base_url) {
            (Kind::Http, None) => refuse(
                &["gateway.kind", "gateway.base_url"],
                "an http gateway needs an address",
                "set `base_url` to https://HOST",
            ),
            (Kind::Http | Kind::Stripe, Some(url)) => {
                if let Err(why) = BaseUrl::parse(url) {
                    refuse(&["gateway.base_url"], &why, "write it as https://HOST or http://HOST:PORT");
                }
            }
            (Kind::Auto | Kind::None | Kind::Sandbox, Some(_)) => refuse(
                &["gateway.kind", "gateway.base_url"],
                "this kind has no address, and would charge nobody",
                "set `kind` to \"http\" or \"stripe\" to use it, or leave `base_url` out",
            ),
            (Kind::Auto | Kind::None | Kind::Sandbox | Kind::Stripe, None) => {}
        }
        match &self.api_key {
            None if matches!(self.kind, Kind::Http | Kind::Stripe) => refuse(
                &["gateway.kind", "gateway.api_key"],
                if self.kind == Kind::Stripe { "Stripe needs a key" } else { "an http gateway needs a key" },
                "set QUORATE__GATEWAY__API_KEY in the node's environment, or `api_key` in a file that only its user can read",
            ),
            Some(key) if bearer(key).is_none() => refuse(
                &["gateway.api_key"],
                "it cannot be sent in a header",
                "give visible ASCII characters, without blanks or line breaks",
            ),
            _ => {}
        }
        if self.connect_timeout > self.request_timeout {
            refuse(
                &["gateway.connect_timeout", "gateway.request_timeout"],
                "connecting is a part of the request",
                "make `connect_timeout` the smaller one",
            );
        }
        if self.request_timeout >= Duration::from_millis(ATTEMPT_TIMEOUT_MS) {
            refuse(
                &["gateway.request_timeout"],
                "an attempt is given up after 10s, and would never see this timeout",
                "choose less than 10s",
            );
        }
        if !(VALIDITY_MIN..=VALIDITY_MAX).contains(&self.authorization_validity) {
            refuse(
                &["gateway.authorization_validity"],
                "out of range",
                "choose 1m to 366days; card networks hold most authorizations for 7days",
            );
        }
        if self.key_lifetime < KEY_LIFETIME_MIN {
            refuse(&["gateway.key_lifetime"], "too short", "choose at least 2m; Stripe remembers a key for 24h");
        }
        // Anyone could sign with an empty secret.
        if self.webhook_secret.as_ref().is_some_and(|secret| bearer(secret).is_none()) {
            refuse(
                &["gateway.webhook_secret"],
                "it is no signing secret",
                "give the endpoint's `whsec_…`, without blanks or line breaks, or leave it out",
            );
        }
        if self.has_live_stripe_key() && self.webhook_secret.is_none() {
            refuse(
                &["gateway.api_key", "gateway.webhook_secret"],
                "a live key of Stripe needs a webhook secret, or the shop never hears of disputes and refunds",
                "add the endpoint /v1/gateway/stripe in Stripe's Dashboard, and set QUORATE__GATEWAY__WEBHOOK_SECRET to \
                 its `whsec_…`; see docs/shop/stripe.md",
            );
        }
        found
    }

    /// Stripe's secret keys begin with `sk_live_`, and its restricted ones with `rk_live_`.
    fn has_live_stripe_key(&self) -> bool {
        self.kind == Kind::Stripe && self.api_key.as_ref().is_some_and(|key| key.expose().contains("k_live_"))
    }

    /// `base_url`, or the default of the kind.
    pub(super) fn address(&self) -> Option<&str> {
        self.base_url.as_deref().or((self.kind == Kind::Stripe).then_some(stripe::BASE_URL))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn http() -> Options {
        Options {
            kind: Kind::Http,
            base_url: Some("http://127.0.0.1:9".into()),
            api_key: Some(Secret::new("sk_test")),
            ..Options::default()
        }
    }

    /// The keys of each problem.
    fn blamed(change: impl FnOnce(&mut Options)) -> Vec<Vec<String>> {
        let mut options = http();
        change(&mut options);
        options.problems().into_iter().map(|problem| problem.keys).collect()
    }

    #[test]
    fn the_sandbox_needs_nothing_and_an_http_gateway_an_address_and_a_key() {
        assert_eq!(Options::default().problems(), []);
        assert_eq!(http().problems(), []);
        assert_eq!(blamed(|o| o.base_url = None), [["gateway.kind", "gateway.base_url"]]);
        assert_eq!(blamed(|o| o.api_key = None), [["gateway.kind", "gateway.api_key"]]);
        assert_eq!(blamed(|o| o.kind = Kind::Sandbox), [["gateway.kind", "gateway.base_url"]]);
    }

    #[test]
    fn stripe_needs_only_a_key() {
        let stripe = Options { kind: Kind::Stripe, base_url: None, ..http() };
        assert_eq!((stripe.problems(), stripe.address()), (Vec::new(), Some("https://api.stripe.com")));
        assert_eq!(blamed(|o| (o.kind, o.api_key) = (Kind::Stripe, None)), [["gateway.kind", "gateway.api_key"]]);
        assert_eq!(blamed(|o| o.webhook_secret = Some(Secret::new(""))), [["gateway.webhook_secret"]]);
        assert_eq!(blamed(|o| o.key_lifetime = Duration::from_secs(119)), [["gateway.key_lifetime"]]);
    }

    #[test]
    fn live_key_of_stripe_needs_a_webhook_secret() {
        for key in ["sk_live_1", "rk_live_1"] {
            let mut live = Options { kind: Kind::Stripe, api_key: Some(Secret::new(key)), ..http() };
            assert_eq!(blamed(|o| *o = live.clone()), [["gateway.api_key", "gateway.webhook_secret"]]);
            live.webhook_secret = Some(Secret::new("whsec_1"));
            assert_eq!(live.problems(), []);
        }
    }

    #[test]
    fn what_cannot_work_is_refused_before_it_is_tried() {
        for url in ["ftp://x", "x", "http://", "http://u:p@x", "http://x/?a=1", "http://x/#a"] {
            assert_eq!(blamed(|o| o.base_url = Some(url.into())), [["gateway.base_url"]], "{url}");
        }
        for key in ["", "two words", "line\nbreak", "é"] {
            assert_eq!(blamed(|o| o.api_key = Some(Secret::new(key))), [["gateway.api_key"]], "{key:?}");
        }
        assert_eq!(blamed(|o| o.request_timeout = Duration::from_secs(10)), [["gateway.request_timeout"]]);
        let timeouts = ["gateway.connect_timeout", "gateway.request_timeout"];
        assert_eq!(blamed(|o| o.connect_timeout = Duration::from_secs(9)), [timeouts]);
        for validity in [Duration::ZERO, Duration::from_secs(367 * 24 * 3600)] {
            assert_eq!(blamed(|o| o.authorization_validity = validity), [["gateway.authorization_validity"]]);
        }
    }

    #[test]
    fn https_is_taken_and_the_key_is_never_shown() {
        let options = Options { base_url: Some("https://api.example".into()), ..http() };
        assert_eq!(options.problems(), []);
        assert!(!format!("{options:?}").contains("sk_test"));
    }
}
