//! The cluster under test: `quorate node` processes, usually started from this binary.
//!
//! ```text
//! node i listens on   127.0.1.i:P   node links and gossip
//!        advertises   127.0.2.i:P   a proxy listens here, if there is one
//!        serves HTTP  127.0.3.i:P   for clients; faults between nodes do not affect it
//! ```
//!
//! A node's connections come from its own address, so a proxy or a packet filter can tell which node is talking to
//! which. A node that gets new addresses moves between 127.0.1.i and 127.0.4.i, and its proxy to 127.0.5.i. A node of
//! another cluster has its own addresses at 127.0.6.i and 127.0.7.i.
//!
//! Invariant: the processes and the directory are removed with it, unless the directory is kept.

use super::{fault::Kind, local, network::Place, plan::Plan, suspended_clock::SuspendedClock};
use parking_lot::Mutex;
use quorate_client::node::Response;
use serde_json::Value;
use std::{
    fs,
    io::{self, Read as _, Seek as _, SeekFrom},
    net::{Ipv4Addr, SocketAddrV4},
    ops::Deref,
    path::{Path, PathBuf},
    process::Command,
    sync::atomic::{AtomicBool, Ordering},
};

const CERTIFICATES: &str = "certs";

pub struct Cluster {
    nodes: Vec<Node>,
    by_proxy: bool,
    home: Home,
}

/// A node, and what faults need to know about it.
pub struct Node {
    process: local::Node,
    /// From 1.
    pub number: u16,
    /// Its addresses at the start.
    pub place: Place,
    /// Its addresses after an odd number of moves.
    pub other_place: Place,
    is_moved: AtomicBool,
    nodes: u16,
    /// The program of its next start.
    binary: Mutex<PathBuf>,
    /// Stands still while the node is suspended. An error is the reason why it cannot.
    pub clock: Result<SuspendedClock, String>,
    /// Set while a fault may end the process, so that its end is not a violation.
    meddled_with: AtomicBool,
    /// Held by a task that changes the process.
    pub busy: tokio::sync::Mutex<()>,
}

/// The directory of the whole run.
struct Home {
    path: PathBuf,
    keep: AtomicBool,
}

