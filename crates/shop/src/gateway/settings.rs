//! SETTINGS-AGREE: the settings of the gateway that must be equal on all nodes.

use super::{HttpGateway, Options, PaymentGateway, Sandbox, StripeGateway, messages::HANDLER};
use quorate_runtime::{Builder, config::Secret};
use std::any::Any;

const KIND: &str = "gateway.kind";
/// All values of [`KIND`]. `own` is a gateway of the program.
const KINDS: &[&str] = &["sandbox", "http", "stripe", "own"];
const BASE_URL: &str = "gateway.base_url";
/// Another key may belong to another account.
const API_KEY: &str = "gateway.api_key";
const KEY_LIFETIME: &str = "gateway.key_lifetime";
pub const AUTHORIZATION_VALIDITY: &str = "gateway.authorization_validity";
pub const WEBHOOK_SECRET: &str = "gateway.webhook_secret";
/// The settings on which each call of the gateway depends.
pub const CALLS: &[&str] = &[KIND, BASE_URL, API_KEY, KEY_LIFETIME];

const SANDBOX_NOTICE: &str = "Payments go to the sandbox, which moves no money. Set `gateway.kind` to charge cards.";

pub fn share_kind(builder: Builder, gateway: &impl PaymentGateway) -> Builder {
    let gateway: &dyn Any = gateway;
    let is_sandbox = gateway.is::<Sandbox>();
    let kinds =
        [(is_sandbox, "sandbox"), (gateway.is::<HttpGateway>(), "http"), (gateway.is::<StripeGateway>(), "stripe")];
    let kind = kinds.into_iter().find_map(|(is_kind, name)| is_kind.then_some(name)).unwrap_or("own");
    builder.extend(move |node| {
        node.shared_settings().add(KIND, Some(kind));
        node.shared_settings().pin(KIND, KINDS, "payments");
        node.shared_settings().guard_jobs(HANDLER, CALLS);
        if is_sandbox {
            node.notice(SANDBOX_NOTICE);
        }
    })
}

pub fn share_options(builder: Builder, options: &Options) -> Builder {
    let options = options.clone();
    builder.extend(move |node| {
        let settings = node.shared_settings();
        settings.add(BASE_URL, options.address().map(|url| url.trim_end_matches('/')));
        settings.add(API_KEY, options.api_key.as_ref().map(Secret::expose));
        settings.add(WEBHOOK_SECRET, options.webhook_secret.as_ref().map(Secret::expose));
        settings.add_duration(KEY_LIFETIME, Some(options.key_lifetime));
        settings.add_duration(AUTHORIZATION_VALIDITY, Some(options.authorization_validity));
    })
}
