//! Answers the nodes that have no link with this one yet: they greet it, join its cluster, or start again.

use crate::{
    catalog::{
        Callers, Catalog, Command, LogEnd, Member, OLD_DIRECTORY_FIX, Rejection, Reply, Start, View,
        bootstrap::{Hello, Introduction, Restart, Welcome},
    },
    node::{
        peers::{addresses::AddressBook, roster::Roster},
        replicas::Replicas,
    },
    request::CommandReply,
    routing::{Router, shard_requests::TellsDoneBelow},
};
use futures::{StreamExt, TryStreamExt, stream};
use quorate_entity::{ClusterId, Entity, GroupId, NodeId, ShardId, codec};
use quorate_net::transport::Counterpart;
use std::{future::ready, sync::Arc, time::Duration};

/// Time in which a shard must confirm its quorum before a replacement. The new node waits 5 s, and then asks again.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of shards that confirm their quorum at once.
const SHARDS_ASKED: usize = 64;

pub struct Introductions {
    /// The members that have called this node before it has joined.
    pub callers: Arc<Callers>,
    /// Random number of this process.
    pub boot_id: u64,
    pub roster: Arc<Roster>,
    pub addresses: Arc<AddressBook>,
    pub replicas: Arc<Replicas>,
}

impl Introductions {
    pub async fn answer(&self, introduction: Introduction, caller: &Counterpart) -> Welcome {
        match introduction {
            Introduction::Hello(hello) => self.hello_back(&hello, caller),
            Introduction::Join { member, cluster, replace, start } => match caller.check(&member.name) {
                Ok(()) => join(&self.roster, member, cluster, replace, start).await,
                Err(other) => Welcome::Refused(format!("{} may not join: {other}", member.name)),
            },
            Introduction::Restart(restart) => self.opinion_of(&restart),
            Introduction::Addresses(cluster) if self.roster.hello().cluster == Some(cluster) => {
                Welcome::Addresses(self.addresses.member_addresses())
            }
            Introduction::Addresses(_) => Welcome::NotYet("this node is not a member of that cluster".into()),
        }
    }

    /// Records the caller, and answers with this node's hello. A new node that knows of an existing cluster sends its
    /// objection instead, so that no other seed founds a cluster with it.
    fn hello_back(&self, theirs: &Hello, caller: &Counterpart) -> Welcome {
        tracing::debug!(caller = theirs.name, "an introduction");
        let (mine, replace) = (self.roster.hello(), self.roster.config.node.replace);
        if caller.may_be(&theirs.name) {
            match mine.cluster {
                Some(_) => self.addresses.note_address(theirs),
                None => self.callers.note(theirs, &mine, replace),
            }
        }
        let is_founding = mine.cluster.is_none() && theirs.cluster.is_none();
        match self.callers.objection_to_founding(replace).filter(|_| is_founding) {
            Some(why) => Welcome::NotYet(format!("{} says: {why}", mine.name)),
            None => Welcome::Hello(mine),
        }
    }

    /// This node's objection to a start on a used data directory, if it has one.
    fn opinion_of(&self, restart: &Restart) -> Welcome {
        let member = self.roster.member.get().filter(|member| member.peers.cluster == restart.cluster);
        let view = self.roster.view.get();
        let (Some(member), Some(known)) = (member, view.members.iter().find(|known| known.node == restart.node)) else {
            return Welcome::NotYet("this node does not know that member".into());
        };
        let links = member.links();
        let linked = links.get(&restart.node).filter(|link| link.up).map(|link| link.boot_id);
        let running = if member.node == restart.node { Some(self.boot_id) } else { linked };
        if running.is_some_and(|boot_id| boot_id != restart.boot_id) {
            return Welcome::Runs(known.address.clone());
        }
        let latest = view.incarnation(restart.node);
        if latest.next(restart.start).is_none() {
            let (name, known, counted) = (known.name.clone(), restart.start.after, latest.number);
            return Welcome::OldDirectory(Rejection::OldDirectory { name, known, counted }.to_string());
        }
        let lost = |log: &LogEnd| Some((*log, self.replicas.group(log.group)?.lost_by(restart.node, log)?));
        match restart.logs.iter().find_map(lost) {
            Some((log, acknowledged)) => Welcome::OldDirectory(format!(
                "this data directory of {} is not its newest: its log of shard {} ends at entry {}, and the node has \
                 acknowledged entry {acknowledged}; {OLD_DIRECTORY_FIX}",
                known.name, log.group.0, log.last
            )),
            None => Welcome::Unopposed(member.node),
        }
    }
}

