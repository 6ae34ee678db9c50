//! Opens the parts below a node: its store, its links and its gossip.

use super::{Environment, StartError};
use crate::{
    clock::Clock,
    config::{self, Config, sections::warn_of_loopback},
    node::{Engines, OpenEmpty, OpenGossip, OpenLinks, faults::FaultSwitch},
};
use quorate_entity::NodeId;
use quorate_net::{
    impairment::Impairments,
    membership,
    transport::{self, tls::Tls},
};
use quorate_storage as storage;
use quorate_storage::{DiskStorage, MemoryStorage, Storage};
use std::{
    net::{TcpListener, UdpSocket},
    sync::Arc,
};

/// The parts of a node into which faults can be injected, and the switch for it.
pub struct FaultPoints {
    disk: storage::Faults,
    network: Impairments,
    clock: Clock,
    switch: Option<FaultSwitch>,
}

impl FaultPoints {
    pub fn armed() -> Self {
        let (disk, network, (clock, hand)) = (storage::Faults::armed(), Impairments::armed(), Clock::movable());
        let switch = FaultSwitch::new(disk.clone(), hand, network.clone());
        Self { disk, network, clock, switch: Some(switch) }
    }

    pub fn never(clock: Clock) -> Self {
        Self { disk: storage::Faults::none(), network: Impairments::none(), clock, switch: None }
    }
}

/// Binds the ports and opens the data directory.
pub fn networked(config: &Config, fault_points: FaultPoints) -> Result<Engines, StartError> {
    if let Some(invalid) = config.problems().first() {
        return Err(StartError::Config(invalid.to_string()));
    }
    let listen = &config.node.listen;
    let failed = |e: std::io::Error| StartError::Failed(format!("`node.listen` = {listen}: {e}"));
    let tcp = TcpListener::bind(listen.as_str()).map_err(failed)?;
    tcp.set_nonblocking(true).map_err(failed)?;
    let bound = tcp.local_addr().map_err(failed)?;
    let version = env!("CARGO_PKG_VERSION");
    let advertise = config.node.advertised();
    tracing::info!(node = config.node.name, version, listen = %bound, advertise, "starting");
    warn_of_loopback("node.listen", listen, bound);
    let udp = UdpSocket::bind(bound).map_err(failed)?;
    udp.set_nonblocking(true).map_err(failed)?;
    let secret = secret(config)?;
    let tls = Tls::open(&config.transport.tls, &config.node.name).map_err(StartError::Config)?;
    let FaultPoints { disk, network, clock, switch: faults } = fault_points;
    let (storage, empty) = open_store(config, disk)?;
    let boot_id: u64 = rand::random();
    let identity = transport::Identity { name: config.node.name.clone(), boot_id, secret: secret.clone(), tls };
    let (options, impairments) = (config.transport.clone(), network.clone());
    let links: OpenLinks = Box::new(move |handler| {
        Box::pin(async move {
            let tcp = tokio::net::TcpListener::from_std(tcp).map_err(|e| e.to_string())?;
            let started = transport::start(&options, identity, tcp, handler, impairments).await;
            started.map_err(|e| e.to_string())
        })
    });
    let (options, node, seeds) = (config.membership.clone(), config.node.clone(), config.node.seeds.clone());
    let gossip: OpenGossip = Box::new(move |id: NodeId, cluster| {
        let me = local_record(&node, id, boot_id);
        let started = membership::start(&options, me, cluster, &secret, udp, seeds, network);
        started.map_err(|e| e.to_string())
    });
    Ok(Engines { storage, empty, links, gossip: Some(gossip), clock, faults, boot_id })
}

/// Opens the data directory, and no ports.
pub fn single_node(config: &Config, fault_points: FaultPoints) -> Result<Engines, StartError> {
    let FaultPoints { disk, network, clock, switch: faults } = fault_points;
    let (storage, empty) = open_store(config, disk)?;
    let links = in_memory_links(&transport::memory::Network::new(), config, network);
    Ok(Engines { storage, empty, links, gossip: None, clock, faults, boot_id: rand::random() })
}