impl Drop for Home {
    fn drop(&mut self) {
        if !self.keep.load(Ordering::Relaxed) {
            // Files that cannot be removed are left to the system's cleaning of temporary files.
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}

impl Cluster {
    /// Chooses addresses, creates directories and a secret; starts nothing. The nodes reach each other through
    /// proxies if `by_proxy` is set. Each node runs `binary`, and gets the `settings`, as `KEY=VALUE`.
    ///
    /// # Errors
    /// A directory cannot be created, or no port is free.
    pub fn prepare(plan: &Plan, by_proxy: bool, binary: &Path, settings: &[String]) -> io::Result<Self> {
        let path =
            std::env::temp_dir().join(format!("quorate-chaos-{}-{:08x}", std::process::id(), rand::random::<u32>()));
        fs::create_dir_all(&path)?;
        let home = Home { path: path.clone(), keep: AtomicBool::new(false) };
        let secret = path.join("secret");
        local::create_secret(&secret)?;
        let port = free_port(plan.nodes)?;
        let reached = if by_proxy { PROXIED } else { LISTEN };
        let advertised = |number| SocketAddrV4::new(host(reached, number), port).to_string();
        let seeds: Vec<String> = (1..=plan.nodes).map(advertised).collect();
        let file = |name: String| path.join(CERTIFICATES).join(name).display().to_string();
        let suspends = plan.events.iter().any(|event| event.fault.kind() == Kind::Suspend);
        let node = |number: u16| {
            let mut node = Node::new(number, plan.nodes, port, &path, binary);
            fs::create_dir_all(&node.dir)?;
            let options = &mut node.process.options;
            options.extend(["--allow-faults", "--seeds"].map(str::to_owned));
            options.extend([seeds.join(","), "--secret-file".into(), secret.display().to_string()]);
            options.extend(["--advertise".into(), advertised(number)]);
            for setting in [
                format!("cluster.shards={}", plan.shards),
                format!("cluster.replication_factor={}", plan.ground().replication_factor()),
                // No load balancer has to notice the drain.
                "http.drain_delay=100ms".to_owned(),
                format!("transport.tls.ca_file={}", file("ca.crt".into())),
                format!("transport.tls.certificate_file={}", file(format!("n{number}.crt"))),
                format!("transport.tls.key_file={}", file(format!("n{number}.key"))),
            ]
            .iter()
            .chain(settings)
            {
                options.extend(["--set".to_owned(), setting.clone()]);
            }
            if suspends {
                let no_clock = |error| format!("a suspended machine needs a C compiler (`cc`): {error}");
                node.clock = SuspendedClock::build(&node.dir).map_err(no_clock);
            }
            Ok(node)
        };
        Ok(Self { nodes: (1..=plan.nodes).map(node).collect::<io::Result<_>>()?, by_proxy, home })
    }

    /// Creates the certificates for the links between the nodes, with the commands that an operator uses.
    ///
    /// # Errors
    /// A certificate cannot be created.
    pub fn certify(&self) -> io::Result<()> {
        let dir = self.dir().join(CERTIFICATES);
        certs(&dir, &["init"])?;
        self.nodes.iter().try_for_each(|node| certs(&dir, &["node", &node.name]))
    }

    /// Takes back settings of [`Cluster::prepare`], from the next start of each node on.
    pub fn remove_settings(&mut self, settings: &[String]) {
        for node in &mut self.nodes {
            let options = &mut node.process.options;
            while let Some(at) = options.iter().position(|option| settings.contains(option)) {
                // Each follows its `--set`.
                options.drain(at - 1..=at);
            }
        }
    }

    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// The node with this number, counted from 1. The first node follows the last one.
    pub fn node(&self, number: u16) -> &Node {
        &self.nodes[usize::from(number.max(1) - 1) % self.nodes.len()]
    }

    /// The address at which the other nodes reach a node.
    pub fn advertised(&self, node: &Node) -> SocketAddrV4 {
        let place = node.current_place();
        if self.by_proxy { place.proxied } else { place.listen }
    }

    /// Gives these nodes their other addresses. Every node has the new seeds from its next start on.
    pub fn move_nodes(&self, numbers: &[u16]) {
        for node in numbers.iter().map(|number| self.node(*number)) {
            node.is_moved.fetch_xor(true, Ordering::Relaxed);
            node.replace_argument("--listen", node.current_place().listen);
            node.replace_argument("--advertise", self.advertised(node));
        }
        let seeds: Vec<String> = self.nodes.iter().map(|node| self.advertised(node).to_string()).collect();
        self.nodes.iter().for_each(|node| node.replace_argument("--seeds", seeds.join(",")));
    }

    /// The only node of another cluster, with the name, the secret and the certificate of `like`. It has addresses of
    /// its own and an empty directory, and is not started.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn stranger(&self, like: &Node, number: u64) -> io::Result<Node> {
        let port = like.place.listen.port();
        let [listen, http] = [STRANGER, STRANGER_HTTP].map(|role| SocketAddrV4::new(host(role, like.number), port));
        let mut stranger = Node::new(like.number, like.nodes, port, self.dir(), &like.binary());
        stranger.process = local::Node::new(&like.name, self.dir().join(format!("stranger-{number}")), listen, http);
        stranger.process.options.clone_from(&like.options);
        stranger.stand_alone_at(listen);
        fs::create_dir_all(&stranger.dir).map(|()| stranger)
    }

    pub fn urls(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.url.clone()).collect()
    }

    pub fn dir(&self) -> &Path {
        &self.home.path
    }

    /// Keeps logs and data for a later analysis.
    pub fn keep_dir(&self) {
        self.home.keep.store(true, Ordering::Relaxed);
    }

    /// The number of the node that owns a shard, according to the first node that answers. A shard that the
    /// cluster has yet to grow to stands for the present one that has its entities.
    pub async fn owner_of(&self, shard: u16) -> Option<u16> {
        for node in &self.nodes {
            let (Some(shards), Some(members)) =
                (node.ask("/admin/v1/shards").await, node.ask("/admin/v1/members").await)
            else {
                continue;
            };
            let present = usize::from(shard).checked_rem(list(&shards).len());
            let owner = present
                .and_then(|present| list(&shards).iter().find(|one| one["shard"] == present))
                .map(|one| &one["owner"]);
            let member = list(&members).iter().find(|member| owner.is_some_and(|owner| *owner == member["node"]));
            let name = member.and_then(|member| member["name"].as_str());
            if let Some(owner) = self.nodes.iter().find(|node| Some(node.name.as_str()) == name) {
                return Some(owner.number);
            }
        }
        None
    }
}