/// Answers a node that wants to join, or to return after a restart.
pub async fn join(
    roster: &Roster,
    joining: Member,
    cluster: Option<ClusterId>,
    replace: bool,
    start: Start,
) -> Welcome {
    let Some(member) = roster.member.get() else {
        return Welcome::NotYet("not a member of a cluster itself".into());
    };
    if let Some(theirs) = cluster.filter(|theirs| *theirs != member.peers.cluster) {
        let mine = member.peers.cluster;
        // The caller may only have an old address, so it must try the other members.
        return Welcome::NotYet(format!("{} belongs to cluster {theirs}, this node to {mine}", joining.name));
    }
    let view = roster.view.get();
    if let Some(known) = view.member_named(&joining.name) {
        let latest = view.incarnation(known.node);
        let is_counted = latest.next(start) == Some(latest) && !view.away.contains(&known.node);
        // A founding member, or a member without changes, may join before there is a quorum.
        if is_counted && *known == (Member { node: known.node, ..joining.clone() }) {
            return Welcome::Joined { node: known.node, view: view.without_tokens() };
        }
        if known.instance != joining.instance && replace {
            let name = &known.name;
            if roster.reaches(known.node) {
                return Welcome::NotYet(format!("the old node {name} is up: stop it permanently"));
            }
            if let Some(shard) = shard_that_needs(known.node, &view, &member.router).await {
                return Welcome::NotYet(format!(
                    "shard {shard} has no quorum without the old {name}: start the other nodes, or {name} on its old \
                     directory; if most replicas of the shard are lost, restore a backup"
                ));
            }
        }
    }
    if cluster.is_some() && !reaches_catalog(roster, &member.router) {
        return Welcome::NotYet("the catalog has no leader at the moment".into());
    }
    // Only the catalog decides if a name is taken, because this node's view of it may be old.
    let join = match (cluster, replace) {
        (Some(_), _) => Command::Return(joining, start),
        (None, true) => Command::Replace(joining),
        (None, false) => Command::Join(joining),
    };
    propose_join(roster, join).await
}

/// A shard of a member that is down, whose owner does not confirm a quorum.
///
/// A replaced member never votes again, and only a quorum of the other voters can give its vote to the new node. So a
/// replacement would leave such a shard without a quorum for ever, even if the member's disk is intact.
async fn shard_that_needs(down: NodeId, view: &View, router: &Router) -> Option<ShardId> {
    let groups: Vec<GroupId> = view.layout().groups().filter(|group| view.may_hold(down, *group)).collect();
    // An owner answers this request only after a quorum has confirmed that it leads.
    let confirm = |group: GroupId| async move {
        router.ask_group(group, TellsDoneBelow, QUORUM_TIMEOUT).await.map_err(|_| group.shard())
    };
    let confirmed = stream::iter(groups).map(confirm).buffer_unordered(SHARDS_ASKED).boxed();
    confirmed.try_for_each(|_| ready(Ok(()))).await.err()
}

/// True if the catalog has a reachable leader. When all nodes restart together, none must wait for a leader that does
/// not exist yet.
fn reaches_catalog(roster: &Roster, router: &Router) -> bool {
    router.owner(GroupId::CATALOG).is_some_and(|owner| roster.reaches(owner))
}

async fn propose_join(roster: &Roster, join: Command) -> Welcome {
    let reply = match roster.ask_catalog(&join).await {
        Ok(reply) => reply,
        Err(why) => return Welcome::NotYet(why),
    };
    match reply {
        CommandReply::Done { reply, .. } => match codec::decode_as::<Catalog, _>("reply", &reply) {
            Ok(Reply::Member(id)) => match roster.read_catalog().await {
                Some(view) => Welcome::Joined { node: id, view: view.without_tokens() },
                None => Welcome::NotYet("the catalog cannot be read at the moment".into()),
            },
            _ => Welcome::NotYet("the catalog sent an unexpected reply".into()),
        },
        CommandReply::Rejected(bytes) => {
            let rejection = codec::decode_as::<Catalog, <Catalog as Entity>::Rejection>("rejection", &bytes);
            match rejection {
                Ok(Rejection::NotFounded) | Err(_) => Welcome::NotYet("the cluster is not founded yet".into()),
                Ok(rejection @ Rejection::NotAMember { .. }) => Welcome::NotAMember(rejection.to_string()),
                Ok(rejection @ Rejection::OldDirectory { .. }) => Welcome::OldDirectory(rejection.to_string()),
                Ok(rejection) => Welcome::Refused(rejection.to_string()),
            }
        }
        _ => Welcome::NotYet("the catalog has no quorum at the moment".into()),
    }
}
