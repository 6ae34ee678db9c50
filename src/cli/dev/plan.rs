//! The addresses and directories of the nodes.

use crate::{
    cli::{Failure, args, program::Examples, shell::quoted},
    config::default_shards,
};
use quorate_chaos::local::{self, Node};
use quorate_storage as storage;
use quorate_telemetry::__private::program;
use std::{
    fs, io,
    net::{TcpListener, UdpSocket},
    path::{Path, PathBuf},
    time::Duration,
};

/// Number of seeds in a cluster of three or more nodes. It is odd, because an even number would not tolerate more
/// failures.
const SEEDS_MAX: usize = 3;

pub(in crate::cli) struct Plan {
    pub nodes: Vec<Node>,
    pub dir: PathBuf,
    secret: PathBuf,
}

impl Plan {
    pub fn new(args: &args::Dev) -> Result<Self, Failure> {
        let bad = || Failure::usage(format!("--http {}: write host:port, as in 127.0.0.1:8080", args.http));
        let (host, port) = args.http.rsplit_once(':').ok_or_else(bad)?;
        let http_base: u16 = port.parse().map_err(|_| bad())?;
        let mut nodes = Vec::new();
        for i in 0..args.nodes {
            let name = format!("n{}", i + 1);
            let http = format!("{host}:{}", nth_port(http_base, i, "--http")?);
            // Links between nodes stay on this machine, wherever HTTP listens.
            let listen = format!("127.0.0.1:{}", nth_port(args.cluster_port, i, "--cluster-port")?);
            nodes.push(Node::new(&name, args.data_dir.join(&name), listen, http));
        }
        // Without a choice, nodes that serve the network would refuse the sandbox's cards.
        let has_gateway = is_set("QUORATE__GATEWAY__KIND");
        if cfg!(feature = "shop") && !has_gateway && !quorate_runtime::config::is_loopback(host) {
            let sandbox = ["--set", "gateway.kind=sandbox"].map(str::to_owned);
            nodes.iter_mut().for_each(|node| node.options.extend_from_slice(&sandbox));
        }
        Ok(Self::with_seeds(nodes, &args.data_dir))
    }

    #[cfg(feature = "cli")]
    pub fn on_free_ports(count: usize, dir: &Path) -> io::Result<Self> {
        let address = || local::free_port(&[std::net::Ipv4Addr::LOCALHOST]).map(|port| format!("127.0.0.1:{port}"));
        let mut nodes = Vec::new();
        for number in 1..=count {
            let name = format!("n{number}");
            nodes.push(Node::new(&name, dir.join(&name), address()?, address()?));
        }
        Ok(Self::with_seeds(nodes, dir))
    }

    /// Gives all nodes the same seeds and the same secret.
    fn with_seeds(mut nodes: Vec<Node>, dir: &Path) -> Self {
        let count = if nodes.len() >= SEEDS_MAX { SEEDS_MAX } else { 1 };
        let seeds: Vec<&str> = nodes.iter().take(count).map(|node| node.listen.as_str()).collect();
        let secret = dir.join("secret");
        let options = ["--seeds", &seeds.join(","), "--secret-file", &secret.display().to_string()].map(str::to_owned);
        nodes.iter_mut().for_each(|node| node.options.extend_from_slice(&options));
        // A node takes the size of its cluster from the seeds, and these are not all nodes.
        if nodes.len() > SEEDS_MAX && !is_set("QUORATE__CLUSTER__SHARDS") {
            let shards = ["--set".to_owned(), format!("cluster.shards={}", default_shards(nodes.len()))];
            nodes.iter_mut().for_each(|node| node.options.extend_from_slice(&shards));
        }
        Self { nodes, dir: dir.to_owned(), secret }
    }

    /// Creates the directories and the secret, and checks that every port is free, before any process starts.
    pub fn prepare(&self) -> Result<(), Failure> {
        let unusable = |error: io::Error| {
            Failure::operation(format!(
                "--data-dir {}: {error}; name a directory that this user may write to",
                self.dir.display()
            ))
        };
        for node in &self.nodes {
            storage::create_data_dir(&node.data_dir()).map_err(unusable)?;
        }
        local::create_secret(&self.secret).map_err(unusable)?;
        self.nodes.iter().try_for_each(ports_free)
    }

