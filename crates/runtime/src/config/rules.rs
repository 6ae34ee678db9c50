//! Checks of the rules that types cannot express.

use super::{
    Config,
    sections::{is_loopback, is_unspecified, split_address},
};
use bytesize::ByteSize;
use quorate_net::Invalid;
use std::{collections::BTreeSet, time::Duration};

const NAME_LEN_MAX: usize = 63;
const SHARDS_MAX: u16 = quorate_entity::GroupId::SHARDS_MAX;
const REPLICATION_FACTOR_MAX: u8 = 7;
/// Minimum length of a cluster secret, in characters.
pub const SECRET_LEN_MIN: usize = 16;
/// A segment must hold at least a few of the largest records. Offsets in it have 32 bits.
const SEGMENT_BYTES_MIN: ByteSize = ByteSize::mib(1);
const SEGMENT_BYTES_MAX: ByteSize = ByteSize::gib(1);
const PURGE_AFTER_MIN: Duration = Duration::from_secs(1);
/// Number of heartbeats that a replica may miss before it starts an election.
const HEARTBEATS_PER_ELECTION: u32 = 3;

/// The fix for an invalid node name.
pub const NODE_NAME_FIX: &str = "use 1 to 63 of a-z, 0-9, `-`, `_`, `.`";

/// True if `name` is a valid node name.
pub fn is_node_name(name: &str) -> bool {
    let good = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_.".contains(c);
    (1..=NAME_LEN_MAX).contains(&name.len()) && name.chars().all(good)
}

impl Config {
    /// All values that are out of range or contradict each other.
    #[must_use]
    pub fn problems(&self) -> Vec<Invalid> {
        let mut checker = Checker { problems: Vec::new() };
        checker.node(self);
        checker.seeds(self);
        checker.cluster(self);
        checker.secret(self);
        checker.storage(self);
        checker.replication(self);
        if checker.problems.is_empty() {
            checker.problems.extend(self.zero_problem());
        }
        checker.problems.extend(self.memory_problem(self.cluster.shards));
        [checker.problems, self.transport.problems(), self.transport.tls.problems(), self.membership.problems()]
            .concat()
    }
}

struct Checker {
    problems: Vec<Invalid>,
}

impl Checker {
    fn node(&mut self, config: &Config) {
        let node = &config.node;
        if !is_node_name(&node.name) {
            self.refuse(&["node.name"], "not a node name", NODE_NAME_FIX);
        }
        if node.zone.as_deref().is_some_and(|zone| zone.trim().is_empty()) {
            self.refuse(&["node.zone"], "empty", "leave it out, or name the node's location, as in \"eu-1a\"");
        }
        if node.data_dir.as_os_str().is_empty() {
            self.refuse(&["node.data_dir"], "empty", "name a directory that only this node uses");
        }
        self.address("node.listen", Some(&node.listen));
        self.address("node.http", Some(&node.http));
        self.address("node.advertise", node.advertise.as_deref());
        self.reachable(config);
        let clash = split_address(&node.listen).is_some_and(|(_, port)| port != 0) && node.listen == node.http;
        if clash {
            self.refuse(&["node.listen", "node.http"], "the same address twice", "give each its own port");
        }
    }

    fn address(&mut self, key: &str, address: Option<&str>) {
        if address.is_some_and(|address| split_address(address).is_none()) {
            self.refuse(&[key], "not an address", "write host:port, as in \"127.0.0.1:7101\" or \"[::1]:7101\"");
        }
    }

    /// Checks that other nodes can connect to the address that this node advertises.
    fn reachable(&mut self, config: &Config) {
        let node = &config.node;
        let unspecified = |address: &str| split_address(address).is_some_and(|(host, _)| is_unspecified(host));
        match &node.advertise {
            Some(advertise) if unspecified(advertise) => self.refuse(
                &["node.advertise"],
                "no node can be reached at this address",
                "give the host name or address under which other nodes reach this one",
            ),
            None if unspecified(&node.listen) => self.refuse(
                &["node.listen"],
                "listens everywhere, but does not say where other nodes reach it",
                "set `node.advertise` (--advertise HOST:PORT)",
            ),
            _ => {}
        }
    }

