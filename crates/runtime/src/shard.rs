//! Puts the replica of a shard together: the path of a command, and the parts with their Tokio tasks and requests.

#[cfg(test)]
mod tests;

use crate::{
    backup::{pins, restorer},
    comparison::{self, requests as compare},
    feed,
    hosted::{self, HostedActors},
    inspection::{effects, entities, gauges, hold},
    owner::{Owner, Setup, ShardHost, Surroundings},
    replica::transfer::moving::{Access, Chunk},
    resharding::{self, resources},
    routing::{Handler, InCluster, Router, shard_requests},
    services::{CallService, Services},
};
use bytes::Bytes;
use quorate_entity::{GroupId, NodeId};
use quorate_storage::Storage;
use std::sync::Arc;

/// The requests that a node answers for its peers. The frequent ones come first.
const HANDLERS: &[Handler] = &[
    Handler::of::<CallService>(),
    Handler::of::<hosted::ActorAsk>(),
    Handler::of::<hosted::requests::TellActor>(),
    Handler::of::<hosted::requests::RestartActor>(),
    Handler::of::<hosted::ListActors>(),
    Handler::of::<hosted::ListStopping>(),
    Handler::of::<feed::messages::Read>(),
    Handler::of::<feed::shard::Wait>(),
    Handler::of::<feed::shard::SetFeed>(),
    Handler::of::<feed::shard::FindSuccession>(),
    Handler::of::<compare::CompareAsk>(),
    Handler::of::<compare::ReadStateHash>(),
    Handler::of::<compare::ListReplicas>(),
    Handler::of::<pins::Cut>(),
    Handler::of::<restorer::BeginRestore>(),
    Handler::of::<restorer::RestoreChunks>(),
    Handler::of::<restorer::RestoreStep>(),
    Handler::of::<Chunk>(),
    Handler::of::<resharding::shard::ReadProgress>(),
    Handler::of::<resharding::shard::Finish>(),
    Handler::of::<resources::ReadResources>(),
    Handler::of::<effects::ListJobs>(),
    Handler::of::<effects::ListLetters>(),
    Handler::of::<effects::ReadLetter>(),
    Handler::of::<effects::ResolveLetter>(),
    Handler::of::<effects::SetStopped>(),
    Handler::of::<entities::ListIds>(),
    Handler::of::<entities::ReadRefusals>(),
    Handler::of::<entities::ReadPending>(),
    Handler::of::<entities::ListUnreadable>(),
    Handler::of::<hold::HoldAsk>(),
    Handler::of::<shard_requests::HandOver>(),
    Handler::of::<shard_requests::KeepForLaterBuild>(),
    Handler::of::<shard_requests::TellsDoneBelow>(),
];

/// Gives the parts their state for a node that joins its cluster.
pub fn prepare_node(member: &InCluster, services: &Services, storage: &Arc<dyn Storage>) {
    member.router.parts().get_or(|| services.hosted.clone());
    member.router.parts().get_or(|| resources::Room::new(&member.config, storage));
}

/// Starts a replica, and adds it to the router.
pub fn start_replica(member: &InCluster, setup: Setup, services: Services) {
    let router = member.router.clone();
    let others = Arc::new(router.clone());
    let start = Box::new(move |owner: &Arc<Owner>| start_session(owner, &router, &services));
    let host = ShardHost::start(setup, Surroundings { others, start });
    member.router.add_host(host.clone());
    host.spawn(comparison::watch(member.clone(), host.clone()));
}

fn start_session(owner: &Arc<Owner>, router: &Router, services: &Services) {
    let session = &owner.session;
    if session.group_id == GroupId::CATALOG {
        return owner.start();
    }
    resharding::shard::start(owner, router);
    if session.access == Access::Open {
        services.open(owner);
        HostedActors::start(owner, router, &services.hosted);
        owner.start();
        feed::shard::start(owner);
        session.spawn(gauges::measure(session.clone()));
    }
}

pub async fn answer_peer(router: &Router, peer: NodeId, body: &[u8]) -> Result<Bytes, String> {
    Handler::answer(HANDLERS, router, peer, body).await.map(Bytes::from)
}
