//! [`Testbed`]: the cluster of a run, its network, and the processes around it. They end when it is dropped.

use super::{Error, Extras, Settings, scripts::Scripts};
use crate::{
    backlog,
    check::repairs::Evidence,
    cluster::Cluster,
    combined::Phase,
    fault::Kind,
    faults,
    network::{Network, Place, Way},
    progress::News,
    quiet, refused, report,
    verdict::Verdict,
};
use quorate_test_gateway::{Gateway, by_card};
use std::time::{Duration, Instant};

/// Longest wait until every node of a new cluster is ready.
pub(super) const READY_WITHIN: Duration = Duration::from_secs(90);
/// With this setting, the nodes check a changed entity before a run with the user's load ends.
const AUDIT_SETTING: &str = "shard.audit_interval=250ms";

pub(super) struct Testbed {
    pub settings: Settings,
    pub scripts: Scripts,
    pub cluster: Cluster,
    pub network: Network,
    /// Charges the cards of the built-in load, and records the charges.
    pub gateway: Option<Gateway>,
}

impl Testbed {
    pub async fn start(settings: Settings, extras: &Extras) -> Result<Self, Error> {
        let Extras { combined, binary, overloads, commands, .. } = extras;
        let environment = |error: std::io::Error| Error::Environment(error.to_string());
        let mut gateway = match commands.load {
            Some(_) => None,
            None => Some(Gateway::open(by_card).await.map_err(environment)?),
        };
        let by_proxy = settings.way.needs_proxies(&settings.plan) || combined.iter().any(|one| one.reset);
        let binary = binary.clone().map_or_else(std::env::current_exe, Ok).map_err(environment)?;
        let mut node_settings = match &gateway {
            Some(gateway) => gateway.settings().to_vec(),
            None => vec![AUDIT_SETTING.to_owned()],
        };
        if combined.iter().any(|one| one.phase == Phase::Install) {
            node_settings.extend(faults::combined::INSTALL_SETTINGS.map(str::to_owned));
        }
        let mut cluster = Cluster::prepare(&settings.plan, by_proxy, &binary, &node_settings).map_err(environment)?;
        cluster.certify().map_err(environment)?;
        let mut places: Vec<Place> = cluster.nodes().iter().map(|node| node.place).collect();
        if settings.plan.events.iter().any(|event| event.fault.kind() == Kind::NewAddresses) {
            places.extend(cluster.nodes().iter().map(|node| node.other_place));
        }
        let network = Network::start_with(&settings.way, &settings.plan, &places, by_proxy).await;
        let network = network.map_err(Error::Environment)?;
        let mut started = start_nodes(&cluster).await;
        if let Some(gateway) = gateway.take_if(|_| started.as_ref().is_err_and(is_gateway_unknown)) {
            cluster.nodes().iter().for_each(|node| node.kill9());
            cluster.remove_settings(&gateway.settings());
            started = start_nodes(&cluster).await;
        }
        started?;
        if !overloads.is_empty() && cluster.node(1).lacks("/v1/documents/chaos-overload").await {
            return Err(Error::Environment("the fault `overload` writes documents, which this program lacks".into()));
        }
        let scripts = Scripts::new(commands, &cluster, settings.plan.recover_within);
        Ok(Self { settings, scripts, cluster, network, gateway })
    }

    pub async fn evidence(&self) -> Vec<Evidence> {
        let mut all = Vec::new();
        for node in self.cluster.nodes() {
            let replicas = node.ask("/admin/v1/replicas").await;
            let violations = node.ask("/admin/v1/violations").await;
            all.push(Evidence { node: node.name.clone(), log: node.log_text(), replicas, violations });
        }
        all
    }

    pub async fn described_network(&self) -> report::Network {
        let namespace = match &self.settings.way {
            Way::Namespace(namespace) => Some(namespace.id().to_owned()),
            Way::Proxy { .. } => None,
        };
        report::Network {
            way: self.settings.way.name(),
            about: self.network.about.clone(),
            namespace,
            packets_dropped: self.network.packets_dropped().await,
        }
    }

    pub fn note(&self, text: impl Into<String>) {
        (self.settings.news)(News::Note(text.into()));
    }

    /// Returns the time from which the times of the run count.
    pub fn begin_load(&self) -> Instant {
        self.note("the cluster is ready; load begins");
        Instant::now()
    }

    /// Waits for a planned time. Returns false at once if one of the user's commands has failed.
    pub async fn is_due(&self, at: tokio::time::Instant) -> bool {
        let failed = &self.scripts.failed;
        failed.run_until_cancelled(tokio::time::sleep_until(at)).await;
        !failed.is_cancelled()
    }

    /// Counts it as a violation if the cluster does not become idle.
    pub async fn wait_until_idle(&self, heals: &mut Verdict) {
        let idle = self.idle().await;
        heals.expect(idle.is_ok(), || idle.err().unwrap_or_default(), Vec::new);
        self.note("checking");
    }

    /// Looks up these refused writes, and those that the commands have listed. Call it when the cluster is idle.
    pub async fn judge_refused(&self, paths: Vec<String>) -> Option<Verdict> {
        let within = self.settings.plan.recover_within;
        refused::check(paths, &self.scripts.refused_file, &self.cluster.urls(), within).await
    }

    async fn idle(&self) -> Result<(), String> {
        let within = self.settings.plan.recover_within;
        let has_worker = self.scripts.worker.is_some();
        let may_write = has_worker || self.scripts.load.is_some();
        // The effects that the first round has waited for may bring the worker more work.
        for _ in 0..if has_worker { 2 } else { 1 } {
            if has_worker {
                backlog::wait(&self.cluster, within, || self.scripts.has_worker_failed()).await?;
            }
            let quiet = quiet::wait(&self.cluster, within, may_write).await;
            quiet.map_err(|why| format!("the cluster is not quiet {why}"))?;
        }
        Ok(())
    }
}

/// Starts all nodes, and waits until they are ready.
async fn start_nodes(cluster: &Cluster) -> Result<(), Error> {
    for node in cluster.nodes() {
        node.start(&[]).map_err(|error| Error::Environment(error.to_string()))?;
    }
    for node in cluster.nodes() {
        node.ready_within(READY_WITHIN).await.map_err(Error::NotStarted)?;
    }
    Ok(())
}

/// A program that is built without the feature `shop` refuses the settings of the card gateway.
fn is_gateway_unknown(error: &Error) -> bool {
    matches!(error, Error::NotStarted(why) if why.contains("`gateway") && why.contains("unknown"))
}
