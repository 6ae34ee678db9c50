//! The catalog as an entity: the member list and the shard map, changed by consensus like any other entity.
//!
//! The shard map names the intended replicas. It changes when members join or leave. The leaders of the groups apply
//! it, and report when a group's voters are the intended ones ([`Command::Settled`]). Until then [`State::moving`]
//! remembers the former replicas. A replica is dropped, and a leaving member is removed, only when no group depends
//! on it any more.
//!
//! The catalog also counts the starts of each member ([`State::incarnations`]). A data directory that records fewer
//! starts is an older copy, and is refused.

mod moves;

use super::{
    Builds, DeclaredBuild, Incarnation, Layouts, Member, Move, MoveStep, Placement, Start,
    agreements::{Agreements, Declaration},
    plan,
    restored_settings::{RestoredChange, ShortFingerprints},
    tokens::{TokenChange, TokenRefusal, Tokens},
    upkeep::{Report, Upkeep},
};
use quorate_entity::{ClusterId, Codec, Context, Decision, Entity, GroupId, InstanceId, NodeId, codec::Tail};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

/// There is one catalog per cluster.
pub const CATALOG_ID: &str = "cluster";

/// The fix for a data directory that lacks writes which its node has acknowledged.
pub const OLD_DIRECTORY_FIX: &str = "writes that it acknowledged may be missing here. Start it on its newest data \
                                     directory, or add --replace to have its shards filled again from the other nodes";

pub struct Catalog;

/// The member list and the shard map.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    pub cluster: Option<ClusterId>,
    /// Number of shards in the layout that serves.
    pub shards: u16,
    pub replication_factor: u8,
    pub members: BTreeMap<NodeId, Member>,
    /// The intended replicas of each group, also of the layout to which a resharding leads.
    pub placements: Vec<Placement>,
    /// The placements at the founding, or at the beginning of a resharding. A group may be created with these voters
    /// only.
    pub founding: Vec<Placement>,
    /// By group, nodes that are no longer intended as replicas but may still vote.
    pub moving: BTreeMap<GroupId, BTreeSet<NodeId>>,
    /// Members that are removed as soon as they are no replica of any group.
    pub leaving: BTreeSet<NodeId>,
    /// Members that have been down for long. Other nodes take over their replicas until they are back.
    pub away: BTreeSet<NodeId>,
    /// The latest start of each member that has restarted since it joined.
    pub incarnations: BTreeMap<NodeId, Incarnation>,
    /// The highest node id ever assigned.
    pub last_node: u64,
    /// The highest epoch of a placement.
    pub epoch: u64,
    #[serde(rename = "layouts")]
    pub later: Tail<Later>,
}

/// The part of the catalog that format 3 does not have.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Later {
    #[serde(flatten)]
    pub layouts: Layouts,
    #[serde(default)]
    pub settings: Arc<Agreements>,
    #[serde(default, skip_serializing_if = "Tokens::is_empty")]
    pub tokens: Tokens,
    /// The protocol version that every member speaks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocol: Option<u16>,
    /// The restored backup's value of each pinned setting that the cluster does not have.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unaccepted: ShortFingerprints,
    #[serde(default, skip_serializing_if = "Upkeep::is_empty")]
    pub upkeep: Arc<Upkeep>,
    #[serde(default, skip_serializing_if = "Builds::is_empty")]
    pub builds: Arc<Builds>,
}

impl Catalog {
    /// Removes the hashes from a state that an operator reads. They would let the reader test guesses of a secret.
    pub fn hide_hashes(state: &mut serde_json::Value) {
        if let Some(serde_json::Value::Object(later)) = state.get_mut("layouts") {
            later.remove("settings");
            later.remove("tokens");
            later.remove("unaccepted");
        }
    }
}

