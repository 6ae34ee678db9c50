//! Measures hosted actors beside plain ractor and ractor_cluster: asks per second, memory, and a singleton's failover.
//!
//! The program starts itself again for the other nodes, and for each measurement of memory.

#![allow(clippy::disallowed_methods, reason = "a benchmark joins its tasks, or ends them with its runtime")]
#![allow(clippy::print_stdout, reason = "it prints its results")]

/// As the command has it.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

use anyhow::{Context as _, Result};
use quorate::prelude::*;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort, pg};
use ractor_cluster::{NodeServer, NodeServerMessage, RactorClusterMessage};
use std::{
    net::{Ipv4Addr, TcpListener},
    path::Path,
    process::Stdio,
    time::{Duration, Instant},
};
use tokio::{
    process::{Child, Command},
    signal::unix::{SignalKind, signal},
    task::JoinSet,
    time::sleep,
};

const CALLERS: usize = 64;
const ROUNDS: usize = 5;
const ROUND: Duration = Duration::from_secs(1);
const IDLE_ACTORS: usize = 100_000;
/// One of these singletons runs on another node than the callers.
const IDS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
const POLL: Duration = Duration::from_millis(10);

/// Replies with the id of its process.
struct Echo;

#[derive(RactorClusterMessage)]
enum Message {
    #[rpc]
    Ask(u64, RpcReplyPort<u32>),
}

impl Actor for Echo {
    type Msg = Message;
    type State = u32;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Message>, (): ()) -> Result<u32, ActorProcessingErr> {
        Ok(std::process::id())
    }

    async fn handle(
        &self,
        _: ActorRef<Message>,
        Message::Ask(_, reply): Message,
        id: &mut u32,
    ) -> Result<(), ActorProcessingErr> {
        _ = reply.send(*id);
        Ok(())
    }
}

impl Hosted for Echo {
    const NAME: &'static str = "echo";
    type Request = u64;
    type Reply = u32;

    fn message(number: u64, reply: RpcReplyPort<u32>) -> Message {
        Message::Ask(number, reply)
    }
}

/// Counts its commands.
struct Tally;

impl Entity for Tally {
    const TYPE: &'static str = "tally";
    type State = u64;
    type Command = ();
    type Event = ();
    type Reply = ();
    type Rejection = String;

    fn decide(_: &u64, (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![()], ())
    }

    fn evolve(count: &mut u64, (): &()) {
        *count += 1;
    }
}

#[derive(Clone)]
enum Target {
    Plain(ActorRef<Message>),
    Entity(Cluster),
    Hosted(quorate::cluster::HostedRef<Echo>),
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["memory", side] => println!("{}", bytes_per_actor(side == "hosted").await?),
        ["runtimes"] => compare_runtimes().await?,
        ["node", number, dir, seeds] => {
            let cluster = node(number.parse()?, dir, seeds).await?;
            signal(SignalKind::terminate())?.recv().await;
            cluster.shutdown().await;
        }
        ["ractor", port] => {
            let _server = ractor_node("remote", port.parse()?).await?;
            pg::join("echo".into(), vec![plain().await?.get_cell()]);
            std::future::pending().await
        }
        _ => tokio::time::timeout(Duration::from_secs(300), Box::pin(measure_all())).await??,
    }
    Ok(())
}

async fn measure_all() -> Result<()> {
    let cluster = one_node().await?;
    compare("local asks per second", plain().await?, Target::Hosted(cluster.actor("a"))).await;
    cluster.shutdown().await;
    let mut bytes = Vec::new();
    for side in ["hosted", "plain"] {
        let output = start(&["memory", side])?.wait_with_output().await?;
        bytes.push(String::from_utf8(output.stdout)?.trim().parse()?);
    }
    show("bytes per idle actor", bytes[0], bytes[1]);
    compare_runtimes().await?;
    three_nodes("TERM").await?;
    three_nodes("KILL").await
}

/// Ends the node of a singleton with this signal. Before SIGTERM, it measures remote asks.
async fn three_nodes(signal: &str) -> Result<()> {
    let temporary = tempfile::tempdir()?;
    let dir = &temporary.path().display().to_string();
    let seeds = &[free_port()?, free_port()?, free_port()?].map(|port| format!("127.0.0.1:{port}")).join(",");
    let _others = [start(&["node", "1", dir, seeds])?, start(&["node", "2", dir, seeds])?];
    let cluster = node(0, dir, seeds).await?;
    cluster.ready(Duration::from_secs(60)).await?;
    // The shards go to their preferred owners.
    sleep(Duration::from_secs(6)).await;
    let mut remote = None;
    for actor in IDS.map(|id| cluster.actor::<Echo>(id)) {
        let process = actor.ask(0).await?;
        if process != std::process::id() {
            remote = Some((actor, process));
        }
    }
    let (actor, process) = remote.context("all singletons run here")?;
    if signal == "TERM" {
        let (_peer, plain) = remote_plain().await?;
        compare("remote asks per second", plain, Target::Hosted(actor.clone())).await;
    }
    let began = Instant::now();
    Command::new("sh").args(["-c", &format!("kill -{signal} {process}")]).status().await?;
    while actor.ask(0).await.unwrap_or(process) == process {
        sleep(POLL).await;
    }
    println!("a singleton is back {:.2?} after SIG{signal}", began.elapsed());
    cluster.shutdown().await;
    Ok(())
}

