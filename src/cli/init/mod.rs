//! `quorate init`: writes all files of a secure cluster.
//!
//! ```text
//! flags + DIR/cluster.toml ─▶ plan ─▶ folders: authority, admin, one for each node, haproxy, prometheus
//! ```
//!
//! Invariants:
//! - Nothing is written before all input is checked.
//! - No key, secret, token or edited file is overwritten. So the command can be repeated after any failure.
//! - The authority's key and the admin's token are in no node's folder.

mod folders;
mod plan;
mod templates;

use super::{Failure, args::key_value, output, program::Examples};
use crate::config::{Override, given_values};
use plan::{Host, Plan};
use quorate_telemetry::__private::program;
use std::path::PathBuf;
use templates::{BALANCER_PORT, quoted};

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  quorate init shop --node n1=10.0.0.1 --node n2=10.0.0.2 --node n3=10.0.0.3
  quorate init shop --node n4=10.0.0.4 --set node.owner_priority=0      later: the folder of one more node
Copy each node's folder to its machine, and run there:
  quorate node --config FOLDER/node.toml --data-dir DATA
Nodes use port 7101 (TCP and UDP) among themselves, and 8080 for HTTPS. The command writes the files that are missing,
and never overwrites a key.")]
pub(super) struct Init {
    /// Directory for the folders; keep it, and keep it secret
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// A node's name, and the host name or IP address of its machine; may be repeated
    #[arg(long = "node", value_name = "NAME=HOST", value_parser = plan::named_host)]
    nodes: Vec<(String, Host)>,
    /// A host name or IP address at which clients reach HAProxy, for its certificate; may be repeated
    #[arg(long, value_name = "HOST")]
    balancer: Vec<Host>,
    /// A setting for all nodes, as in storage.state_engine=sled; may be repeated. Keys of `node` apply only to the nodes
    /// that this command adds
    #[arg(long, value_name = "SECTION.KEY=VALUE", value_parser = key_value)]
    set: Vec<(String, String)>,
    /// A file (TOML) with such settings, which keeps secrets off the command line
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

pub(super) fn run(args: &Init, examples: Examples) -> Result<(), Failure> {
    let overrides = args.set.iter().map(|(key, value)| Override::new(key, value, "--set")).collect();
    let settings = given_values(args.config.as_deref(), overrides)?;
    let before = Plan::read(&args.dir)?;
    let mut plan = before.clone();
    plan.extend(&args.nodes, &args.balancer, settings)?;
    let written = folders::write(&args.dir, &before, &mut plan)?;
    if args.json {
        let node = |node: &plan::Node| serde_json::json!({"name": node.name, "folder": args.dir.join(&node.name).to_string_lossy(), "url": node.url()});
        let nodes: Vec<_> = plan.nodes.iter().map(node).collect();
        return output::answer(&serde_json::json!({"nodes": nodes, "written": written}).to_string());
    }
    output::answer(&next_steps(
        &quoted(&args.dir.components().collect::<PathBuf>()),
        &before,
        &plan,
        &written,
        examples,
    ))
}

fn next_steps(dir: &str, before: &Plan, plan: &Plan, written: &[String], examples: Examples) -> String {
    let program = program::name();
    let added = &plan.nodes[before.nodes.len()..];
    if written.is_empty() {
        return format!("{dir} is complete, and nothing was written.");
    }
    if added.is_empty() {
        return format!("These files in {dir} are new. Copy them to their machines:\n  {}", written.join("\n  "));
    }
    let names = added.iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(", ");
    let done = if before.nodes.is_empty() { "has a new cluster of" } else { "now also has" };
    let mut text = format!(
        "{dir} {done} {names}. Keep this directory, and keep it secret: you need it to add nodes.\n\n\
         1. Copy each node's folder to its machine, and start the node there. Open port 7101 (TCP and UDP) to the other\n   \
         nodes, and port 8080 to clients. For systemd, see {program}.service in the folder.\n"
    );
    for plan::Node { name, host, .. } in added {
        text += &format!("     on {host}:  {program} node --config {name}/node.toml --data-dir {name}-data\n");
    }
    text += &format!("2. Check the cluster from here:\n     source {dir}/admin/env\n     {program} status\n");
    if !before.nodes.is_empty() {
        return text + "3. Give HAProxy and Prometheus their new files, and reload them.";
    }
    text + &format!(
        "3. Give each program a token with the least rights:\n     \
         {program} tokens create {}\n\
         4. If you want a load balancer (HTTPS and gRPC on port {BALANCER_PORT}) and monitoring:\n     \
         haproxy -f {dir}/haproxy/haproxy.cfg\n     \
         prometheus --config.file {dir}/prometheus/prometheus.yml",
        examples.token
    )
}
