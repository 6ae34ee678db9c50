//! The arguments of the commands that every program has. The doc comments of commands and flags are the help text.

use super::{Failure, credentials::Credentials, write::Key};
use crate::config::Override;
use clap::{ArgAction, ArgMatches, Subcommand};
use std::{path::PathBuf, time::Duration};

/// Commands that an included app adds to the program.
pub(super) struct AddedCommands {
    pub augment: fn(clap::Command) -> clap::Command,
    pub has: fn(&str) -> bool,
    pub run: fn(&ArgMatches) -> Result<Result<(), Failure>, clap::Error>,
}

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Start a whole cluster on this machine
    Dev(Dev),
    /// Write all files of a secure cluster: a folder for each node, for HAProxy and for Prometheus
    Init(super::init::Init),
    /// Create, list or revoke access tokens while the cluster runs
    Tokens(super::tokens::Tokens),
    /// Run one node
    Node(Node),
    /// Show the state of a node, and the shards without a quorum or with missing replicas; fails if there are any
    Status(Operator),
    /// Check that a node is ready and reaches the majority (needs no access token); with several addresses, all of them
    Ready(Target),
    /// List the nodes of the cluster
    Members(Operator),
    /// Make the node at --url leave the cluster permanently
    Leave(Leave),
    /// Make another node leave the cluster permanently; it may be down
    Remove(Remove),
    /// List the shards: owner, replicas, progress
    Shards(Operator),
    /// Reshard the running cluster: give it more shards, so that more nodes can share the work
    Grow(super::grow::Grow),
    /// List the entities of a type, show one with its history, send it a command, or stop it
    Entity(super::entity::Entity),
    /// List the hosted actors, the consumers and the entities that have failed, or restart an actor
    Actors(super::actors::Actors),
    /// List the entities' jobs that have not ended (not the tasks of queues)
    Jobs(List),
    /// List, show, retry or discard dead letters: jobs, tasks and messages that were given up
    DeadLetters(DeadLetters),
    /// Stop all writes, timers and jobs of the cluster, or let them go on; reads and backups still work
    Hold(Hold),
    /// List the replicas of all shards, and show which of them are wrong
    Replicas(Operator),
    /// Overwrite one node's replica of a shard with the owner's data, when replicas differ and no majority agrees
    Refill(Refill),
    /// Write a consistent backup of the whole cluster to a file
    Backup(Backup),
    /// Restore a backup into a new cluster
    Restore(Restore),
    /// Write a backup from the data directory of one stopped node, and say what may be missing
    Salvage(Salvage),
    /// Check a configuration file, or show the configuration in effect
    Config(Config),
    /// Create a certificate authority, and with it the certificates for the links between nodes and for HTTPS
    Certs(Certs),
    /// Prove from receipts that no acknowledged write was lost
    Verify(Verify),
    /// Inject faults into a cluster under load, and check that it kept its guarantees
    Chaos(super::chaos::Chaos),
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Each node is a process of its own, so you can test failures:
  quorate dev                      three nodes: http://127.0.0.1:8080, :8081, :8082
  kill -9 PID                      of one of them (dev prints the PIDs): the others continue
  quorate shards --url http://127.0.0.1:8081
Ctrl-C drains the cluster. Its data stays in ./quorate-data, and the next `quorate dev` uses it.
The log of node i is ./quorate-data/ni/log.")]
pub(super) struct Dev {
    /// Number of nodes, up to 30
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=30))]
    pub nodes: u16,
    /// Directory for the data, logs and secret of the nodes
    #[arg(long, default_value = "./quorate-data", value_name = "DIR")]
    pub data_dir: PathBuf,
    /// HTTP address of the first node; the others use the ports after it
    #[arg(long, default_value = "127.0.0.1:8080", value_name = "HOST:PORT")]
    pub http: String,
    /// Cluster port (TCP and UDP) of the first node; the others use the ports after it
    #[arg(long, default_value_t = 7101, value_name = "PORT")]
    pub cluster_port: u16,
    /// Run a single node in memory, on loopback; a test can move its clock with POST /admin/v1/test/clock
    #[arg(long, conflicts_with_all = ["nodes", "data_dir", "cluster_port"])]
    pub test: bool,
    /// Ends the node of --test with the process that has started it
    #[arg(long, hide = true, requires = "test")]
    pub stop_on_stdin_eof: bool,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Each setting is also a key of the configuration file and an environment variable. A flag takes precedence