/// Runs `quorate certs …` from this binary.
fn certs(dir: &Path, arguments: &[&str]) -> io::Result<()> {
    let output = Command::new(std::env::current_exe()?).arg("certs").args(arguments).arg("--dir").arg(dir).output()?;
    match output.status.success() {
        true => Ok(()),
        false => Err(io::Error::other(String::from_utf8_lossy(&output.stderr).into_owned())),
    }
}

/// Encodes a value for the query of a URL.
fn encoded(value: &str) -> String {
    value.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

/// The `data` of an answer that is a list.
pub fn list(answer: &Value) -> &[Value] {
    answer["data"].as_array().map_or(&[], Vec::as_slice)
}

impl Node {
    fn new(number: u16, nodes: u16, port: u16, home: &Path, binary: &Path) -> Self {
        let address = |role| SocketAddrV4::new(host(role, number), port);
        let [listen, proxied, http] = [LISTEN, PROXIED, HTTP].map(address);
        let name = format!("n{number}");
        Self {
            process: local::Node::new(&name, home.join(&name), listen, http),
            number,
            place: Place { listen, proxied },
            other_place: Place { listen: address(OTHER_LISTEN), proxied: address(OTHER_PROXIED) },
            is_moved: AtomicBool::new(false),
            nodes,
            binary: Mutex::new(binary.to_owned()),
            clock: Err("it is not planned".into()),
            meddled_with: AtomicBool::new(false),
            busy: tokio::sync::Mutex::new(()),
        }
    }

    pub fn current_place(&self) -> Place {
        if self.is_moved.load(Ordering::Relaxed) { self.other_place } else { self.place }
    }

    /// The program that the node was last given.
    pub fn binary(&self) -> PathBuf {
        self.binary.lock().clone()
    }

    /// From its next start on, the node runs this program. Returns the previous one.
    pub fn replace_binary(&self, binary: PathBuf) -> PathBuf {
        std::mem::replace(&mut *self.binary.lock(), binary)
    }

    /// From its next start on, the node listens at this address and is its own only seed.
    pub fn stand_alone_at(&self, address: SocketAddrV4) {
        for flag in ["--listen", "--advertise", "--seeds"] {
            self.replace_argument(flag, address);
        }
    }

    /// Starts the process, unless it runs already. `more` are arguments for this start only.
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn start(&self, more: &[&str]) -> io::Result<()> {
        self.start_as(local::command(self.binary(), self.nodes.into()), more)
    }

    /// Starts the process with a limit on its open files.
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn start_with_open_files(&self, limit: u32) -> io::Result<()> {
        let mut shell = local::command("sh", self.nodes.into());
        shell.args(["-c", "ulimit -n \"$0\" && exec \"$@\"", &limit.to_string()]).arg(self.binary());
        self.start_as(shell, &[])
    }

    fn start_as(&self, command: Command, more: &[&str]) -> io::Result<()> {
        // The environment of this shell must not change a run of the same plan.
        let mut command = local::without_settings(command);
        // The only exception, which the report names.
        if let Some(engine) = std::env::var_os(crate::STATE_ENGINE_VARIABLE) {
            command.env(crate::STATE_ENGINE_VARIABLE, engine);
        }
        if let Ok(clock) = &self.clock {
            command.envs(clock.environment());
        }
        self.process.start(command, more)
    }

    /// From now on, the end of the process is expected.
    pub fn meddle(&self) {
        self.meddled_with.store(true, Ordering::Relaxed);
    }

    /// From now on, the end of the process is a violation again.
    pub fn leave_alone(&self) {
        self.meddled_with.store(false, Ordering::Relaxed);
    }

    /// True while a fault may end the process.
    pub fn is_meddled_with(&self) -> bool {
        self.meddled_with.load(Ordering::Relaxed)
    }

    /// The length of the log file, in bytes.
    pub fn log_length(&self) -> u64 {
        fs::metadata(self.log()).map_or(0, |file| file.len())
    }

    /// The log file from this offset on. Empty if it cannot be read.
    pub fn log_from(&self, offset: u64) -> String {
        let mut bytes = Vec::new();
        let read = fs::File::open(self.log()).and_then(|mut file| {
            file.seek(SeekFrom::Start(offset))?;
            file.read_to_end(&mut bytes)
        });
        read.map(|_| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default()
    }

    /// The JSON answer to a GET, if its status is a success.
    pub async fn ask(&self, path: &str) -> Option<Value> {
        self.get(path).await.ok().filter(Response::is_success).map(|answer| answer.json())
    }

    /// True if the node answers a GET with 404.
    pub async fn lacks(&self, path: &str) -> bool {
        self.get(path).await.is_ok_and(|answer| answer.status == 404)
    }

    /// All entries of a list, whose path has a query. `key` is their field for `starting_after`. A list that the node
    /// lacks is empty.
    ///
    /// # Errors
    /// A page cannot be read.
    pub async fn list_all(&self, path: &str, key: &str) -> Result<Vec<Value>, String> {
        let failed = |why: String| format!("`GET {path}` failed at {}: {why}", self.name);
        let client = self.client().with_timeout(local::ASK_TIMEOUT);
        let mut entries = Vec::new();
        let mut next = path.to_owned();
        loop {
            let page = match client.get(&next).await.map_err(|error| failed(error.to_string()))? {
                answer if answer.is_success() => answer.json(),
                answer if answer.status == 404 => return Ok(entries),
                answer => return Err(failed(answer.text().into_owned())),
            };
            entries.extend_from_slice(list(&page));
            match list(&page).last().and_then(|last| last[key].as_str()) {
                Some(last) if page["has_more"] == true => next = format!("{path}&starting_after={}", encoded(last)),
                _ => return Ok(entries),
            }
        }
    }
}

impl Deref for Node {
    type Target = local::Node;

    fn deref(&self) -> &local::Node {
        &self.process
    }
}

/// The third byte of a node's addresses, by their use.
const LISTEN: u8 = 1;
const PROXIED: u8 = 2;
const HTTP: u8 = 3;
const OTHER_LISTEN: u8 = 4;
const OTHER_PROXIED: u8 = 5;
const STRANGER: u8 = 6;
const STRANGER_HTTP: u8 = 7;

fn host(role: u8, number: u16) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, role, number as u8)
}