pub fn in_memory(config: &Config, network: &transport::memory::Network, fault_points: FaultPoints) -> Engines {
    let FaultPoints { disk, network: impairments, clock, switch: faults } = fault_points;
    let storage = Arc::new(MemoryStorage::with_faults(&config.storage, disk));
    let links = in_memory_links(network, config, impairments);
    Engines { storage, empty: None, links, gossip: None, clock, faults, boot_id: rand::random() }
}

pub fn simulated(config: &Config, environment: Environment, clock: Clock) -> Result<Engines, StartError> {
    let Environment { storage, network, gossip } = environment;
    let links = in_memory_links(&network, config, Impairments::none());
    let boot_id = rand::random();
    let gossip = gossip.map(|network| in_memory_gossip(network, config, boot_id)).transpose()?;
    Ok(Engines { storage, empty: None, links, gossip, clock, faults: None, boot_id })
}

pub(crate) fn in_memory_links(
    network: &transport::memory::Network,
    config: &Config,
    impairments: Impairments,
) -> OpenLinks {
    let (network, name, address) = (network.clone(), config.node.name.clone(), config.node.listen.clone());
    Box::new(move |handler| Box::pin(async move { Ok(network.join_impaired(name, address, handler, impairments)) }))
}

fn open_sled(config: &Config, faults: storage::Faults) -> Result<Arc<dyn Storage>, StartError> {
    match DiskStorage::open_with_faults(&config.node.data_dir, &config.storage, faults) {
        Ok(storage) => Ok(Arc::new(storage)),
        Err(damage @ storage::Error::Corrupt { .. }) => Err(StartError::Failed(format!(
            "{damage}; data was lost: move {} away, and start this node on an empty directory with --replace",
            config.node.data_dir.display()
        ))),
        Err(error) => Err(StartError::Failed(error.to_string())),
    }
}

/// Opens the store in the data directory. Also returns a function that replaces it by an empty one.
fn open_store(config: &Config, faults: storage::Faults) -> Result<(Arc<dyn Storage>, Option<OpenEmpty>), StartError> {
    let storage = open_sled(config, faults.clone())?;
    let config = config.clone();
    let empty: OpenEmpty = Box::new(move || {
        storage::set_aside(&config.node.data_dir).map_err(|e| e.to_string())?;
        open_sled(&config, faults).map_err(|e| e.to_string())
    });
    Ok((storage, Some(empty)))
}

fn in_memory_gossip(
    network: membership::memory::Network,
    config: &Config,
    boot_id: u64,
) -> Result<OpenGossip, StartError> {
    let secret = secret(config)?;
    let (options, node) = (config.membership.clone(), config.node.clone());
    Ok(Box::new(move |id: NodeId, cluster| {
        let (me, seeds) = (local_record(&node, id, boot_id), node.seeds.clone());
        let datagrams = network.join(&node.listen);
        membership::start_with(&options, me, cluster, &secret, datagrams, seeds).map_err(|e| e.to_string())
    }))
}

fn local_record(node: &config::Node, id: NodeId, boot_id: u64) -> membership::LocalRecord {
    let (address, http) = (node.advertised().to_owned(), node.advertised_http());
    membership::LocalRecord { node: id, name: node.name.clone(), address, http, boot_id }
}

/// The cluster's secret. Without one (allowed on loopback only) a fixed text is used, so that nodes on one machine
/// find each other.
fn secret(config: &Config) -> Result<Vec<u8>, StartError> {
    const LOOPBACK: &str = "quorate on loopback, without a secret";
    let secret = config.cluster.resolve_secret().map_err(StartError::Config)?;
    Ok(secret.map_or_else(|| LOOPBACK.as_bytes().to_vec(), |s| s.expose().as_bytes().to_vec()))
}