/// The agreement of the founding nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Founding {
    pub cluster: ClusterId,
    pub shards: u16,
    pub replication_factor: u8,
    pub members: Vec<Member>,
    pub placements: Vec<Placement>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Command {
    /// Founds the cluster. Accepted once.
    Found(Founding),
    /// A node joins, or a member comes back, perhaps at another address. `node` is ignored.
    Join(Member),
    /// A node replaces the member that had its name, under a new id: a node that has lost its votes must never vote
    /// again under the same id. `node` is ignored.
    Replace(Member),
    /// A former member, perhaps at another address, asks if it is still a member, and has its start counted. `node`
    /// is ignored.
    Return(Member, Start),
    /// The member has been down for long. `incarnation` is its last known start.
    Away {
        node: NodeId,
        incarnation: Incarnation,
    },
    /// Removes the member with this name permanently. It may be down.
    Leave {
        name: String,
    },
    /// The voters of the group are exactly the intended replicas of this epoch.
    Settled {
        group: GroupId,
        epoch: u64,
    },
    /// Begins a resharding to this number of shards.
    Grow {
        shards: u16,
    },
    /// A step of the resharding to the layout with this number.
    StepMove {
        layout: u16,
        step: MoveStep,
    },
    /// The shared settings of a member.
    Declare {
        node: NodeId,
        declaration: Declaration,
    },
    ChangeTokens(TokenChange),
    /// These members speak this version. It is ignored if the cluster has further members.
    RaiseProtocol {
        protocol: u16,
        members: BTreeSet<NodeId>,
    },
    ChangeRestored(RestoredChange),
    Report(Report),
    /// The build of the app that a member runs. It needs `Feature::Rollouts`.
    DeclareBuild(NodeId, DeclaredBuild),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Event {
    Founded(Founding),
    Joined(Member),
    Moved(Member),
    Replaced {
        node: NodeId,
        by: Member,
    },
    Leaving {
        node: NodeId,
    },
    /// The intended replicas of these groups have changed.
    Placed(Vec<Placement>),
    Settled {
        group: GroupId,
    },
    Left {
        node: NodeId,
    },
    Started {
        node: NodeId,
        incarnation: Incarnation,
    },
    Away {
        node: NodeId,
    },
    Back {
        node: NodeId,
    },
    MoveBegan {
        next: Move,
        placements: Vec<Placement>,
    },
    MoveStepped(MoveStep),
    Declared {
        node: NodeId,
        declaration: Declaration,
    },
    TokensChanged(TokenChange),
    ProtocolRaised(u16),
    RestoredChanged(RestoredChange),
    Reported(Report),
    BuildDeclared(NodeId, DeclaredBuild),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    Done,
    Member(NodeId),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rejection {
    AlreadyFounded,
    NotFounded,
    NameTaken {
        name: String,
        by: InstanceId,
    },
    NotAMember {
        name: String,
    },
    /// The node was started later on another copy of its data directory.
    OldDirectory {
        name: String,
        /// The last start recorded in the directory (`known`), and the last start of all (`counted`).
        known: u64,
        counted: u64,
    },
    /// No member would be left to hold the data.
    LastMember {
        name: String,
    },
    /// Another resharding is under way, the number is no multiple, or the numbers of layouts are used up.
    CannotGrow,
    Token(TokenRefusal),
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AlreadyFounded => f.write_str("the cluster exists already"),
            Self::CannotGrow => f.write_str("the cluster cannot grow to this number of shards now"),
            Self::Token(refusal) => refusal.fmt(f),
            Self::NotFounded => f.write_str("the cluster is not founded yet"),
            Self::NameTaken { name, by } => write!(
                f,
                "the name {name} belongs to a node with another data directory (instance {by}); start that one, or \
                 choose another name; if that directory is lost or damaged, start on an empty one with --replace"
            ),
            Self::NotAMember { name } => write!(
                f,
                "{name} is not a member of the cluster any more: it left, or was removed; its data directory is of no \
                 use, start on an empty one to join as a new member"
            ),
            Self::OldDirectory { name, known, counted } => write!(
                f,
                "this data directory of {name} is not its newest: the last start that it knows of is number {known}, \
                 and the cluster has counted {counted}; {OLD_DIRECTORY_FIX}"
            ),
            Self::LastMember { name } => {
                write!(f, "{name} is the last member and cannot leave: all data would be lost")
            }
        }
    }
}

impl Entity for Catalog {
    const TYPE: &'static str = "_catalog";
    const IS_BUILT_IN: bool = true;
    const CODEC: Codec = Codec::Bincode;

    type State = State;
    type Command = Command;
    type Event = Event;
    type Reply = Reply;
    type Rejection = Rejection;

    fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Self> {
        match command {
            Command::Found(_) if state.cluster.is_some() => Decision::Reject(Rejection::AlreadyFounded),
            Command::Found(founding) => Decision::accept(vec![Event::Founded(founding)], Reply::Done),
            _ if state.cluster.is_none() => Decision::Reject(Rejection::NotFounded),
            Command::Join(joining) => join(state, joining, Start::FIRST),
            Command::Replace(joining) => replace(state, joining),
            Command::Return(member, start) => match state.member_named(&member.name) {
                Some(_) => join(state, member, start),
                None => Decision::Reject(Rejection::NotAMember { name: member.name }),
            },
            Command::Away { node, incarnation } => away(state, node, incarnation),
            Command::Leave { name } => leave(state, name),
            Command::Settled { group, epoch } => settled(state, group, epoch),
            Command::Grow { shards } => moves::begin(state, shards, context.now_ms),
            Command::StepMove { layout, step } => moves::step(state, layout, step),
            Command::Declare { node, declaration } => declare(state, node, declaration),
            Command::RaiseProtocol { protocol, members } => raise_protocol(state, protocol, &members),
            Command::ChangeRestored(change) => change_restored(state, change),
            Command::Report(report) => record(state, report),
            Command::DeclareBuild(node, declared) => {
                let is_news = state.members.contains_key(&node) && state.later.builds.is_changed_by(node, &declared);
                Decision::accept(
                    is_news.then_some(Event::BuildDeclared(node, declared)).into_iter().collect(),
                    Reply::Done,
                )
            }
            Command::ChangeTokens(change) => match state.later.tokens.check(&change) {
                Ok(true) => Decision::accept(vec![Event::TokensChanged(change)], Reply::Done),
                Ok(false) => Decision::accept(Vec::new(), Reply::Done),
                Err(refusal) => Decision::Reject(Rejection::Token(refusal)),
            },
        }
    }

    fn evolve(state: &mut State, event: &Event) {
        match event {
            Event::Founded(founding) => {
                state.cluster = Some(founding.cluster);
                state.shards = founding.shards;
                state.replication_factor = founding.replication_factor;
                state.members = founding.members.iter().map(|m| (m.node, m.clone())).collect();
                state.placements.clone_from(&founding.placements);
                state.founding.clone_from(&founding.placements);
                state.last_node = founding.members.iter().map(|m| m.node.0).max().unwrap_or(0);
            }
            Event::Joined(member) | Event::Moved(member) => {
                state.last_node = state.last_node.max(member.node.0);
                state.members.insert(member.node, member.clone());
            }
            Event::Replaced { node, by } => {
                state.last_node = state.last_node.max(by.node.0);
                state.strike_off(*node);
                state.members.insert(by.node, by.clone());
                state.epoch += 1;
                for placement in state.placements.iter_mut().filter(|placement| placement.is_on(*node)) {
                    placement.replace(*node, by.node);
                    placement.epoch = state.epoch;
                }
            }
            Event::Leaving { node } => {
                state.leaving.insert(*node);
            }
            Event::Placed(changed) => changed.iter().for_each(|placement| state.place(placement)),
            Event::Settled { group } => {
                state.moving.remove(group);
            }
            Event::MoveBegan { next, placements } => state.begin_move(*next, placements),
            Event::MoveStepped(step) => state.step_move(step),
            Event::Declared { node, declaration } => {
                let members = state.members.keys().copied().collect();
                Arc::make_mut(&mut state.later.settings).declare(*node, declaration, &members);
                state.later.forget_equal_settings();
            }
            Event::RestoredChanged(change) => state.later.change_restored(change),
            Event::Reported(report) => Arc::make_mut(&mut state.later.upkeep).apply(report),
            Event::BuildDeclared(node, declared) => Arc::make_mut(&mut state.later.builds).declare(*node, declared),
            Event::TokensChanged(change) => state.later.tokens.apply(change),
            Event::ProtocolRaised(protocol) => state.later.protocol = Some(*protocol),
            Event::Left { node } => state.strike_off(*node),
            Event::Started { node, incarnation } => {
                state.incarnations.insert(*node, *incarnation);
            }
            Event::Away { node } => {
                state.away.insert(*node);
            }
            Event::Back { node } => {
                state.away.remove(node);
            }
        }
    }
}

impl State {
    pub fn member_named(&self, name: &str) -> Option<&Member> {
        self.members.values().find(|member| member.name == name)
    }

    /// The latest start of a member.
    fn incarnation(&self, node: NodeId) -> Incarnation {
        self.incarnations.get(&node).copied().unwrap_or(Incarnation::FIRST)
    }

    /// True if the node is an intended replica of any group, or may still vote in one.
    fn holds_anything(&self, node: NodeId) -> bool {
        self.placements.iter().any(|placement| placement.is_on(node))
            || self.moving.values().any(|nodes| nodes.contains(&node))
    }

    fn strike_off(&mut self, node: NodeId) {
        self.members.remove(&node);
        self.leaving.remove(&node);
        self.away.remove(&node);
        self.incarnations.remove(&node);
        let members = self.members.keys().copied().collect();
        Arc::make_mut(&mut self.later.settings).remove(node, &members);
        self.later.forget_equal_settings();
        Arc::make_mut(&mut self.later.upkeep).certificates.remove(&node);
        Arc::make_mut(&mut self.later.builds).remove(node);
        self.moving.retain(|_, nodes| {
            nodes.remove(&node);
            !nodes.is_empty()
        });
    }

