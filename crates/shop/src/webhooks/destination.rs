//! The addresses to which webhooks may go.
//!
//! A node that serves the network sends nothing to its own machine or network, unless `outbound.allow` has the address.
//! It checks each new URL. It checks the addresses that it dials only for *guarded* endpoints, so that the endpoints of
//! releases up to 0.1.5 keep working. An endpoint is guarded once it gets a URL while no such release is a member.
//!
//! Without a proxy, the rule is in the client's resolver, so the checked addresses are the dialled ones. With a proxy,
//! the node checks its own lookup. A name that it cannot find goes to the proxy, because such nodes often have no
//! outside DNS.

use crate::{fields::Checks, problem::invalid};
use quorate_client::outbound::{Guard, Trust};
use quorate_http::problem::Problem;
use quorate_runtime::{Cluster, config::split_address};
use std::sync::OnceLock;

/// The section `[outbound]` of this node, for the routes.
#[derive(Default)]
struct Configured(OnceLock<Trust>);

/// Makes the node's settings known to [`check`].
pub fn configure(cluster: &Cluster, trust: Trust) {
    cluster.local::<Configured>().0.get_or_init(|| trust);
}

/// The rule of this node; `None` if it may send to any address.
pub fn guard(cluster: &Cluster, trust: &Trust) -> Option<Guard> {
    let node = &cluster.config().node;
    let advertised_host = split_address(node.advertised()).map_or("", |(host, _)| host);
    node.serves_others().then(|| Guard::new(trust.allowed(), advertised_host))
}

/// Checks the new URL of an endpoint.
pub async fn check(cluster: &Cluster, url: &str) -> Result<(), Problem> {
    let trust = cluster.local::<Configured>().0.get().cloned().unwrap_or_else(Trust::system);
    let mut checks = Checks::default();
    if let Some(guard) = guard(cluster, &trust)
        && let Err(forbidden) = Box::pin(guard.check(url)).await
    {
        checks.wrong("url", forbidden.to_string());
    }
    checks.finish(()).map_err(invalid)
}