    /// Starts every node. The log of the previous run is kept as `log.1`, because it may show why that run ended.
    pub fn start(&self) -> Result<(), Failure> {
        let start = |node: &Node| {
            match fs::rename(node.log(), node.log().with_extension("1")) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => node.start(local::command(std::env::current_exe()?, self.nodes.len()), &[])?,
            }
            // For scripts: `kill -9 $(cat quorate-data/n1/pid)`.
            fs::write(node.dir.join("pid"), format!("{}\n", node.pid().unwrap_or_default()))
        };
        self.nodes.iter().try_for_each(|node| {
            start(node).map_err(|error| Failure::operation(format!("cannot start {}: {error}", node.name)))
        })
    }

    /// The message that is printed when the cluster is ready.
    pub fn welcome(&self, took: Duration, examples: Examples) -> String {
        let mut text = format!("\n{} ready in {:.1} s:\n\n", count(self.nodes.len()), took.as_secs_f64());
        for node in &self.nodes {
            text.push_str(&format!(
                "  {:<4}{:<29} pid {:<8} log {}\n",
                node.name,
                node.url,
                node.pid().unwrap_or_default(),
                node.log().display()
            ));
        }
        let first = self.nodes[0].http();
        let last = self.nodes[self.nodes.len() - 1].http();
        text.push_str(&(examples.requests)(first, last));
        text.push_str(&format!(
            "
Console: http://{first}/console   API: http://{first}/docs
Shards: {} shards --url http://{first}   Kill a node: kill -9 PID
Ctrl-C drains and stops the cluster; its data stays in {}.
",
            program::name(),
            self.dir.display()
        ));
        text
    }
}

fn count(nodes: usize) -> String {
    if nodes == 1 { "1 node".into() } else { format!("{nodes} nodes") }
}

fn is_set(variable: &str) -> bool {
    std::env::var(variable).is_ok_and(|value| !crate::config::is_empty_value(&value))
}

fn nth_port(base: u16, i: u16, flag: &str) -> Result<u16, Failure> {
    let port = base.checked_add(i).filter(|_| base != 0);
    port.ok_or_else(|| {
        Failure::usage(format!(
            "{flag}: node {} would have no port above {base}; choose a port below 65000, not 0",
            i + 1
        ))
    })
}

/// The command that starts this node by hand.
pub(super) fn command_line(node: &Node) -> String {
    let program = std::env::current_exe().map_or_else(|_| program::name().into(), |path| path.display().to_string());
    let words = std::iter::once(program).chain(node.arguments());
    words.map(|word| quoted(&word)).collect::<Vec<_>>().join(" ")
}

fn ports_free(node: &Node) -> Result<(), Failure> {
    let taken = |address: &str, what: &str, flag: &str, error: &io::Error| {
        let port = address.rsplit(':').next().unwrap_or_default();
        let reason = match error.kind() {
            io::ErrorKind::AddrInUse => "is taken".into(),
            _ => format!("cannot be used: {error}"),
        };
        Failure::operation(format!(
            "port {port} ({what} of {}) {reason}; is a cluster running already? Stop it, or choose other ports with {flag}",
            node.name
        ))
    };
    let (http, listen) = (node.http(), &node.listen);
    TcpListener::bind(http).map_err(|error| taken(http, "HTTP", "--http", &error))?;
    TcpListener::bind(listen).map_err(|error| taken(listen, "cluster, TCP", "--cluster-port", &error))?;
    UdpSocket::bind(listen).map_err(|error| taken(listen, "cluster, UDP", "--cluster-port", &error))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(dir: &Path) -> args::Dev {
        let (data_dir, http) = (dir.to_owned(), "127.0.0.1:8080".into());
        args::Dev { nodes: 3, data_dir, http, cluster_port: 7101, test: false, stop_on_stdin_eof: false }
    }

    #[test]
    fn ports_count_up_from_the_base() {
        let plan = Plan::new(&args(Path::new("d"))).expect("a plan");
        let ports: Vec<_> = plan.nodes.iter().map(|node| (node.http(), node.listen.as_str())).collect();
        assert_eq!(
            ports,
            [
                ("127.0.0.1:8080", "127.0.0.1:7101"),
                ("127.0.0.1:8081", "127.0.0.1:7102"),
                ("127.0.0.1:8082", "127.0.0.1:7103")
            ]
        );
        let high = args::Dev { http: "127.0.0.1:65535".into(), ..args(Path::new("d")) };
        assert!(matches!(Plan::new(&high), Err(Failure::Usage(text)) if text.contains("--http")));
    }

    #[test]
    fn more_than_three_nodes_get_six_shards() {
        for (nodes, has_six) in [(3, false), (4, true)] {
            let plan = Plan::new(&args::Dev { nodes, ..args(Path::new("d")) }).expect("a plan");
            assert_eq!(command_line(&plan.nodes[0]).contains("--set cluster.shards=6"), has_six);
        }
    }

    #[test]
    fn the_secret_is_made_once_and_is_good_enough() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("secret");
        local::create_secret(&path).expect("made");
        let first = fs::read_to_string(&path).expect("readable");
        local::create_secret(&path).expect("kept");
        assert_eq!(fs::read_to_string(&path).expect("readable"), first);
        let cluster = quorate_runtime::config::Cluster { secret_file: Some(path), ..Default::default() };
        assert!(cluster.resolve_secret().expect("long enough").is_some());
    }

    #[test]
    fn a_taken_port_is_named_with_its_node_and_flag() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let holder = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = holder.local_addr().expect("an address");
        let args = args::Dev { nodes: 1, http: address.to_string(), ..args(dir.path()) };
        let failure = Plan::new(&args).and_then(|plan| plan.prepare()).expect_err("taken").to_string();
        assert!(failure.contains(&address.port().to_string()) && failure.contains("--http"), "{failure}");
    }
}
