//! RELEASED-IS-FOREVER: the shop writes the commands and events of a format only when every member can read them.
//!
//! Requests that an older format can express keep its bytes, so they work throughout a rolling upgrade.
//!
//! An entity does not know the versions of the members. So routes and job handlers check them before they send a command
//! of format 4, and an entity uses that format only because of such a command.

use quorate_http::problem::{Code, Problem};
use quorate_runtime::Cluster;

/// Nodes with this protocol version read format 3.
const PROTOCOL: u16 = 3;
/// Nodes with this protocol version read format 4.
const PROTOCOL_4: u16 = 4;
const RETRY_SECONDS: u32 = 5;

/// True if every member reads format 3.
pub fn is_reached(cluster: &Cluster) -> bool {
    cluster.common_protocol() >= PROTOCOL
}

/// True if every member reads format 4.
pub fn is_4_reached(cluster: &Cluster) -> bool {
    cluster.common_protocol() >= PROTOCOL_4
}

/// Refuses a request that needs format 3 while a member cannot read it. `what` names the feature.
pub fn require(cluster: &Cluster, what: &str) -> Result<(), Problem> {
    require_protocol(cluster, PROTOCOL, what)
}

/// Like [`require`], for format 4.
pub fn require_4(cluster: &Cluster, what: &str) -> Result<(), Problem> {
    require_protocol(cluster, PROTOCOL_4, what)
}

fn require_protocol(cluster: &Cluster, protocol: u16, what: &str) -> Result<(), Problem> {
    if cluster.common_protocol() >= protocol {
        return Ok(());
    }
    let behind = cluster.members().into_iter().filter(|member| member.protocol.is_none_or(|own| own < protocol));
    let names: Vec<_> = behind.map(|member| member.name).collect();
    let detail = format!("{what} needs the new version on all nodes; not known to run it: {}", names.join(", "));
    Err(Problem::new(Code::Upgrading, detail).retry_after(RETRY_SECONDS))
}