over the environment, the environment over the file, and the file over the default:
  --listen 10.0.0.1:7101  =  QUORATE__NODE__LISTEN=10.0.0.1:7101  =  [node] listen = \"10.0.0.1:7101\"

A cluster of one:
  quorate node --name a --listen 127.0.0.1:7101 --seeds 127.0.0.1:7101 --data-dir ./a
One of three (the same seeds, secret and tokens on each):
  quorate node --name a --listen 10.0.0.1:7101 --http 0.0.0.0:8080 --data-dir /var/lib/quorate \\
    --seeds 10.0.0.1:7101,10.0.0.2:7101,10.0.0.3:7101 --secret-file /etc/quorate/secret \\
    --set http.tokens=ops:admin:/etc/quorate/tokens/ops

SIGTERM or Ctrl-C drains the node: /readyz fails, and the node still serves requests for http.drain_delay (a
second signal ends this wait). It then finishes open requests, hands over its shards and exits with 0.")]
pub(super) struct Node {
    #[command(flatten)]
    pub settings: NodeSettings,
    /// Drain when stdin is closed: `quorate dev` uses this so that no node outlives it
    #[arg(long, hide = true)]
    pub drain_on_stdin_eof: bool,
    /// Let every HTTP client inject faults into this node's disk, clock and network (never in production)
    #[arg(long)]
    pub allow_faults: bool,
}

/// Flags that set configuration keys.
#[derive(Debug, Clone, Default, clap::Args)]
pub(super) struct NodeSettings {
    /// Configuration file (TOML)
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// The name of the node. It must be unique in the cluster, and the same at every start
    #[arg(long)]
    pub name: Option<String>,
    /// Address for the other nodes: TCP for links and UDP for gossip on one port
    #[arg(long, value_name = "HOST:PORT")]
    pub listen: Option<String>,
    /// Address of the HTTP interface
    #[arg(long, value_name = "HOST:PORT")]
    pub http: Option<String>,
    /// Address at which other nodes reach this one, if it differs from --listen (containers, NAT)
    #[arg(long, value_name = "HOST:PORT")]
    pub advertise: Option<String>,
    /// Rack or availability zone; replicas are spread over zones
    #[arg(long)]
    pub zone: Option<String>,
    /// Directory for all durable data; one per node
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<String>,
    /// Cluster addresses that a new node contacts; the same list on every node
    #[arg(long, value_name = "HOST:PORT,…")]
    pub seeds: Option<String>,
    /// Replace the node that had this name, if the directory is empty or was refused as an older copy
    #[arg(long)]
    pub replace: bool,
    /// File with the cluster's secret (create one: openssl rand -hex 32)
    #[arg(long, value_name = "FILE")]
    pub secret_file: Option<String>,
    /// Any other configuration key, as in --set replication.heartbeat=200ms; may be repeated
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE", action = ArgAction::Append, value_parser = key_value)]
    pub set: Vec<(String, String)>,
}