    fn seeds(&mut self, config: &Config) {
        let mut seen = BTreeSet::new();
        for seed in &config.node.seeds {
            if !split_address(seed).is_some_and(|(host, port)| port != 0 && !is_unspecified(host)) {
                let what = format!("{seed:?} is not an address to dial");
                self.refuse(&["node.seeds"], what, "write each as host:port, where that node listens for its peers");
            }
            if !seen.insert(seed) {
                self.refuse(&["node.seeds"], format!("{seed:?} is listed twice"), "name every seed once");
            }
        }
    }

    fn storage(&mut self, config: &Config) {
        let bytes = config.storage.segment_bytes;
        if !(SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&bytes) {
            let what = format!("{bytes} is out of range");
            let fix = format!("choose {SEGMENT_BYTES_MIN} to {SEGMENT_BYTES_MAX}; the default suits most nodes");
            self.refuse(&["storage.segment_bytes"], what, fix);
        }
        if config.storage.purge_after < PURGE_AFTER_MIN {
            let fix = "choose at least 1s; the node rewrites its state twice in this time, so days suit most nodes";
            self.refuse(&["storage.purge_after"], "too short", fix);
        }
    }

    fn cluster(&mut self, config: &Config) {
        if !(1..=SHARDS_MAX).contains(&config.cluster.shards) {
            self.refuse(
                &["cluster.shards"],
                "out of range",
                format!("choose 1 to {SHARDS_MAX}; 16 suits most clusters"),
            );
        }
        let factor = config.cluster.replication_factor;
        if !(1..=REPLICATION_FACTOR_MAX).contains(&factor) || factor.is_multiple_of(2) {
            self.refuse(
                &["cluster.replication_factor"],
                "must be odd, 1 to 7 (an even number survives no more failures than the odd one below it)",
                "choose 3, or 5 to survive the loss of two nodes",
            );
        }
    }

    fn secret(&mut self, config: &Config) {
        let cluster = &config.cluster;
        if cluster.secret.is_some() && cluster.secret_file.is_some() {
            self.refuse(&["cluster.secret", "cluster.secret_file"], "both are set", "keep one of them");
        }
        if cluster.secret.as_ref().is_some_and(|secret| secret.expose().len() < SECRET_LEN_MIN) {
            let what = format!("shorter than {SECRET_LEN_MIN} characters");
            self.refuse(&["cluster.secret"], what, "make one with `openssl rand -hex 32`, the same on every node");
        }
        let open = split_address(&config.node.listen).is_some_and(|(host, _)| !is_loopback(host));
        if open && cluster.secret.is_none() && cluster.secret_file.is_none() {
            self.refuse(
                &["node.listen", "cluster.secret"],
                "a node that others can reach needs a secret",
                "set `cluster.secret_file` (--secret-file FILE) to a file made with `openssl rand -hex 32`, the same on every node",
            );
        }
    }

    fn replication(&mut self, config: &Config) {
        let timing = &config.replication;
        if timing.heartbeat.is_zero() {
            self.refuse(
                &["replication.heartbeat"],
                "zero",
                "choose about the round-trip time between nodes, at least 10ms",
            );
        }
        if timing.election_min >= timing.election_max {
            self.refuse(
                &["replication.election_min", "replication.election_max"],
                "the first must be the smaller: replicas wait a random time between them",
                "make `election_max` about twice `election_min`",
            );
        }
        if timing.heartbeat.saturating_mul(HEARTBEATS_PER_ELECTION) > timing.election_min {
            self.refuse(
                &["replication.heartbeat", "replication.election_min"],
                "a replica would stand for election before three heartbeats could be missed",
                "make `election_min` at least three times `heartbeat`",
            );
        }
    }

    fn refuse(&mut self, keys: &[&str], what: impl Into<String>, fix: impl Into<String>) {
        self.problems.push(Invalid::new(keys, what, fix));
    }
}
