//! Checks the configuration and the registrations of a [`Builder`], and starts its nodes.

use super::{
    Builder, Kind,
    engines::{self, FaultPoints},
};
use crate::{
    backup::waiting::is_restore_awaited,
    cluster::{
        extension::Extended,
        handle::{Cluster, Nodes},
        own_runtime::OwnRuntime,
    },
    config::Config,
    node::{Engines, Node},
    owner::Threads,
    request::Unavailable,
};
use std::{any::Any, sync::Arc, time::Duration};

/// Number of shards in an in-memory cluster: enough to spread over its nodes.
const SHARDS_IN_MEMORY: u16 = 4;
/// Log entries that a shard of an in-memory cluster keeps behind a checkpoint.
const ENTRIES_IN_MEMORY: u64 = 128;
/// Maximum time that [`Builder::start`] waits for an in-process cluster to be ready.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of nodes in an in-memory cluster. Each has a link to every other one.
const NODES_IN_MEMORY_MAX: usize = 1024;
const ABORT_WARNING: &str = "this program was built with `panic = \"abort\"`: a panic in one entity, job or service \
    ends the whole process. A stored timer, tell or event that causes one then ends every node in turn, also after a \
    restart. Build it with `panic = \"unwind\"`";

/// The reason why a node could not start, as one line for the operator.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The configuration must change.
    #[error("{0}")]
    Config(String),
    /// The environment prevents the start: a port, a directory, another cluster's data.
    #[error("{0}")]
    Failed(String),
}

impl Builder {
    /// See `quorate::Builder::start`.
    pub async fn start(mut self) -> Result<Cluster, StartError> {
        let attachment: Option<Arc<dyn Any + Send + Sync>> = self.attachment.take().map(Arc::from);
        let is_in_process = matches!(self.kind, Kind::SingleNode(_) | Kind::InMemory { .. });
        let needs_own_runtime = matches!(self.kind, Kind::Networked(_)) && !self.shares_runtime;
        self.registry.awaits_restore |= is_restore_awaited().map_err(StartError::Config)?;
        if self.registry.awaits_restore {
            tracing::warn!("this node was started for a restore: a new cluster serves nothing until it has a backup");
        }
        if cfg!(panic = "abort") {
            tracing::warn!("{ABORT_WARNING}");
        }
        // If this future is dropped, the nodes that have started stop again.
        let mut nodes = Nodes { all: Vec::new(), are_owned: true };
        for (config, engines, mut extended) in self.prepare()? {
            let no_threads = |error| StartError::Failed(format!("cannot start threads: {error}"));
            let own_runtime = needs_own_runtime.then(OwnRuntime::start).transpose().map_err(no_threads)?;
            extended.owner_services.threads =
                own_runtime.as_ref().map(|own| Threads { node: own.handle(), ..Threads::current() });
            let attachment = attachment.clone();
            let start = async move {
                let app = (extended.registry.clone(), extended.owner_services.clone());
                let node = Node::start(config, app, engines).await?;
                node.attachment.get_or_init(|| attachment);
                extended.begin(&node);
                Ok(node)
            };
            let started = match own_runtime {
                Some(own) => own.run_node(Box::pin(start)).await,
                None => start.await,
            };
            nodes.all.push(started.map_err(StartError::Failed)?);
        }
        if is_in_process { ready(Cluster::with(nodes)).await } else { Ok(Cluster::with(nodes)) }
    }

    /// Opens the parts of each node. The caller's closures need not be `Sync`, so they all run before the first wait.
    fn prepare(self) -> Result<Vec<(Config, Engines, Extended)>, StartError> {
        let Self { registry, kind, changes, clock, extensions, allows_faults, problem, .. } = self;
        if let Some(problem) = problem {
            return Err(StartError::Config(problem));
        }
        if let Some(problem) = registry.queues().flat_map(|(name, queue)| queue.problems(name)).next() {
            return Err(StartError::Config(problem.to_string()));
        }
        let faults = || match allows_faults {
            true => FaultPoints::armed(),
            false => FaultPoints::never(clock.clone()),
        };
        let changed = |mut config: Config| {
            changes.iter().for_each(|change| change(&mut config));
            config.cut_to_limits();
            if let Some(problem) = config.zero_problem().or_else(|| config.memory_problem(config.cluster.shards)) {
                return Err(StartError::Config(problem.to_string()));
            }
            config.fit_storage_to_memory();
            Ok(config)
        };
        let extend = |config: Config, engines: Engines| {
            let extended = Extended::of(registry.clone(), &extensions);
            extended.registry.check().map_err(|ambiguous| StartError::Config(ambiguous.to_string()))?;
            Ok::<_, StartError>((config, engines, extended))
        };
        match kind {
            Kind::Networked(config) => {
                let config = changed(*config)?;
                let engines = engines::networked(&config, faults())?;
                Ok(vec![extend(config, engines)?])
            }
            Kind::SingleNode(config) => {
                let config = changed(*config)?;
                let engines = engines::single_node(&config, faults())?;
                Ok(vec![extend(config, engines)?])
            }
            Kind::Simulated(config, environment) => {
                let config = changed(*config)?;
                let engines = engines::simulated(&config, environment, clock.clone())?;
                Ok(vec![extend(config, engines)?])
            }
            Kind::InMemory { nodes, .. } if nodes > NODES_IN_MEMORY_MAX => Err(StartError::Config(format!(
                "a cluster in memory has at most {NODES_IN_MEMORY_MAX} nodes, not {nodes}"
            ))),
            Kind::InMemory { nodes, network } => {
                let prepare = |config: Config| {
                    let engines = engines::in_memory(&config, &network, faults());
                    extend(config, engines)
                };
                in_memory_configs(nodes).into_iter().map(|config| prepare(changed(config)?)).collect()
            }
        }
    }
}

async fn ready(cluster: Cluster) -> Result<Cluster, StartError> {
    for node in 0..cluster.nodes().len() {
        let why = match cluster.on_node(node).ready(READY_TIMEOUT).await {
            Ok(()) => continue,
            Err(Unavailable::Invalid { detail }) => detail,
            Err(_) => format!("not ready within {READY_TIMEOUT:?}"),
        };
        cluster.shutdown().await;
        return Err(StartError::Failed(why));
    }
    Ok(cluster)
}

pub(crate) fn in_memory_configs(count: usize) -> Vec<Config> {
    let address = |i: usize| format!("node-{}", i + 1);
    let seeds: Vec<String> = (0..count).map(address).collect();
    let config = |i: usize| {
        let mut config = Config::for_node(address(i), "");
        config.node.listen = address(i);
        config.node.http = String::new();
        config.node.seeds = seeds.clone();
        config.cluster.shards = SHARDS_IN_MEMORY;
        config.replication.entries_kept = ENTRIES_IN_MEMORY;
        config
    };
    (0..count).map(config).collect()
}