impl NodeSettings {
    pub fn overrides(&self) -> Vec<Override> {
        let named = [
            ("node.name", &self.name, "--name"),
            ("node.listen", &self.listen, "--listen"),
            ("node.http", &self.http, "--http"),
            ("node.advertise", &self.advertise, "--advertise"),
            ("node.zone", &self.zone, "--zone"),
            ("node.data_dir", &self.data_dir, "--data-dir"),
            ("node.seeds", &self.seeds, "--seeds"),
            ("cluster.secret_file", &self.secret_file, "--secret-file"),
        ];
        let named = named.into_iter().filter_map(|(key, value, flag)| Some(Override::new(key, value.clone()?, flag)));
        let replace = self.replace.then(|| Override::new("node.replace", "true", "--replace"));
        let set = self.set.iter().map(|(key, value)| Override::new(key, value, "--set"));
        named.chain(replace).chain(set).collect()
    }
}

pub(super) fn key_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if key.contains('.') => Ok((key.trim().to_owned(), value.trim().to_owned())),
        _ => Err("write SECTION.KEY=VALUE, as in replication.heartbeat=200ms".into()),
    }
}

/// The address of a running node, and how to authenticate.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct Target {
    /// Address of any node or of a proxy (http://… or https://…); of several, separated by commas, one that works is used
    #[arg(long, env = "QUORATE_URL", default_value = "http://127.0.0.1:8080")]
    pub url: String,
    #[command(flatten)]
    pub credentials: Credentials,
    /// How long to wait for a response
    #[arg(long, default_value = "10s", value_parser = duration, value_name = "DURATION")]
    pub timeout: Duration,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
  --url http://127.0.0.1:8081      ask another node
  export QUORATE_URL=http://…      use it for all later commands
  --token-file FILE                if the nodes require an access token (or QUORATE_TOKEN)
  --url https://… --ca-file FILE   if the nodes use HTTPS with an authority of your own (or QUORATE_CA_FILE)
  --json | jq                      for scripts")]
pub(super) struct Operator {
    #[command(flatten)]
    pub target: Target,
    /// Print the node's response as JSON
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
  quorate leave --url http://10.0.0.4:8080   that node's replicas move to other nodes, then it stops
Waits until the node has left. --timeout limits each request, not this wait. A node without access tokens accepts this
command only at a loopback address, so run it on that node, or run `quorate remove NAME` on another member.")]
pub(super) struct Leave {
    #[command(flatten)]
    pub key: Key,
    #[command(flatten)]
    pub operator: Operator,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
  quorate remove n3                permanently: its replicas move to other nodes, and its data directory cannot be used again
Do not remove a node to restart or upgrade it. Waits until the node has left.")]
pub(super) struct Remove {
    /// Its name, as `quorate members` lists it
    #[arg(value_name = "NODE")]
    pub name: String,
    #[command(flatten)]
    pub key: Key,
    #[command(flatten)]
    pub operator: Operator,
}

#[derive(Debug, clap::Args)]
#[command(
    mut_arg("timeout", |timeout| timeout.default_value("30s").help("How long to wait for a response, beyond --wait")),
    after_help = "\
  quorate hold                     writes get 503 `held`; timers, jobs, tells and leases of tasks wait
  quorate hold --off               the cluster goes on
The hold lasts through restarts. A backup of a held cluster has every acknowledged write, and is restored without the
hold. To migrate to a new cluster: hold, back up, restore, and stop the old one. For more shards, see `quorate grow`."
)]
pub(super) struct Hold {
    /// End the hold
    #[arg(long)]
    pub off: bool,
    /// How long jobs in progress may take to end; the others are interrupted and listed
    #[arg(long, default_value = "30s", value_parser = duration, value_name = "DURATION", conflicts_with = "off")]
    pub wait: Duration,
    #[command(flatten)]
    pub operator: Operator,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
  quorate refill 3 --node n2 --url http://n2:8080
The replica's present rows are deleted. A replica that differs from a majority is refilled without this command.")]
pub(super) struct Refill {
    /// The shard's number, as `quorate replicas` shows it
    pub shard: u16,
    /// The node whose replica is wrong; --url must lead to it
    #[arg(long, value_name = "NAME")]
    pub node: String,
    #[command(flatten)]
    pub operator: Operator,
}

/// A page of a list.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
  --limit 100                      more entries per page
  --starting-after ID              the page after this entry")]
pub(super) struct List {
    /// Maximum number of entries
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=100))]
    pub limit: u16,
    /// Id of the last entry of the previous page
    #[arg(long, value_name = "ID")]
    pub starting_after: Option<String>,
    #[command(flatten)]
    pub operator: Operator,
}

