//! RELEASED-IS-FOREVER: the shop writes the commands and events of format 3 only when every member can read them.
//!
//! Requests that format 2 can express keep its bytes, so they work throughout a rolling upgrade.

use quorate_http::problem::{Code, Problem};
use quorate_runtime::Cluster;

/// Nodes with this protocol version read format 3.
const PROTOCOL: u16 = 3;
const RETRY_SECONDS: u32 = 5;

/// True if every member reads format 3.
pub fn is_reached(cluster: &Cluster) -> bool {
    cluster.common_protocol() >= PROTOCOL
}

/// Refuses a request that needs format 3 while a member cannot read it. `what` names the feature.
pub fn require(cluster: &Cluster, what: &str) -> Result<(), Problem> {
    if is_reached(cluster) {
        return Ok(());
    }
    let behind = cluster.members().into_iter().filter(|member| member.protocol.is_none_or(|own| own < PROTOCOL));
    let names: Vec<_> = behind.map(|member| member.name).collect();
    let detail = format!("{what} needs the new version on all nodes; not known to run it: {}", names.join(", "));
    Err(Problem::new(Code::Upgrading, detail).retry_after(RETRY_SECONDS))
}
