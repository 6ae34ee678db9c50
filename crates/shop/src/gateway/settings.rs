//! SETTINGS-AGREE: the settings of the gateway that must be equal on all nodes.

use super::{HttpGateway, Options, PaymentGateway, Sandbox, StripeGateway, messages::HANDLER};
use quorate_entity::Entity;
use quorate_http::problem::{Code, Problem};
use quorate_runtime::{__private::Choice, Builder, Cluster, cluster::Consistency, config::Secret};
use serde_json::json;
use std::any::Any;

const KIND: &str = "gateway.kind";
const NONE: &str = "none";
const SANDBOX: &str = "sandbox";
/// All values of [`KIND`]. `own` is a gateway of the program.
const KINDS: &[&str] = &[NONE, SANDBOX, "http", "stripe", "own"];
const BASE_URL: &str = "gateway.base_url";
/// Another key may belong to another account.
const API_KEY: &str = "gateway.api_key";
const KEY_LIFETIME: &str = "gateway.key_lifetime";
pub const AUTHORIZATION_VALIDITY: &str = "gateway.authorization_validity";
pub const WEBHOOK_SECRET: &str = "gateway.webhook_secret";
/// The settings on which each call of the gateway depends.
pub const CALLS: &[&str] = &[KIND, BASE_URL, API_KEY, KEY_LIFETIME];

/// The notice in the status of a node with the sandbox. `quorate bench` reads it, also from nodes of 0.1.5.
pub const SANDBOX_NOTICE: &str =
    "Payments go to the sandbox, which moves no money. Set `gateway.kind` to charge cards.";
/// The notice in the status of a node without a gateway.
pub const NO_GATEWAY_NOTICE: &str =
    "No card gateway is chosen, so card payments are refused. Set `gateway.kind` to take them.";

/// The kind `none`.
pub const NO_GATEWAY: Choice = Choice {
    value: NONE,
    inherited: &[],
    former: SANDBOX,
    off: NONE,
    notices: &[(SANDBOX, SANDBOX_NOTICE), (NONE, NO_GATEWAY_NOTICE)],
};

/// The kind `auto`.
pub fn default_kind(serves_network: bool) -> Choice {
    let value = if serves_network { NONE } else { SANDBOX };
    Choice { value, inherited: &[NONE, SANDBOX], ..NO_GATEWAY }
}

/// The kind of a gateway that somebody has chosen.
pub fn kind_of(gateway: &impl PaymentGateway) -> Choice {
    let gateway: &dyn Any = gateway;
    let kinds = [
        (gateway.is::<Sandbox>(), SANDBOX),
        (gateway.is::<HttpGateway>(), "http"),
        (gateway.is::<StripeGateway>(), "stripe"),
    ];
    let value = kinds.into_iter().find_map(|(is_kind, name)| is_kind.then_some(name)).unwrap_or("own");
    Choice { value, ..NO_GATEWAY }
}

pub fn share_kind(builder: Builder, kind: Choice) -> Builder {
    builder.extend(move |node| {
        node.shared_settings().add_choice(KIND, kind);
        node.shared_settings().pin(KIND, KINDS, "payments");
        node.shared_settings().guard_jobs(HANDLER, CALLS);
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

/// Refuses a new order or payment with a card while the cluster has no gateway.
pub async fn require_gateway<E: Entity>(cluster: &Cluster, id: &str) -> Result<(), Problem> {
    let has_none = || cluster.shared_settings().is_off(KIND);
    if !has_none() {
        return Ok(());
    }
    // A repeated request must get its first answer, because that card may be charged.
    let found = Box::pin(cluster.entity::<E>(id).state(Consistency::Linearizable)).await?;
    // A node that has just started may have learned its cluster's value meanwhile.
    if found.version > 0 || !has_none() {
        return Ok(());
    }
    let detail = "this cluster takes no card payments, because `gateway.kind` is \"none\"; set it on all nodes to \
                  \"stripe\" or \"http\", or to \"sandbox\" for trials that move no money";
    Err(Problem::new(Code::Conflict, detail).with("reason", json!("no-gateway")))
}