/// Compares nodes that have their own runtime with nodes that share that of the app.
async fn compare_runtimes() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let own = pair(&dir.path().join("own"), |builder| builder).await?;
    let shared =
        pair(&dir.path().join("shared"), |builder| builder.map_runtime(quorate_runtime::Builder::share_runtime))
            .await?;
    let targets = |[owner, other]: &[Cluster; 2]| {
        [Target::Hosted(owner.actor("a")), Target::Hosted(other.actor("a")), Target::Entity(owner.clone())]
    };
    let names = ["local asks per second", "remote asks per second", "commands per second"];
    for (name, sides) in names.into_iter().zip(targets(&own).into_iter().zip(targets(&shared))) {
        let [own, shared] = rates(sides.into()).await;
        println!("{name:24} own runtime {own:8}  shared {shared:8}  ratio {:.2}", own as f64 / shared as f64);
    }
    for cluster in own.iter().chain(&shared) {
        cluster.shutdown().await;
    }
    Ok(())
}

/// Two nodes with a network in this process. The first one owns the only shard.
async fn pair(dir: &Path, change: fn(Builder) -> Builder) -> Result<[Cluster; 2]> {
    let seeds = [free_port()?, free_port()?].map(|port| format!("127.0.0.1:{port}"));
    let start = |number: usize| {
        let mut config = Config::for_node(format!("n{number}"), dir.join(number.to_string()));
        config.node.listen = seeds[number].clone();
        config.node.seeds = seeds.to_vec();
        config.cluster.shards = 1;
        change(Cluster::builder(config).entity::<Tally>().actor(Hosting::on_demand(), |_| (Echo, ()))).start()
    };
    let pair = [start(0).await?, start(1).await?];
    for cluster in &pair {
        cluster.ready(Duration::from_secs(60)).await?;
    }
    pair[0].take_shards(Duration::from_secs(300)).await?;
    Ok(pair)
}

async fn compare(name: &str, plain: ActorRef<Message>, hosted: Target) {
    let [hosted, plain] = rates([hosted, Target::Plain(plain)]).await;
    show(name, hosted, plain);
}

/// The sides take turns. Each figure is the median of its rounds.
async fn rates(targets: [Target; 2]) -> [u64; 2] {
    let mut sides = targets.map(|target| (target, Vec::new()));
    for _ in 0..ROUNDS {
        for (target, rates) in &mut sides {
            let end = Instant::now() + ROUND;
            let callers: JoinSet<_> = (0..CALLERS).map(|_| target.clone().ask_until(end)).collect();
            rates.push(callers.join_all().await.into_iter().sum::<u64>() / ROUND.as_secs());
            rates.sort_unstable();
        }
    }
    sides.map(|(_, rates)| rates[ROUNDS / 2])
}

fn show(name: &str, hosted: u64, plain: u64) {
    println!("{name:24} hosted {hosted:8}  plain {plain:8}  ratio {:.2}", hosted as f64 / plain as f64);
}

impl Target {
    async fn ask(&self, number: u64) {
        let is_answered = match self {
            Self::Plain(actor) => ractor::call!(actor, Message::Ask, number).is_ok(),
            Self::Hosted(actor) => actor.ask(number).await.is_ok(),
            Self::Entity(cluster) => cluster.entity::<Tally>(IDS[number as usize % IDS.len()]).ask(()).await.is_ok(),
        };
        assert!(is_answered, "a request has failed");
    }

    async fn ask_until(self, end: Instant) -> u64 {
        let mut count = 0;
        while Instant::now() < end {
            self.ask(count).await;
            count += 1;
        }
        count
    }
}

async fn bytes_per_actor(is_hosted: bool) -> Result<usize> {
    let cluster = one_node().await?;
    let before = resident_bytes()?;
    for id in 0..IDLE_ACTORS {
        let target =
            if is_hosted { Target::Hosted(cluster.actor(id.to_string())) } else { Target::Plain(plain().await?) };
        target.ask(0).await;
    }
    Ok((resident_bytes()? - before) / IDLE_ACTORS)
}

fn resident_bytes() -> Result<usize> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB")).context("no VmRSS")?;
    Ok(kib.trim().parse::<usize>()? << 10)
}

async fn plain() -> Result<ActorRef<Message>> {
    Ok(Actor::spawn(None, Echo, ()).await?.0)
}

async fn remote_plain() -> Result<(Child, ActorRef<Message>)> {
    let port = free_port()?;
    let peer = start(&["ractor", &port.to_string()])?;
    let server = ractor_node("local", 0).await?;
    while ractor_cluster::client_connect(&server, (Ipv4Addr::LOCALHOST, port)).await.is_err() {
        sleep(POLL).await;
    }
    loop {
        match pg::get_members(&"echo".to_owned()).pop() {
            Some(actor) => return Ok((peer, actor.into())),
            None => sleep(POLL).await,
        }
    }
}

async fn ractor_node(name: &str, port: u16) -> Result<ActorRef<NodeServerMessage>> {
    let server = NodeServer::new(port, "cookie".into(), name.into(), "127.0.0.1".into(), None, None);
    Ok(Actor::spawn(None, server.with_listen_addr(Ipv4Addr::LOCALHOST.into()), ()).await?.0)
}

async fn one_node() -> Result<Cluster> {
    Ok(Cluster::in_memory(1).actor(Hosting::on_demand(), |_| (Echo, ())).start().await?)
}

async fn node(number: usize, dir: &str, seeds: &str) -> Result<Cluster> {
    let mut config = Config::default();
    config.node.name = format!("n{number}");
    config.node.data_dir = format!("{dir}/{number}").into();
    config.node.seeds = seeds.split(',').map(str::to_owned).collect();
    config.node.listen = config.node.seeds[number].clone();
    Ok(Cluster::builder(config).actor(Hosting::always(IDS), |_| (Echo, ())).start().await?)
}

fn start(arguments: &[&str]) -> Result<Child> {
    Ok(Command::new(std::env::current_exe()?).args(arguments).stdout(Stdio::piped()).kill_on_drop(true).spawn()?)
}

fn free_port() -> Result<u16> {
    Ok(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port())
}