    fn place(&mut self, wanted: &Placement) {
        let Some(placement) = self.placements.iter_mut().find(|p| p.group == wanted.group) else { return };
        let before = std::mem::replace(placement, wanted.clone());
        self.epoch = self.epoch.max(wanted.epoch);
        let moving = self.moving.entry(wanted.group).or_default();
        moving.extend(before.replicas);
        moving.retain(|node| !wanted.is_on(*node));
        if moving.is_empty() {
            self.moving.remove(&wanted.group);
        }
    }

    /// The members that get replicas if `coming` joins and `going` leaves. Members that are away get none, unless fewer
    /// members than the replication factor would be left.
    fn holders(&self, coming: Option<&Member>, going: Option<NodeId>) -> Vec<Member> {
        let stays = |node: &NodeId| !self.leaving.contains(node) && Some(*node) != going;
        let mut members: BTreeMap<NodeId, Member> =
            self.members.iter().filter(|(node, _)| stays(node)).map(|(node, m)| (*node, m.clone())).collect();
        members.extend(coming.map(|member| (member.node, member.clone())));
        let is_here = |node: &NodeId| !self.away.contains(node);
        if members.keys().filter(|node| is_here(node)).count() >= usize::from(self.replication_factor) {
            members.retain(|node, _| is_here(node));
        }
        members.into_values().collect()
    }

    /// The end of each leaving member on which no group depends any more.
    fn departures(&self) -> impl Iterator<Item = Event> {
        self.leaving.iter().filter(|node| !self.holds_anything(**node)).map(|node| Event::Left { node: *node })
    }

    /// The placements that change if member `coming` joins and node `going` leaves.
    fn placed(&self, coming: Option<&Member>, going: Option<NodeId>) -> Vec<Event> {
        let members = self.holders(coming, going);
        // Without shards, the plan has only the catalog.
        let mut changed = plan(&members, 0, usize::from(self.replication_factor));
        for layout in [self.layout()].into_iter().chain(self.later.layouts.next.map(|next| next.to)) {
            changed.extend(layout.plan(&members, self.replication_factor));
        }
        changed.retain(|wanted| !self.placements.iter().any(|present| present.agrees_with(wanted)));
        changed.iter_mut().for_each(|wanted| wanted.epoch = self.epoch + 1);
        if changed.is_empty() { Vec::new() } else { vec![Event::Placed(changed)] }
    }
}

fn join(state: &State, joining: Member, start: Start) -> Decision<Catalog> {
    match state.member_named(&joining.name) {
        Some(known) if known.instance != joining.instance => {
            Decision::Reject(Rejection::NameTaken { name: joining.name, by: known.instance })
        }
        Some(known) => come_back(state, known, joining, start),
        None => {
            let member = Member { node: NodeId(state.last_node + 1), ..joining };
            let (placed, reply) = (state.placed(Some(&member), None), Reply::Member(member.node));
            Decision::accept([vec![Event::Joined(member)], placed].concat(), reply)
        }
    }
}

fn come_back(state: &State, known: &Member, joining: Member, start: Start) -> Decision<Catalog> {
    let node = known.node;
    let latest = state.incarnation(node);
    let Some(incarnation) = latest.next(start) else {
        let (known, counted) = (start.after, latest.number);
        return Decision::Reject(Rejection::OldDirectory { name: joining.name, known, counted });
    };
    let member = Member { node, ..joining };
    let (is_away, is_moved) = (state.away.contains(&node), member != *known);
    let mut after = state.clone();
    after.away.remove(&node);
    // The replicas of a leaving member have already been moved.
    let is_spread_anew = (is_away || member.zone != known.zone) && !state.leaving.contains(&node);
    let placed = if is_spread_anew { after.placed(Some(&member), None) } else { Vec::new() };
    let started = (incarnation != latest).then_some(Event::Started { node, incarnation });
    let back = is_away.then_some(Event::Back { node });
    let moved = is_moved.then_some(Event::Moved(member));
    Decision::accept(started.into_iter().chain(back).chain(moved).chain(placed).collect(), Reply::Member(node))
}

fn away(state: &State, node: NodeId, incarnation: Incarnation) -> Decision<Catalog> {
    let is_news = state.members.contains_key(&node) && !state.away.contains(&node) && !state.leaving.contains(&node);
    if !is_news || incarnation != state.incarnation(node) {
        // It is known already, or the member has restarted since.
        return Decision::accept(Vec::new(), Reply::Done);
    }
    let mut after = state.clone();
    after.away.insert(node);
    let others = state.members.keys().filter(|member| !after.leaving.contains(member) && !after.away.contains(member));
    // If too few others are left, its replicas wait until it is back or another node joins.
    let can_move = others.count() >= usize::from(state.replication_factor);
    let placed = if can_move { after.placed(None, None) } else { Vec::new() };
    Decision::accept([vec![Event::Away { node }], placed].concat(), Reply::Done)
}

