//! The files for HAProxy and Kubernetes in `cluster-config/` agree with the limits of a node.
//!
//! `clients/python/tests/test_haproxy.py` and `tests/deploy/kubernetes/run` run them with the real programs.

use quorate::http::Options;
use std::time::Duration;

const HAPROXY: &str = include_str!("../../../cluster-config/haproxy.cfg");
const MANIFEST: &str = include_str!("../../../cluster-config/kubernetes.yaml");
const PYTHON_POOL: &str = include_str!("../../../clients/python/src/quorate_client/transport/direct.py");
const LEASE_ROUTE: &str = include_str!("../../../crates/work/src/api/long_poll.rs");

#[test]
fn haproxy_waits_longer_than_a_node_is_silent() {
    let http = Options::default();
    let lease_limit = |name| seconds_after(LEASE_ROUTE, &format!("const {name}: Duration = Duration::from_secs("), ')');
    let silences = [
        ("a lease", lease_limit("WAIT_MAX") + lease_limit("LEASE_TIMEOUT")),
        ("Prefer: wait", http.write_timeout + http.prefer_wait_max),
        ("an event stream", http.event_silence_max),
    ];
    for side in ["client", "server"] {
        let timeout = seconds_after(HAPROXY, &format!("\n    timeout {side} "), 's');
        for (what, silence) in silences {
            assert!(timeout > silence, "`timeout {side}` is {timeout:?}, but {what} can be silent for {silence:?}");
        }
    }
}

/// The side that sends requests must close an idle connection first. Otherwise a request can meet the close.
#[test]
fn each_sender_closes_an_idle_connection_before_its_receiver() {
    let node = Options::default().idle_timeout;
    let from_clients = seconds_after(HAPROXY, "\n    timeout client ", 's');
    let to_nodes = seconds_after(HAPROXY, "\n    timeout server ", 's');
    let python = seconds_after(PYTHON_POOL, "\nIDLE_SECONDS = ", '.');
    let cloud_balancer = Duration::from_secs(60);
    assert!(to_nodes < node, "HAProxy keeps a connection for {to_nodes:?}, and a node for {node:?}");
    for sender in [python, cloud_balancer] {
        assert!(sender < node.min(from_clients), "{sender:?} is not below {node:?} and {from_clients:?}");
    }
}

#[test]
fn haproxy_waits_a_day_for_requests_without_a_time_limit() {
    let rules = HAPROXY.lines().filter(|line| line.trim().starts_with("http-request set-timeout server 1d if { path "));
    let words: Vec<&str> = rules.flat_map(str::split_whitespace).collect();
    for path in ["/admin/v1/backup", "/admin/v1/restore", "/v1/inventory/import", "/grpc.health.v1.Health/Watch"] {
        assert!(words.contains(&path), "{path}");
    }
}

#[test]
fn kubernetes_starts_all_pods_at_once_and_stops_them_only_within_the_budget() {
    let lines = MANIFEST.lines().filter_map(|line| line.split('#').next()).map(str::trim);
    let manifest = lines.filter(|line| !line.is_empty()).collect::<Vec<_>>().join("\n");
    for (setting, why) in [
        ("podManagementPolicy: Parallel", "no node becomes ready alone"),
        ("publishNotReadyAddresses: true", "nodes find each other before they are ready"),
        ("updateStrategy:\ntype: OnDelete", "RollingUpdate stops a pod while another one is down"),
        ("type: OnDelete\nrollingUpdate: null", "the manifest must apply over the released one"),
        ("kind: PodDisruptionBudget\nmetadata:\nname: quorate\nspec:\nmaxUnavailable: 1\n", "it limits evictions"),
    ] {
        assert!(manifest.contains(setting), "`{setting}` is missing: {why}");
    }
}

/// The number of seconds between the first `start` and the next `end`.
fn seconds_after(text: &str, start: &str, end: char) -> Duration {
    let number = text.split_once(start).and_then(|(_, rest)| rest.split(end).next()?.parse().ok());
    Duration::from_secs(number.unwrap_or_else(|| panic!("no number of seconds follows {start:?}")))
}
