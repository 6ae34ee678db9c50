//! The arguments of `quorate chaos`. The doc comments in this file are the help text.

use crate::cli::args::duration;
use clap::ValueEnum;
use std::{path::PathBuf, time::Duration};

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Starts nodes on this machine, sends load, injects faults and ends them, waits until the cluster is idle, and
checks its guarantees. Exit code 0: every checker decided and found no violation. The same seed gives
the same schedule.
  quorate chaos                                      kill, pause and partition for one minute
  quorate chaos --faults all --duration 3m --nodes 5
  quorate chaos --plan cluster-config/chaos/disks.toml
  quorate chaos --load ./load.sh --worker ./worker.sh --check ./check.sh
  quorate chaos --binary ./app-v1 --next-binary ./app-v2 --load ./load.sh --check ./check.sh
A shell runs your commands, with the addresses of all nodes in QUORATE_URL, separated by commas.
Faults: kill kill-owner kill-all pause suspend partition partition-one-way partition-partial loss
  delay reorder duplicate reset slow-disk full-disk nearly-full-disk failed-fsync torn-write
  flip-bytes wipe restored-copy clock-jump few-files rolling-restart restart-loop leave
  new-addresses stranger-at-seed cut-link during-install during-purge during-leave during-join
  kill-worker (with --worker), overload (which `all` leaves out)
  (docs/operate/chaos.md describes each)")]
pub(in crate::cli) struct Chaos {
    /// Number of nodes, 3 to 9 [default: 3]
    #[arg(long)]
    pub nodes: Option<u16>,
    /// How long the load lasts at least [default: 60s]
    #[arg(long, value_parser = duration)]
    pub duration: Option<Duration>,
    /// Kinds of faults, separated by commas, or `all` [default: kill,pause,partition, and kill-worker with --worker]
    #[arg(long, value_name = "KIND,…")]
    pub faults: Option<String>,
    /// Seed of the fault schedule [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Your own load, instead of the built-in one; it gets SIGTERM when the faults have ended
    #[arg(long, value_name = "COMMAND")]
    pub load: Option<String>,
    /// Your worker, which runs until the check has ended; the fault kill-worker kills it and starts it again
    #[arg(long, value_name = "COMMAND")]
    pub worker: Option<String>,
    /// Your check, which runs once the load has ended and the cluster is idle; it must exit with 0
    #[arg(long, value_name = "COMMAND")]
    pub check: Option<String>,
    /// Clients of the built-in load, each with one request in flight [default: 16]
    #[arg(long)]
    pub clients: Option<usize>,
    /// How network faults are caused
    #[arg(long, value_enum, default_value = "auto")]
    pub network: ChaosNetwork,
    /// The network namespace that this process left for the run's own
    #[arg(long, hide = true, value_name = "NET")]
    pub left_network: Option<String>,
    /// A plan file (TOML); flags override it
    #[arg(long, value_name = "FILE")]
    pub plan: Option<PathBuf>,
    /// The program that the nodes run, such as another build [default: this one]
    #[arg(long, value_name = "FILE")]
    pub binary: Option<PathBuf>,
    /// A second build: the run deploys it on one node, takes it back, and then rolls it out to all nodes
    #[arg(long, value_name = "FILE")]
    pub next_binary: Option<PathBuf>,
    /// Directory for report.json, report.html and the history
    #[arg(long, value_name = "DIR", default_value = "./chaos-report")]
    pub report: PathBuf,
}

/// The way in which `quorate chaos` causes network faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum ChaosNetwork {
    /// A namespace if possible, else the proxy; always the proxy with commands of your own
    Auto,
    /// A proxy on loopback, without privileges
    Proxy,
    /// A separate network namespace, where nft drops packets; needs unshare, ip and nft, and root or user namespaces
    Namespace,
}