#[derive(Debug, clap::Args)]
pub(super) struct DeadLetters {
    #[command(subcommand)]
    pub command: DeadLettersCommand,
}

#[derive(Debug, Subcommand)]
pub(super) enum DeadLettersCommand {
    /// List the jobs, tasks and messages that were given up
    List(List),
    /// Show dead letters with their payloads
    Show(Letters),
    /// Retry dead letters, each with its full number of attempts
    Retry(Letters),
    /// Delete dead letters permanently
    Discard(Letters),
}

#[derive(Debug, clap::Args)]
pub(super) struct Letters {
    /// Ids from `quorate dead-letters list`, as in `dl_3_17`; they are processed one after the other
    #[arg(value_name = "ID", required = true)]
    pub ids: Vec<String>,
    #[command(flatten)]
    pub key: Key,
    #[command(flatten)]
    pub operator: Operator,
}

#[derive(Debug, clap::Args)]
#[command(
    mut_arg("timeout", |timeout| timeout.default_value("1m").help("Maximum time without data from the node")),
    after_help = "\
  quorate backup monday.qb                        one file
  quorate backup /backups/                        a store: each further backup adds only what has changed
  quorate backup s3://shop-backups/quorate        the same in a bucket; AWS_ACCESS_KEY_ID, AWS_ENDPOINT_URL, … as usual
  quorate backup verify s3://shop-backups/quorate reads the latest one to its end
The cluster keeps serving; writes wait for a moment. An incomplete backup is never kept, and an existing file never
overwritten. Protect backups like a data directory: they contain the secrets of webhooks. `quorate restore` restores
one into a new cluster. Nodes take backups by themselves with `backup.to` in their configuration.",
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true
)]
pub(super) struct Backup {
    #[command(subcommand)]
    pub command: Option<BackupCommand>,
    /// A new file, or a store of backups: a directory, or s3://BUCKET/PREFIX
    #[arg(value_name = "FILE|STORE", required = true)]
    pub to: Option<String>,
    #[command(flatten)]
    pub operator: Operator,
}