fn replace(state: &State, joining: Member) -> Decision<Catalog> {
    match state.member_named(&joining.name) {
        Some(lost) if lost.instance != joining.instance => {
            let by = Member { node: NodeId(state.last_node + 1), ..joining };
            let reply = Reply::Member(by.node);
            // The replicas of a member that is leaving or away have already been moved.
            let placed = match state.leaving.contains(&lost.node) || state.away.contains(&lost.node) {
                true => state.placed(Some(&by), Some(lost.node)),
                false => Vec::new(),
            };
            Decision::accept([vec![Event::Replaced { node: lost.node, by }], placed].concat(), reply)
        }
        // It has already replaced the member, or there is no such member.
        _ => join(state, joining, Start::FIRST),
    }
}

fn leave(state: &State, name: String) -> Decision<Catalog> {
    let Some(node) = state.member_named(&name).map(|member| member.node) else {
        return Decision::Reject(Rejection::NotAMember { name });
    };
    if state.leaving.contains(&node) {
        return Decision::accept(Vec::new(), Reply::Member(node));
    }
    if state.members.len() - state.leaving.len() == 1 {
        return Decision::Reject(Rejection::LastMember { name });
    }
    let mut events = vec![Event::Leaving { node }];
    match state.holds_anything(node) {
        true => events.extend(state.placed(None, Some(node))),
        false => events.push(Event::Left { node }),
    }
    Decision::accept(events, Reply::Member(node))
}

fn declare(state: &State, node: NodeId, declaration: Declaration) -> Decision<Catalog> {
    if !state.members.contains_key(&node) || state.later.settings.has(node, &declaration) {
        return Decision::accept(Vec::new(), Reply::Done);
    }
    Decision::accept(vec![Event::Declared { node, declaration }], Reply::Done)
}

fn change_restored(state: &State, change: RestoredChange) -> Decision<Catalog> {
    let mut after = state.later.clone();
    after.change_restored(&change);
    if after == state.later {
        return Decision::accept(Vec::new(), Reply::Done);
    }
    Decision::accept(vec![Event::RestoredChanged(change)], Reply::Done)
}

fn record(state: &State, report: Report) -> Decision<Catalog> {
    let is_of_former_member = matches!(&report, Report::Certificates(node, _) if !state.members.contains_key(node));
    if is_of_former_member || !state.later.upkeep.is_changed_by(&report) {
        return Decision::accept(Vec::new(), Reply::Done);
    }
    Decision::accept(vec![Event::Reported(report)], Reply::Done)
}

fn raise_protocol(state: &State, protocol: u16, members: &BTreeSet<NodeId>) -> Decision<Catalog> {
    let is_common = state.members.keys().all(|member| members.contains(member));
    if !is_common || state.later.protocol >= Some(protocol) {
        return Decision::accept(Vec::new(), Reply::Done);
    }
    Decision::accept(vec![Event::ProtocolRaised(protocol)], Reply::Done)
}

