//! `quorate init`: writes all files of a secure cluster, and keeps them up to date.
//!
//! ```text
//! flags + DIR/cluster.toml ─▶ change of the plan ─▶ folders: authority, admin, each node, haproxy, prometheus ─▶ report
//! ```
//!
//! Invariants:
//! - Nothing is written before all input is checked. After any other failure, another run finishes the work.
//! - No secret, token or edit is overwritten. A key is replaced only with its certificate, and only if that is ours.
//! - A directory is called complete only if no file in it is missing, stale or about to expire.
//! - The authority's key and the admin's token are in no node's folder.
//!
//! The command keeps no record of what it has written. It compares the files with the plan, so that directories of
//! every release and edits by hand work alike.

mod certificates;
mod change;
mod directory;
mod folders;
mod host;
mod node_file;
mod plan;
mod report;
mod secrets;
mod successor;
mod templates;
mod unit;

use super::{Failure, args::key_value, output, program::Examples};
use change::Change;
use directory::Directory;
use host::Host;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  quorate init shop --node n1=10.0.0.1 --node n2=10.0.0.2 --node n3=10.0.0.3
  quorate init shop --node n4=10.0.0.4 --set node.owner_priority=0      later: the folder of one more node
  quorate init shop --move n3=10.0.0.6                                  another machine takes the place of n3
  quorate init shop --renew                                             once a year: new certificates
Copy each node's folder to its machine, and run there:
  quorate node --config FOLDER/node.toml --data-dir DATA
Nodes use port 7101 (TCP and UDP) among themselves, and 8080 for HTTPS. The command changes only files in DIR, and keeps
your edits. It names the files to copy, and those that are stale, expired or missing.")]
pub(super) struct Init {
    /// Directory for the folders; keep it, and keep it secret
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// A node's name, and the host name or IP address of its machine; may be repeated
    #[arg(long = "node", value_name = "NAME=HOST", value_parser = plan::named_host)]
    nodes: Vec<(String, Host)>,
    /// Give a node another host, in all files; may be repeated
    #[arg(long = "move", value_name = "NAME=HOST", value_parser = plan::named_host)]
    moves: Vec<(String, Host)>,
    /// Take a node out of all files, and delete its folder; may be repeated
    #[arg(long = "remove", value_name = "NAME", value_parser = plan::node_name)]
    removals: Vec<String>,
    /// Replace the certificates by new ones from the same authority
    #[arg(long)]
    renew: bool,
    /// Write the successor of the cluster in this directory, with its settings, authority and tokens, and a new secret
    #[arg(long, value_name = "OLD_DIR", conflicts_with_all = ["moves", "removals", "renew"])]
    like: Option<PathBuf>,
    /// A host name or IP address at which clients reach HAProxy, for its certificate; may be repeated
    #[arg(long, value_name = "HOST")]
    balancer: Vec<Host>,
    /// A setting for all nodes, as in storage.state_engine=sled; may be repeated. Keys of `node` apply only to the nodes
    /// that this command adds. Without --node, it changes the files of the existing nodes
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
    let mut dir = Directory::new(&args.dir);
    let mut change = Change::of(args, &dir)?;
    folders::write(&mut dir, &mut change)?;
    output::answer(&if args.json { report::json(&dir, &change) } else { report::text(&dir, &change, examples) })?;
    // The folders of added nodes work, whatever is wrong with the others.
    let failure = if change.added().is_empty() { dir.errors.pop() } else { None };
    for problem in dir.warnings.iter().chain(&dir.errors) {
        output::note(&format!("warning: {problem}"));
    }
    failure.map_or(Ok(()), |text| Err(Failure::operation(text)))
}