/// A port that is free on every address of every node.
fn free_port(nodes: u16) -> io::Result<u16> {
    let roles = [LISTEN, PROXIED, HTTP, OTHER_LISTEN, OTHER_PROXIED, STRANGER, STRANGER_HTTP];
    let hosts: Vec<_> = roles.into_iter().flat_map(|role| (1..=nodes).map(move |number| host(role, number))).collect();
    let linux = |error| io::Error::other(format!("{error}; chaos needs Linux, where all of 127/8 is loopback"));
    local::free_port(&hosts).map_err(linux)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Wanted;

    #[test]
    fn every_node_has_addresses_of_its_own_and_the_directory_goes_when_it_is_done_with() {
        let plan = Wanted { nodes: Some(5), ..Wanted::default() }.decide(1).expect("a plan");
        let cluster = Cluster::prepare(&plan, true, Path::new("quorate"), &[]).expect("prepared");
        let mut addresses: Vec<SocketAddrV4> =
            cluster.nodes().iter().flat_map(|node| [node.place.listen, node.place.proxied]).collect();
        addresses.dedup();
        assert_eq!(addresses.len(), 10);
        assert_eq!(cluster.node(5).name, "n5");
        assert!(cluster.node(5).options.contains(&"cluster.replication_factor=5".to_owned()));
        let proxied = cluster.node(5).place.proxied.to_string();
        assert!(cluster.node(5).options.contains(&proxied), "it is reached through its proxy");
        let direct = Cluster::prepare(&plan, false, Path::new("quorate"), &[]).expect("prepared");
        let proxied = direct.node(5).place.proxied.to_string();
        assert!(!direct.nodes().iter().flat_map(|node| &node.options).any(|one| one.contains(&proxied)));
        let dir = cluster.dir().to_owned();
        assert!(dir.join("n1").is_dir());
        drop(cluster);
        assert!(!dir.exists());
        let cluster = Cluster::prepare(&plan, true, Path::new("quorate"), &[]).expect("prepared");
        let dir = cluster.dir().to_owned();
        cluster.keep_dir();
        drop(cluster);
        assert!(dir.exists());
        fs::remove_dir_all(dir).expect("removed");
    }
}