fn settled(state: &State, group: GroupId, epoch: u64) -> Decision<Catalog> {
    let is_wanted = state.placements.iter().any(|p| p.group == group && p.epoch == epoch);
    if !is_wanted || !state.moving.contains_key(&group) {
        // It is known already, or a later change has replaced this placement.
        return Decision::accept(Vec::new(), Reply::Done);
    }
    let mut after = state.clone();
    Catalog::evolve(&mut after, &Event::Settled { group });
    Decision::accept([Event::Settled { group }].into_iter().chain(after.departures()).collect(), Reply::Done)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTEXT: Context<'static> = Context { id: CATALOG_ID, version: 0, now_ms: 0, random: 0 };

    fn member(name: &str, instance: u128) -> Member {
        let (node, instance) = (NodeId(0), InstanceId(instance));
        Member { node, name: name.into(), instance, address: "a:1".into(), http: "a:2".into(), zone: None }
    }

    fn apply(state: &mut State, command: Command) -> Result<Reply, Rejection> {
        match Catalog::decide(state, command, &CONTEXT) {
            Decision::Accept { events, reply, .. } => {
                events.iter().for_each(|e| Catalog::evolve(state, e));
                Ok(reply)
            }
            Decision::Reject(rejection) => Err(rejection),
        }
    }

    fn founding(nodes: u64) -> Founding {
        let node = |n| Member { node: NodeId(n), ..member(&format!("n{n}"), u128::from(n)) };
        let members: Vec<Member> = (1..=nodes).map(node).collect();
        let placements = plan(&members, 4, 3);
        Founding { cluster: ClusterId(7), shards: 4, replication_factor: 3, members, placements }
    }

    /// A cluster founded by this number of nodes.
    fn of(nodes: u64) -> State {
        let mut state = State::default();
        apply(&mut state, Command::Found(founding(nodes))).expect("founded");
        state
    }

    fn leave(name: &str) -> Command {
        Command::Leave { name: name.into() }
    }

    /// Reports every group as settled, as the leaders do.
    fn settle(state: &mut State) {
        for Placement { group, epoch, .. } in state.placements.clone() {
            apply(state, Command::Settled { group, epoch }).expect("taken note of");
        }
    }

    fn nodes(state: &State) -> Vec<u64> {
        state.members.keys().map(|node| node.0).collect()
    }

    fn founded() -> State {
        let mut state = State::default();
        let found = Command::Found(founding(1));
        assert_eq!(apply(&mut state, found.clone()), Ok(Reply::Done));
        assert_eq!(apply(&mut state, found), Err(Rejection::AlreadyFounded));
        state
    }

    #[test]
    fn protocol_rises_only_with_all_members_and_never_falls() {
        let mut state = of(3);
        for (protocol, members, expected) in [(7, 2, None), (7, 3, Some(7)), (6, 3, Some(7))] {
            let members = (1..=members).map(NodeId).collect();
            assert_eq!(apply(&mut state, Command::RaiseProtocol { protocol, members }), Ok(Reply::Done));
            assert_eq!(state.later.protocol, expected);
        }
    }

    #[test]
    fn a_node_that_comes_back_keeps_its_id_and_may_move() {
        let mut state = founded();
        assert_eq!(apply(&mut state, Command::Join(member("n2", 2))), Ok(Reply::Member(NodeId(2))));
        let moved = Member { address: "b:1".into(), ..member("n2", 2) };
        assert_eq!(apply(&mut state, Command::Join(moved)), Ok(Reply::Member(NodeId(2))));
        assert_eq!(state.members[&NodeId(2)].address, "b:1");
    }

    #[test]
    fn a_node_that_comes_back_in_another_zone_has_its_shards_spread_anew() {
        let mut state = of(4);
        let in_zone = |n: u64, zone: &str| {
            Command::Join(Member { zone: Some(zone.into()), ..member(&format!("n{n}"), u128::from(n)) })
        };
        let placements = state.placements.clone();
        for (node, zone) in [(1, "a"), (2, "b"), (3, "c")] {
            apply(&mut state, in_zone(node, zone)).expect("a member");
        }
        assert_eq!(state.placements, placements, "four zones, one of them unnamed");
        apply(&mut state, in_zone(4, "a")).expect("a member");
        let shards = &state.placements[1..];
        let both = |p: &&Placement| p.is_on(NodeId(1)) && p.is_on(NodeId(4));
        assert!(placements[1..].iter().any(|p| both(&p)), "or this shows nothing");
        assert_eq!(shards.iter().find(both), None);
        assert!(shards.iter().all(|p| p.replicas.len() == 3 && p.is_on(NodeId(2)) && p.is_on(NodeId(3))));
        assert!(!state.moving.is_empty(), "until the leaders have followed");
        settle(&mut state);

        // A leaving member gets no replicas back by returning in another zone.
        apply(&mut state, leave("n4")).expect("it may");
        let without = state.placements.clone();
        apply(&mut state, in_zone(4, "d")).expect("still a member");
        assert_eq!(state.placements, without);
        assert_eq!(state.members[&NodeId(4)].zone.as_deref(), Some("d"));
    }

    #[test]
    fn a_node_that_replaces_another_gets_an_id_of_its_own_and_the_places_of_the_other() {
        let mut state = of(3);
        let placements = state.placements.clone();
        let replace = || Command::Replace(member("n2", 22));
        assert_eq!(apply(&mut state, replace()), Ok(Reply::Member(NodeId(4))));
        assert_eq!(apply(&mut state, replace()), Ok(Reply::Member(NodeId(4))), "asked again");
        assert_eq!(state.members.keys().map(|n| n.0).collect::<Vec<_>>(), [1, 3, 4]);
        for (now, before) in state.placements.iter().zip(&placements) {
            assert_eq!(now.replicas, [NodeId(1), NodeId(3), NodeId(4)], "sorted, and as many");
            let expected = if before.preferred == NodeId(2) { NodeId(4) } else { before.preferred };
            assert_eq!(now.preferred, expected);
        }
        let view = crate::catalog::View::of(&state, 2).expect("founded");
        assert_eq!(view.founding(GroupId(0)), None, "who came later finds the group, or waits for it");
        let founders = crate::catalog::View::of(&of(3), 1).expect("founded");
        assert_eq!(founders.founding(GroupId(0)), Some(&placements[1]));
        let late = apply(&mut state, Command::Join(member("n2", 2)));
        assert_eq!(late, Err(Rejection::NameTaken { name: "n2".into(), by: InstanceId(22) }));
        assert_eq!(
            apply(&mut state, Command::Replace(member("n9", 9))),
            Ok(Reply::Member(NodeId(5))),
            "nobody's place"
        );
    }

    #[test]
    fn a_taken_name_is_refused_and_ids_are_never_given_out_twice() {
        let mut state = founded();
        let taken = apply(&mut state, Command::Join(member("n1", 99)));
        assert_eq!(taken, Err(Rejection::NameTaken { name: "n1".into(), by: InstanceId(1) }));
        assert_eq!(apply(&mut state, Command::Join(member("n2", 2))), Ok(Reply::Member(NodeId(2))));
        assert_eq!(apply(&mut state, Command::Join(member("n3", 3))), Ok(Reply::Member(NodeId(3))));
    }

    #[test]
    fn who_joins_gets_its_share_and_who_had_it_is_let_go_when_the_group_has_settled() {
        let mut state = of(3);
        assert_eq!(apply(&mut state, Command::Join(member("n4", 4))), Ok(Reply::Member(NodeId(4))));
        let shards = || state.placements[1..].iter();
        assert!(shards().any(|p| p.is_on(NodeId(4))) && shards().all(|p| p.replicas.len() == 3));
        assert!(!state.placements[0].is_on(NodeId(4)), "three hold the catalog");
        let moved: Vec<GroupId> = shards().filter(|p| p.is_on(NodeId(4))).map(|p| p.group).collect();
        assert_eq!(state.moving.keys().copied().collect::<Vec<_>>(), moved);
        let view = crate::catalog::View::of(&state, 2).expect("founded");
        for group in moved {
            assert!((1..=4).all(|node| view.may_hold(NodeId(node), group)), "until it has settled");
            assert_eq!(view.founding(group).map(|p| p.replicas.len()), Some(3), "its founders may still create it");
        }
        settle(&mut state);
        assert_eq!(state.moving, BTreeMap::new());
        let view = crate::catalog::View::of(&state, 3).expect("founded");
        for placement in &state.placements {
            let holders = (1..=4).map(NodeId).filter(|node| view.may_hold(*node, placement.group));
            assert_eq!(holders.collect::<Vec<_>>(), placement.replicas);
        }
    }

    #[test]
    fn who_leaves_is_a_member_until_no_group_counts_on_it() {
        let mut state = of(4);
        assert_eq!(apply(&mut state, leave("n2")), Ok(Reply::Member(NodeId(2))));
        assert_eq!(apply(&mut state, leave("n2")), Ok(Reply::Member(NodeId(2))), "asked again");
        assert_eq!((nodes(&state), state.leaving.len()), (vec![1, 2, 3, 4], 1));
        assert!(state.placements.iter().all(|p| !p.is_on(NodeId(2)) && p.replicas.len() == 3));
        let before = state.clone();
        assert_eq!(apply(&mut state, Command::Settled { group: GroupId(0), epoch: 0 }), Ok(Reply::Done));
        assert_eq!(state, before, "that was about where it was wanted before");
        settle(&mut state);
        assert_eq!((nodes(&state), state.leaving.len(), state.moving.len()), (vec![1, 3, 4], 0, 0));
        let unknown = Err(Rejection::NotAMember { name: "n2".into() });
        assert_eq!(apply(&mut state, leave("n2")), unknown);
        assert_eq!(apply(&mut state, Command::Return(member("n2", 2), Start::FIRST)), unknown, "it is told so");
        assert_eq!(apply(&mut state, Command::Return(member("n3", 3), Start::FIRST)), Ok(Reply::Member(NodeId(3))));
        let again = apply(&mut state, Command::Join(member("n2", 22)));
        assert_eq!(again, Ok(Reply::Member(NodeId(5))), "the name is free, the id is not");
    }

    #[test]
    fn the_starts_of_a_member_are_counted_and_an_older_directory_is_refused() {
        let mut state = of(3);
        let mut restart = |after, claim| apply(&mut state, Command::Return(member("n2", 2), Start { after, claim }));
        assert_eq!(restart(1, 7), Ok(Reply::Member(NodeId(2))));
        assert_eq!(restart(1, 7), Ok(Reply::Member(NodeId(2))), "asked again");
        let old = Err(Rejection::OldDirectory { name: "n2".into(), known: 1, counted: 2 });
        assert_eq!(restart(1, 8), old);
        assert_eq!(restart(2, 8), Ok(Reply::Member(NodeId(2))));
        assert_eq!(state.incarnations, [(NodeId(2), Incarnation { number: 3, claim: 8 })].into());
        let blank = Err(Rejection::OldDirectory { name: "n2".into(), known: 0, counted: 3 });
        assert_eq!(apply(&mut state, Command::Join(member("n2", 2))), blank, "a copy from before it had joined");
        assert_eq!(apply(&mut state, Command::Replace(member("n2", 22))), Ok(Reply::Member(NodeId(4))));
        assert_eq!(state.incarnations, BTreeMap::new());
    }

    #[test]
    fn who_is_away_gives_its_replicas_to_others_and_gets_its_share_back() {
        let mut state = of(4);
        let before = state.placements.clone();
        let away = |node, incarnation| Command::Away { node: NodeId(node), incarnation };
        apply(&mut state, away(2, Incarnation { number: 2, claim: 1 })).expect("taken note of");
        assert_eq!(state.away, BTreeSet::new(), "it has been started again since");
        apply(&mut state, away(2, Incarnation::FIRST)).expect("taken note of");
        assert!(state.placements.iter().all(|p| !p.is_on(NodeId(2)) && p.replicas.len() == 3));
        assert_eq!(nodes(&state), [1, 2, 3, 4], "it is a member still");
        settle(&mut state);

        // Three members are left: as many as the replication factor.
        let three = state.placements.clone();
        apply(&mut state, away(3, Incarnation::FIRST)).expect("taken note of");
        assert_eq!((&state.placements, state.away.len()), (&three, 2));
        apply(&mut state, Command::Join(member("n5", 5))).expect("joined");
        let (one, four, five) = (NodeId(1), NodeId(4), NodeId(5));
        assert!(state.placements.iter().all(|p| p.replicas == [one, four, five]), "who joins takes over");

        for (name, instance) in [("n3", 3), ("n2", 2)] {
            let start = Start { after: 1, claim: 9 };
            apply(&mut state, Command::Return(member(name, instance), start)).expect("back");
        }
        assert_eq!(state.away, BTreeSet::new());
        apply(&mut state, leave("n5")).expect("it may");
        settle(&mut state);
        let wanted = |placements: &[Placement]| placements.iter().map(|p| p.replicas.clone()).collect::<Vec<_>>();
        assert_eq!(wanted(&state.placements), wanted(&before), "as if nothing had been");
    }

    #[test]
    fn a_cluster_shrinks_to_one_and_no_further() {
        let mut state = of(3);
        for (name, left) in [("n1", vec![2, 3]), ("n3", vec![2])] {
            apply(&mut state, leave(name)).expect("accepted");
            settle(&mut state);
            assert_eq!(nodes(&state), left);
        }
        assert_eq!(apply(&mut state, leave("n2")), Err(Rejection::LastMember { name: "n2".into() }));
        assert!(state.placements.iter().all(|p| p.replicas == [NodeId(2)] && p.preferred == NodeId(2)));
    }

    #[test]
    fn two_may_leave_at_once_and_not_the_last_two() {
        let mut state = of(3);
        apply(&mut state, leave("n1")).expect("accepted");
        apply(&mut state, leave("n2")).expect("accepted");
        assert_eq!(apply(&mut state, leave("n3")), Err(Rejection::LastMember { name: "n3".into() }));
        assert_eq!(nodes(&state), [1, 2, 3]);
        settle(&mut state);
        assert_eq!(nodes(&state), [3]);
    }

    #[test]
    fn a_member_without_a_replica_leaves_at_once() {
        let mut state = of(1);
        state.replication_factor = 1;
        for n in 2..=10 {
            apply(&mut state, Command::Join(member(&format!("n{n}"), n))).expect("joined");
            settle(&mut state);
        }
        // Five nodes hold the catalog, and at most four others hold a shard.
        let idle = (6..=10).find(|n| !state.holds_anything(NodeId(*n))).expect("one of these holds nothing");
        let before = state.placements.clone();
        apply(&mut state, leave(&format!("n{idle}"))).expect("accepted");
        assert!(!nodes(&state).contains(&idle) && state.leaving.is_empty());
        assert_eq!(state.placements, before);
    }

    #[test]
    fn who_replaces_a_member_that_was_leaving_stays() {
        let mut state = of(4);
        apply(&mut state, leave("n2")).expect("accepted");
        assert_eq!(apply(&mut state, Command::Replace(member("n2", 22))), Ok(Reply::Member(NodeId(5))));
        settle(&mut state);
        assert_eq!((nodes(&state), state.leaving.len()), (vec![1, 3, 4, 5], 0));
        assert!(state.placements[1..].iter().any(|p| p.is_on(NodeId(5))));
    }
}
