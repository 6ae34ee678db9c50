//! Measures a load that has no history, such as the user's, by the nodes' metrics. A killed node takes its latest counts with it.

use crate::{
    cluster::{Cluster, Node},
    load::Sample,
    report::Totals,
    timeline,
};
use parking_lot::Mutex;
use tokio::time::MissedTickBehavior;

/// The beginnings of the routes that every node has, and that the run itself uses.
const NODE_ROUTES: [&str; 5] = ["/admin/", "/metrics", "/readyz", "/healthz", "/livez"];

pub struct Meter {
    /// For each node: the id of its process, and that process's counts at the last reading.
    last: Vec<tokio::sync::Mutex<(Option<u32>, Counts)>>,
    total: Mutex<Counts>,
}

/// Numbers of commands to entities by their outcome, and of HTTP requests to the app's routes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    pub acknowledged: u64,
    pub declined: u64,
    pub refused: u64,
    pub unknown: u64,
    pub requests: u64,
}

impl Meter {
    pub fn new(cluster: &Cluster) -> Self {
        Self { last: cluster.nodes().iter().map(|_| Default::default()).collect(), total: Mutex::default() }
    }

    /// The counts of all nodes since the last reset.
    pub fn total(&self) -> Counts {
        *self.total.lock()
    }

    pub fn reset(&self) {
        *self.total.lock() = Counts::default();
    }

    /// Reads all nodes once, and returns the total.
    pub async fn read(&self, cluster: &Cluster) -> Counts {
        let readings: Vec<_> = cluster.nodes().iter().map(|node| self.read_node(node)).collect();
        futures::future::join_all(readings).await;
        self.total()
    }

    /// Reads each node again and again. A frozen node does not delay the others. It never returns.
    pub async fn follow(&self, cluster: &Cluster) {
        let followers: Vec<_> = cluster.nodes().iter().map(|node| self.follow_node(node)).collect();
        futures::future::join_all(followers).await;
    }

    async fn follow_node(&self, node: &Node) {
        let mut tick = tokio::time::interval(timeline::EVERY);
        tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            tick.tick().await;
            self.read_node(node).await;
        }
    }

    async fn read_node(&self, node: &Node) {
        let mut last = self.last[usize::from(node.number - 1)].lock().await;
        let pid = node.pid();
        let Ok(metrics) = node.get("/metrics").await else { return };
        if !metrics.is_success() || node.pid() != pid {
            return;
        }
        let now = Counts::parse(&metrics.text());
        let before = if last.0 == pid { last.1 } else { Counts::default() };
        self.total.lock().add_growth(before, now);
        *last = (pid, now);
    }
}

impl Counts {
    /// The acknowledged commands. They count only if a client has sent a request, because an app may write by itself.
    pub fn writes_of_clients(self) -> u64 {
        if self.requests > 0 { self.acknowledged } else { 0 }
    }

    /// The sample with these counts.
    pub fn fill(self, sample: Sample) -> Sample {
        let Self { acknowledged, declined, refused, unknown, .. } = self;
        Sample { acknowledged: acknowledged + declined, refused, unknown, ..sample }
    }

    pub fn totals(self) -> Totals {
        let Self { acknowledged, declined, refused, unknown, .. } = self;
        let operations = acknowledged + declined + refused + unknown;
        Totals { operations, acknowledged, acknowledged_writes: acknowledged, declined, refused, unknown }
    }

    fn parse(metrics: &str) -> Self {
        let mut counts = Self::default();
        for line in metrics.lines() {
            let Some((series, value)) = line.rsplit_once(' ') else { continue };
            let Some((name, labels)) = series.split_once('{') else { continue };
            let Ok(value) = value.parse::<u64>() else { continue };
            match name {
                // The types that begin with `_` are the runtime's own.
                "quorate_commands_total" if !label(labels, "type").starts_with('_') => match label(labels, "outcome") {
                    "done" => counts.acknowledged += value,
                    "rejected" | "key_reused" | "version_mismatch" => counts.declined += value,
                    "unknown" => counts.unknown += value,
                    _ => counts.refused += value,
                },
                "quorate_http_requests_total" => {
                    let route = label(labels, "route");
                    if !NODE_ROUTES.iter().any(|own| route.starts_with(own)) {
                        counts.requests += value;
                    }
                }
                _ => {}
            }
        }
        counts
    }

    fn add_growth(&mut self, before: Self, now: Self) {
        self.acknowledged += now.acknowledged.saturating_sub(before.acknowledged);
        self.declined += now.declined.saturating_sub(before.declined);
        self.refused += now.refused.saturating_sub(before.refused);
        self.unknown += now.unknown.saturating_sub(before.unknown);
        self.requests += now.requests.saturating_sub(before.requests);
    }
}

/// The value of a label. Empty if the series lacks it.
fn label<'a>(labels: &'a str, name: &str) -> &'a str {
    let rest = labels.split_once(&format!("{name}=\"")).map_or("", |(_, rest)| rest);
    rest.split('"').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_without_a_request_of_a_client_do_not_count() {
        let own = "# TYPE quorate_commands_total counter\n\
                   quorate_commands_total{type=\"seat\",outcome=\"done\"} 5\n\
                   quorate_commands_total{type=\"seat\",outcome=\"no_quorum\"} 2\n\
                   quorate_commands_total{type=\"_cursor\",outcome=\"done\"} 9\n\
                   quorate_http_requests_total{route=\"/admin/v1/shards\",status=\"200\"} 7\n";
        assert_eq!(Counts::parse(own), Counts { acknowledged: 5, refused: 2, ..Counts::default() });
        assert_eq!(Counts::parse(own).writes_of_clients(), 0);
        let with_client = format!("{own}quorate_http_requests_total{{route=\"/seats/{{id}}\",status=\"200\"}} 1\n");
        assert_eq!(Counts::parse(&with_client).writes_of_clients(), 5);
    }
}
