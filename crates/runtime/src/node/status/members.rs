//! The status of the members, and the events that report its changes.

use crate::{
    catalog::Member,
    node::{
        agreements::common_protocol,
        events::{Feed, MemberSeen},
        peers::{clocks::Comparison, roster::Roster},
        types::MemberStatus,
    },
};
use parking_lot::RwLock;
use quorate_net::{membership, transport::is_up};
use std::sync::Arc;
use tokio::sync::watch;

/// The version of this software.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The sources of the members' status.
#[derive(Clone)]
pub struct MemberStatuses {
    pub roster: Arc<Roster>,
    /// The last comparison of the members' clocks.
    pub clocks: Arc<RwLock<Comparison>>,
}

impl MemberStatuses {
    pub fn all(&self) -> Vec<MemberStatus> {
        let roster = &*self.roster;
        let (links, gossip, view) = (roster.links(), roster.gossip.view(), roster.view.get());
        let clocks = self.clocks.read().clone();
        let status = |member: Member| {
            let is_self = Some(member.node) == roster.member_id();
            let gossip_record = gossip.get(&member.node);
            let seen = gossip_record.map_or("down", |m| m.state.as_str());
            let linked = is_self || roster.transport.is_linked(member.node);
            // Without gossip (in one process), only the link shows the state.
            let gossip = match (is_self, gossip.is_empty()) {
                (true, _) => "alive",
                (false, true) if is_up(&links, member.node) && !roster.gossip.is_blocked(member.node) => "alive",
                _ => seen,
            };
            MemberStatus {
                node: member.node,
                name: member.name,
                address: member.address,
                http: member.http,
                zone: member.zone,
                gossip: gossip.into(),
                linked,
                is_self,
                leaving: view.leaving.contains(&member.node),
                away: view.away.contains(&member.node),
                incarnation: view.incarnation(member.node).number,
                version: match is_self {
                    true => Some(VERSION.into()),
                    false => gossip_record.map(|seen| seen.record.version.clone()),
                },
                protocol: common_protocol::of_member(roster, member.node, &links),
                clock_ahead_ms: clocks.ahead_ms(member.node),
            }
        };
        view.members.iter().cloned().map(status).collect()
    }
}

/// Records the members whenever gossip, a link or the member list has changed, until the node stops.
pub async fn follow(feed: Arc<Feed>, members: MemberStatuses) {
    let (mut links, mut gossip) = (members.roster.transport.links(), members.roster.gossip.watch());
    loop {
        // Mark the values as seen first, so that a change during the read causes another read.
        links.mark_unchanged();
        gossip.iter_mut().for_each(watch::Receiver::mark_unchanged);
        feed.note_members(members_seen(&members, feed.boot()));
        tokio::select! {
            changed = links.changed() => if changed.is_err() {
                return;
            },
            () = changed(&mut gossip) => {}
            () = feed.roster_change() => {}
        }
    }
}

/// Never completes if there is no gossip, or if gossip has ended.
async fn changed(gossip: &mut Option<watch::Receiver<membership::View>>) {
    if let Some(view) = gossip
        && view.changed().await.is_ok()
    {
        return;
    }
    std::future::pending().await
}

fn members_seen(members: &MemberStatuses, own_boot_id: u64) -> Vec<MemberSeen> {
    let (links, gossip) = (members.roster.links(), members.roster.gossip.view());
    let seen = |status: MemberStatus| {
        let by_gossip = gossip.get(&status.node).map(|member| member.record.boot_id);
        let by_link = || links.get(&status.node).filter(|link| link.up).map(|link| link.boot_id);
        // These are no events: the clock difference changes all the time, and the version with the process.
        let status = MemberStatus { clock_ahead_ms: None, version: None, protocol: None, ..status };
        let boot_id = if status.is_self { Some(own_boot_id) } else { by_gossip.or_else(by_link) };
        MemberSeen { status, boot_id }
    };
    members.all().into_iter().map(seen).collect()
}
