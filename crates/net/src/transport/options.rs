//! The options of node links, and the identity of this node.

use super::tls::{self, Tls};
use crate::Invalid;
use bytesize::ByteSize;
use serde::{Deserialize, Serialize};
use std::{fmt, time::Duration};

/// The longest request or reply, in bytes. Anything larger must be sent in pieces.
pub const FRAME_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Length at which a batch is closed, in bytes. Only a single larger frame exceeds it.
pub const BATCH_BYTES_MAX: usize = 64 * 1024;
/// The longest request or reply of an introduction, in bytes.
pub const INTRODUCTION_BYTES_MAX: usize = 64 * 1024;

/// Options of the node links. Use the same values on every node, unless there is a reason not to.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// This node sends a heartbeat to a peer if it has sent nothing else to that peer for this long.
    #[serde(with = "humantime_serde")]
    pub heartbeat_interval: Duration,
    /// If this node receives nothing from a peer for this long, it closes the link, and the shards that the peer owned
    /// elect new owners. It must be at least twice `heartbeat_interval`.
    #[serde(with = "humantime_serde")]
    pub dead_after: Duration,
    /// The time limit for connecting to a peer. If the lookup of its name takes longer, the next attempt uses the result.
    #[serde(with = "humantime_serde")]
    pub connect_timeout: Duration,
    /// The time that a new connection has to prove that it knows the cluster's secret.
    #[serde(with = "humantime_serde")]
    pub handshake_timeout: Duration,
    /// The first pause before this node tries to open a broken link again. The pause doubles with each failed attempt.
    #[serde(with = "humantime_serde")]
    pub redial_min: Duration,
    /// The longest pause between two attempts to open a link. If the last attempt succeeded, the pause is at most 150
    /// ms.
    #[serde(with = "humantime_serde")]
    pub redial_max: Duration,
    /// The idle time after which TCP sends keepalive probes on a connection.
    #[serde(with = "humantime_serde")]
    pub keepalive: Duration,
    /// The maximum size of the requests to one peer that are queued or not acknowledged yet. Further requests are
    /// refused. Commands may use three quarters of it. Responses have a queue of the same size.
    pub window: ByteSize,
    /// The part of `window` that may be sent but not acknowledged yet. The rest waits on this node, where Raft messages
    /// overtake commands.
    pub pipe: ByteSize,
    /// The maximum number of requests that are queued for one peer. Each class of requests, such as Raft messages or
    /// commands, is counted separately.
    pub queue_frames_max: usize,
    /// The maximum number of Raft requests from one peer that this node handles at a time. It refuses further ones as
    /// overloaded.
    pub raft_handlers_max: usize,
    /// The maximum number of requests from one peer, other than Raft requests, that this node handles at a time. It
    /// refuses further ones as overloaded.
    pub command_handlers_max: usize,
    /// The maximum number of connections that have not finished the handshake. A further connection replaces the oldest
    /// one.
    pub handshakes_max: usize,
    /// The maximum number of introductions that this node answers at a time. It refuses further ones. An introduction
    /// is a connection for a single request, such as that of a new node that asks to join.
    pub introductions_max: usize,
    /// The certificates of the links. With all three files, each peer proves which node it is. With none, it proves
    /// only that it knows the cluster's secret. See docs/operate/security.md#certificates.
    pub tls: tls::Options,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            heartbeat_interval: Duration::from_millis(200),
            dead_after: Duration::from_secs(1),
            connect_timeout: Duration::from_secs(2),
            handshake_timeout: Duration::from_secs(3),
            redial_min: Duration::from_millis(50),
            redial_max: Duration::from_secs(2),
            keepalive: Duration::from_secs(10),
            window: ByteSize::mib(4),
            pipe: ByteSize::mib(1),
            queue_frames_max: 32_768,
            raft_handlers_max: 4_096,
            command_handlers_max: 16_384,
            handshakes_max: 64,
            introductions_max: 32,
            tls: tls::Options::default(),
        }
    }
}