#[derive(Debug, Subcommand)]
pub(super) enum BackupCommand {
    /// List the backups in a store
    List {
        /// A directory, or s3://BUCKET/PREFIX
        #[arg(value_name = "STORE")]
        store: String,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Read a backup to its end, and check every byte
    Verify {
        #[command(flatten)]
        source: BackupSource,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Let the cluster go on with its `backup.to`, although that has lost the earlier backups
    AcceptStore {
        #[command(flatten)]
        operator: Operator,
    },
}

#[derive(Debug, clap::Args)]
pub(super) struct BackupSource {
    /// A file or a store that `quorate backup` wrote
    #[arg(value_name = "FILE|STORE")]
    pub from: String,
    /// A backup from `quorate backup list`; without it, the latest one
    #[arg(long, value_name = "NAME")]
    pub backup: Option<String>,
    /// The latest backup of this cluster, if the store has several: its id, or the first characters of it
    #[arg(long, value_name = "ID", conflicts_with = "backup")]
    pub cluster: Option<String>,
}

#[derive(Debug, clap::Args)]
#[command(
    mut_arg("timeout", |timeout| timeout.default_value("5m").help("Maximum time without progress")),
    mut_arg("from", |from| from.required(false).required_unless_present("accept")),
    mut_arg("backup", |backup| backup.requires("from")),
    mut_arg("cluster", |cluster| cluster.requires("from")),
    after_help = "\
  quorate restore monday.qb --url http://10.1.0.1:8080
  quorate restore s3://shop-backups/quorate --backup 2026-12-24T03-00-00Z-1f2e3d4c
  quorate restore s3://shop-backups/quorate --cluster 0c5c1bd0      if the store has the backups of several clusters
  quorate restore --accept gateway.kind                             after a restore: payments may use this gateway
Restores into a NEW cluster without data. The number of its shards may differ. Checks the whole backup before it
sends anything. The cluster serves no requests until the restore is complete. To continue after an
interruption, repeat the command. Make sure that the old cluster never runs again: both would send the same effects.
Then it repeats the erasures that the backup lacks, from the record in its store, or for a file in the cluster's `backup.to`.
It lists the shared settings that differ from the backup's, and the tokens and webhook endpoints, which are suspended."
)]
pub(super) struct Restore {
    #[command(flatten)]
    pub source: Option<BackupSource>,
    /// The store with the record of erasures (the old `backup.to`), if it is neither the backup's nor this cluster's
    #[arg(long, value_name = "STORE", requires = "from")]
    pub erasures: Option<String>,
    /// Let the work go on that waits because this setting differs from the backup's; also alone, after the restore
    #[arg(long, value_name = "KEY")]
    pub accept: Option<String>,
    #[command(flatten)]
    pub operator: Operator,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
  quorate salvage /var/lib/quorate /mnt/rescue/last.qb
  quorate restore /mnt/rescue/last.qb --url http://10.1.0.1:8080
The last resort when a majority of the disks is lost. The node must be stopped. Its directory is only read: the command
works on a temporary copy beside FILE, which needs as much space as the directory. One node may lack the last writes,
and whole shards if the cluster has more nodes than replicas: read the warnings.")]
pub(super) struct Salvage {
    /// The `node.data_dir` of the node
    #[arg(value_name = "DATA_DIR")]
    pub data_dir: PathBuf,
    /// A new file, outside of that directory
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct Config {
    #[command(subcommand)]
    pub command: ConfigCommand,
}

#[derive(Debug, Subcommand)]
pub(super) enum ConfigCommand {
    /// Check a file: prints one problem per line; exit code 2 if there is one
    #[command(after_help = "  quorate config check cluster-config/node-1.toml")]
    Check {
        /// Configuration file (TOML)
        file: PathBuf,
        /// Print the problems as JSON
        #[arg(long)]
        json: bool,
    },
    /// Show every key with its value and the source of that value; secrets are redacted
    #[command(after_help = "\
  quorate config show                                    every key and its default
  quorate config show --config node.toml --name b        what `quorate node` would run with
  QUORATE__CLUSTER__SHARDS=32 quorate config show        with an environment variable")]
    Show {
        #[command(flatten)]
        settings: Box<NodeSettings>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Each node proves its name on its links to the others if every node has a certificate of the same
authority:
  quorate certs init                         once, on a machine where ca.key stays secret
  quorate certs node n1                      for each node, by its name
  quorate node --name n1 --set transport.tls.ca_file=ca.crt \\
    --set transport.tls.certificate_file=n1.crt --set transport.tls.key_file=n1.key …")]
pub(super) struct Certs {
    #[command(subcommand)]
    pub command: CertsCommand,
}

#[derive(Debug, Subcommand)]
pub(super) enum CertsCommand {
    /// Create the cluster's certificate authority: ca.crt for every node, and ca.key, which no node gets
    Init {
        #[command(flatten)]
        place: CertsPlace,
        /// Validity in days
        #[arg(long, default_value_t = 3650, value_parser = days())]
        days: u32,
    },
    /// Create the certificate of a node: NAME.crt and NAME.key
    #[command(after_help = "\
  quorate certs node n1 --overwrite          renews it before it expires; the node reads the new one automatically")]
    Node {
        /// Its name, as in `node.name`
        name: String,
        #[command(flatten)]
        place: CertsPlace,
        /// Validity in days; the certificate never outlasts its certificate authority
        #[arg(long, default_value_t = 365, value_parser = days())]
        days: u32,
        /// Replace an existing certificate
        #[arg(long)]
        overwrite: bool,
    },
    /// Create a certificate for HTTPS: https.crt and https.key, for `http.tls` of every node
    #[command(after_help = "\
  quorate certs https 10.0.0.1 10.0.0.2 10.0.0.3 shop.example
Clients must trust the authority: --ca-file ca.crt of this program, --cacert ca.crt of curl.")]
    Https {
        /// Host names and IP addresses in the URLs that clients use
        #[arg(value_name = "HOST", required = true)]
        hosts: Vec<String>,
        #[command(flatten)]
        place: CertsPlace,
        /// Validity in days; the certificate never outlasts its certificate authority
        #[arg(long, default_value_t = 365, value_parser = days())]
        days: u32,
        /// Replace an existing certificate
        #[arg(long)]
        overwrite: bool,
    },
}

#[derive(Debug, clap::Args)]
pub(super) struct CertsPlace {
    /// Directory of the files
    #[arg(long, value_name = "DIR", default_value = "./certs")]
    pub dir: PathBuf,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Up to one hundred years.
fn days() -> clap::builder::RangedI64ValueParser<u32> {
    clap::value_parser!(u32).range(1..=36_500)
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Every response to a write has the header `x-receipt`. Save the receipts, one per line: as plain text, as a JSON
string, or as the field `receipt` of a JSON object. A write is proven if a majority of its shard's replicas has
it. Receipts older than shard.receipts_kept cannot be checked.
  quorate verify r.jsonl
  quorate verify r.jsonl --urls http://10.0.0.1:8080,http://10.0.0.2:8080,http://10.0.0.3:8080
Exit codes: 0 all are proven · 1 some are lost or contradicted · 2 the file is not a list of receipts
            3 not enough replicas answered")]
pub(super) struct Verify {
    /// File with one receipt per line (`-`: stdin)
    #[arg(value_name = "RECEIPTS.jsonl")]
    pub file: PathBuf,
    /// Nodes, separated by commas or repeated. If there is only one, all nodes that it knows are used
    #[arg(
        long = "url",
        visible_alias = "urls",
        env = "QUORATE_URL",
        value_delimiter = ',',
        default_value = "http://127.0.0.1:8080"
    )]
    pub urls: Vec<String>,
    #[command(flatten)]
    pub credentials: Credentials,
    /// How long to wait for each response
    #[arg(long, default_value = "10s", value_parser = duration, value_name = "DURATION")]
    pub timeout: Duration,
    /// How long to wait for replicas that are behind or down
    #[arg(long, default_value = "10s", value_parser = duration, value_name = "DURATION")]
    pub wait: Duration,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

pub(super) fn duration(text: &str) -> Result<Duration, String> {
    // Uses humantime through humantime_serde, which avoids a direct dependency.
    let value = serde_json::Value::String(text.to_owned());
    humantime_serde::deserialize(value).map_err(|_| "write a number with a unit, as in 500ms, 10s or 2m".into())
}

/// Parses the words after the name of a command.
#[cfg(test)]
pub(super) fn parse<A: clap::Args>(words: &[&str]) -> A {
    let command = A::augment_args(clap::Command::new("test").no_binary_name(true));
    A::from_arg_matches(&command.try_get_matches_from(words).expect("valid words")).expect("valid arguments")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_become_overrides_that_name_them() {
        let node: Node = parse(&["--name", "a", "--set", "cluster.shards=4"]);
        let expected = [Override::new("node.name", "a", "--name"), Override::new("cluster.shards", "4", "--set")];
        assert_eq!(node.settings.overrides(), expected);
    }

    #[test]
    fn durations_have_units() {
        assert_eq!(duration("1500ms"), Ok(Duration::from_millis(1500)));
        assert!(duration("10").is_err());
    }
}
