//! The identity of a node and of its cluster, stored on disk. With it a restarted node rejoins its cluster and never
//! creates a second one.

use super::{
    Incarnation, Later, Layout, Member, Placement, Start,
    entity::{Founding, State},
};
use quorate_entity::{
    ClusterId, GroupId, InstanceId, NodeId,
    codec::{self, Tail},
    wire,
};
use quorate_storage::{Error, Storage, Write};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Keys in the state store. The prefix `id` would be the group number 26,980, which no shard has.
const IDENTITY_KEY: &[u8] = b"identity";
const INSTANCE_KEY: &[u8] = b"identity:instance";
const START_KEY: &[u8] = b"identity:start";

/// The identity of a node in its cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub node: NodeId,
    pub name: String,
    pub instance: InstanceId,
    pub view: View,
}

/// A node's latest copy of the catalog. It is enough to find the other nodes after a restart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    pub cluster: ClusterId,
    pub shards: u16,
    pub members: Vec<Member>,
    pub replication_factor: u8,
    /// The intended replicas of each group.
    pub placements: Vec<Placement>,
    /// The placements at the founding of the cluster.
    pub founding: Vec<Placement>,
    /// By group, nodes that are no longer intended as replicas but may still vote.
    pub moving: BTreeMap<GroupId, BTreeSet<NodeId>>,
    /// Members that are leaving.
    pub leaving: BTreeSet<NodeId>,
    /// Members that have been down for so long that other nodes take over their replicas.
    pub away: BTreeSet<NodeId>,
    /// The latest start of each member that has restarted since it joined.
    pub incarnations: BTreeMap<NodeId, Incarnation>,
    /// Number of catalog changes in this view. 0 for the founding state.
    pub version: u64,
    /// It must be the last field of everything that contains a view.
    pub later: Tail<Later>,
}

impl View {
    /// The view of a node that belongs to no cluster.
    pub fn empty() -> Self {
        let (members, placements) = (Vec::new(), Vec::new());
        Self::founded(Founding { cluster: ClusterId(0), shards: 0, replication_factor: 0, members, placements })
    }

    /// The view at the founding of the cluster.
    pub fn founded(founding: Founding) -> Self {
        let Founding { cluster, shards, replication_factor, members, placements } = founding;
        Self {
            cluster,
            shards,
            members,
            replication_factor,
            founding: placements.clone(),
            placements,
            moving: BTreeMap::new(),
            leaving: BTreeSet::new(),
            away: BTreeSet::new(),
            incarnations: BTreeMap::new(),
            version: 0,
            later: Tail::default(),
        }
    }

    /// `None` while the cluster is not founded.
    pub fn of(state: &State, version: u64) -> Option<Self> {
        Some(Self {
            cluster: state.cluster?,
            shards: state.shards,
            members: state.members.values().cloned().collect(),
            replication_factor: state.replication_factor,
            placements: state.placements.clone(),
            founding: state.founding.clone(),
            moving: state.moving.clone(),
            leaving: state.leaving.clone(),
            away: state.away.clone(),
            incarnations: state.incarnations.clone(),
            version,
            later: state.later.clone(),
        })
    }

    /// The layout that serves.
    pub fn layout(&self) -> Layout {
        Layout { number: self.later.layouts.serving, shards: self.shards }
    }

    /// All groups of which a node may have data, also those of retired layouts.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> {
        self.placements.iter().map(|placement| placement.group).chain(self.later.layouts.retired_groups())
    }

    /// The voters with which a group may be created, by any of them: those of the founding placement. With other
    /// voters, two logs with different beginnings could exist. If one of the founding voters was replaced or has
    /// left, the group exists already, or it lost its quorum before it was created. The groups of a resharding are
    /// planned while members come and go, so the others of their voters create them in any case.
    pub fn founding(&self, group: GroupId) -> Option<&Placement> {
        let placement = self.founding.iter().find(|placement| placement.group == group)?;
        (group.layout() > Some(0) || placement.replicas.iter().all(|node| self.is_member(*node))).then_some(placement)
    }

    /// True if the node may be a voter of the group: it is an intended replica, or it was one and the group has not
    /// settled without it.
    pub fn may_hold(&self, node: NodeId, group: GroupId) -> bool {
        let is_wanted = self.placement(group).is_some_and(|placement| placement.is_on(node));
        is_wanted || self.moving.get(&group).is_some_and(|nodes| nodes.contains(&node))
    }

    pub fn is_member(&self, node: NodeId) -> bool {
        self.members.iter().any(|member| member.node == node)
    }

    pub fn placement(&self, group: GroupId) -> Option<&Placement> {
        self.placements.iter().find(|placement| placement.group == group)
    }

    pub fn member_named(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|m| m.name == name)
    }

    /// The latest start of a member.
    pub fn incarnation(&self, node: NodeId) -> Incarnation {
        self.incarnations.get(&node).copied().unwrap_or(Incarnation::FIRST)
    }
}

impl Identity {
    pub fn load(storage: &dyn Storage) -> Result<Option<Self>, Error> {
        let Some(bytes) = storage.get(IDENTITY_KEY)? else { return Ok(None) };
        wire::decode("identity", &bytes).map(Some).map_err(corrupt)
    }

    pub async fn save(&self, storage: &Arc<dyn Storage>) -> Result<(), Error> {
        let bytes = wire::encode("identity", self).map_err(corrupt)?;
        storage.write(Write::State(vec![(IDENTITY_KEY.to_vec(), Some(bytes.into()))])).await
    }
}

/// The recorded starts on this data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastStart {
    /// The last incarnation that the catalog gave to a start on this directory.
    pub number: u64,
    /// The claim of a start that has requested the next incarnation and has no answer yet.
    pub claim: Option<u64>,
}

impl LastStart {
    pub fn load(storage: &dyn Storage) -> Result<Self, Error> {
        match storage.get(START_KEY)? {
            Some(bytes) => wire::decode("start", &bytes).map_err(corrupt),
            None => Ok(Self { number: Incarnation::FIRST.number, claim: None }),
        }
    }

    pub async fn save(&self, storage: &Arc<dyn Storage>) -> Result<(), Error> {
        let bytes = wire::encode("start", self).map_err(corrupt)?;
        storage.write(Write::State(vec![(START_KEY.to_vec(), Some(bytes.into()))])).await
    }

    /// The request that a process sends to the catalog first. If an earlier process ended before it had its answer,
    /// its request is repeated. Otherwise the directory would look old if that request had been counted.
    pub fn next(&self, claim: u64) -> Start {
        Start { after: self.number, claim: self.claim.unwrap_or(claim) }
    }
}

/// The instance id of this data directory. It is chosen at the first use.
pub async fn load_instance(storage: &Arc<dyn Storage>) -> Result<InstanceId, Error> {
    if let Some(bytes) = storage.get(INSTANCE_KEY)? {
        return wire::decode("instance", &bytes).map_err(corrupt);
    }
    let instance = InstanceId(rand::random());
    let bytes = wire::encode("instance", &instance).map_err(corrupt)?;
    storage.write(Write::State(vec![(INSTANCE_KEY.to_vec(), Some(bytes.into()))])).await?;
    Ok(instance)
}

fn corrupt(error: codec::Error) -> Error {
    Error::Corrupt { place: "identity".into(), detail: error.to_string() }
}