impl Options {
    /// All values that are out of range or contradict each other.
    pub fn problems(&self) -> Vec<Invalid> {
        let two_heartbeats = self.heartbeat_interval.saturating_mul(2);
        let limits = [
            Invalid::if_below(
                &["transport.dead_after", "transport.heartbeat_interval"],
                self.dead_after,
                two_heartbeats,
            ),
            Invalid::if_below(&["transport.redial_max", "transport.redial_min"], self.redial_max, self.redial_min),
            Invalid::if_below(&["transport.window"], self.window, ByteSize::b(FRAME_BYTES_MAX as u64)),
            Invalid::if_below(&["transport.window", "transport.pipe"], self.window, self.pipe),
            Invalid::if_below(&["transport.pipe"], self.pipe, ByteSize::b(4 * BATCH_BYTES_MAX as u64)),
        ];
        let zeros = [
            ("transport.heartbeat_interval", self.heartbeat_interval.is_zero()),
            ("transport.connect_timeout", self.connect_timeout.is_zero()),
            ("transport.handshake_timeout", self.handshake_timeout.is_zero()),
            ("transport.redial_min", self.redial_min.is_zero()),
            ("transport.keepalive", self.keepalive.is_zero()),
            ("transport.queue_frames_max", self.queue_frames_max == 0),
            ("transport.raft_handlers_max", self.raft_handlers_max == 0),
            ("transport.command_handlers_max", self.command_handlers_max == 0),
            ("transport.handshakes_max", self.handshakes_max == 0),
            ("transport.introductions_max", self.introductions_max == 0),
        ];
        let zeros =
            zeros.map(|(key, is_zero)| is_zero.then(|| Invalid::new(&[key], "zero", "raise it, or leave it out")));
        limits.into_iter().chain(zeros).flatten().collect()
    }
}

/// The identity that this node has for its peers.
#[derive(Clone)]
pub struct Identity {
    /// The node's name, 1–255 bytes. Peers know each other by it and by their [`NodeId`](quorate_entity::NodeId).
    pub name: String,
    /// Random number of this process, so that peers notice a restart.
    pub boot_id: u64,
    /// The cluster secret. Every node knows it, and none ever sends it.
    pub secret: Vec<u8>,
    /// The node's certificate, if it has one.
    pub tls: Option<Tls>,
}

impl Identity {
    /// An identity with a fresh boot id, and no certificate.
    pub fn new(name: impl Into<String>, secret: impl Into<Vec<u8>>) -> Self {
        Self { name: name.into(), boot_id: rand::random(), secret: secret.into(), tls: None }
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity").field("name", &self.name).field("boot_id", &self.boot_id).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_valid() {
        assert_eq!(Options::default().problems(), []);
    }

    #[test]
    fn a_contradiction_names_both_values() {
        let options = Options { dead_after: Duration::from_millis(300), ..Options::default() };
        let error = options.problems().remove(0);
        assert_eq!(error.keys, ["transport.dead_after", "transport.heartbeat_interval"]);
        assert_eq!(error.what, "300ms is below the minimum of 400ms");
        let options = Options { pipe: ByteSize::mib(8), ..Options::default() };
        assert_eq!(options.problems()[0].keys, ["transport.window", "transport.pipe"]);
    }

    #[test]
    fn an_unknown_key_is_refused() {
        assert!(toml::from_str::<Options>("dead_afer = \"1s\"").is_err());
        let options: Options = toml::from_str("dead_after = \"5s\"\nwindow = \"8MiB\"").unwrap();
        assert_eq!((options.dead_after, options.window), (Duration::from_secs(5), ByteSize::mib(8)));
    }

    #[test]
    fn the_secret_is_never_printed() {
        let identity = Identity::new("a", "hush-hush");
        assert!(!format!("{identity:?}").contains("hush") && !format!("{identity:?}").contains("104, 117"));
    }
}
