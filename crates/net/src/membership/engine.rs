//! The gossip protocol without clock, socket and randomness. Its input is packets and the time, its output is packets.
//!
//! All times are durations since the engine was created, on a clock that never goes back. After every call, use
//! [`Engine::take_packets`], [`Engine::take_view`] and [`Engine::next_deadline`].

mod settle;

use super::{
    LocalRecord, Options, View,
    announce::Announcer,
    handle::Error,
    identity::{ADDRESS_BYTES_MAX, ANYONE, Identity},
    record::{RECORDS_MAX, Record},
    record_broadcast::RecordBroadcast,
    timers::{Due, Timers},
    wire::Message,
};
use foca::{AccumulatingRuntime, Codec, Foca, Header, PostcardCodec};
use quorate_entity::NodeId;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{collections::BTreeSet, mem, sync::Arc, time::Duration};

/// Interval at which missing records are requested.
const HOUSEKEEPING_PERIOD: Duration = Duration::from_secs(1);
/// Interval at which this node sends its unchanged record again, for nodes that missed it.
const REFRESH_PERIOD: Duration = Duration::from_secs(30);
/// Maximum number of nodes that this node knows, dead ones included. Packets of further nodes are refused.
const MEMBERS_MAX: usize = RECORDS_MAX;
/// Maximum number of records requested at a time.
const ASKS_MAX: usize = 64;

/// A packet to send, not yet sealed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Packet {
    /// `host:port`.
    pub to: Arc<str>,
    /// Send it to every address of the name. Used to announce this node to a seed.
    pub to_all: bool,
    /// The encoded message.
    pub bytes: Vec<u8>,
}

/// The reason why a packet was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("undecodable: {0}")]
pub struct Refused(pub String);

/// Counters since the engine was created.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Number of `TurnUndead` packets to active members that were withheld.
    pub undead_withheld: u64,
    /// Number of times that the process was found to have been stopped.
    pub stalls: u64,
    /// Number of times that this node rejoined after it had been declared down.
    pub rejoins: u64,
    /// Number of errors that foca reported. Any error is a defect.
    pub faults: u64,
}

/// The gossip protocol of one node.
pub struct Engine {
    foca: Foca<Identity, PostcardCodec, StdRng, RecordBroadcast>,
    runtime: AccumulatingRuntime<Identity>,
    broadcast: RecordBroadcast,
    own: Record,
    published_at: Duration,
    announcer: Announcer,
    announce_number: u64,
    timers: Timers,
    jitter: StdRng,
    /// The caller empties this after every call. Each call adds at most a few packets per member.
    packets: Vec<Packet>,
    view: View,
    view_changed: bool,
    counts: Counts,
    #[cfg(test)]
    pub(super) withhold_undead: bool,
}

impl Engine {
    /// `generation` must rise with every start of the node; use its wall clock in milliseconds. `random_seed`
    /// determines all random choices.
    pub fn new(
        options: &Options,
        me: LocalRecord,
        seeds: Vec<String>,
        generation: u64,
        random_seed: u64,
    ) -> Result<Self, Error> {
        crate::Invalid::first(options.problems()).map_err(Error::Options)?;
        if me.node == ANYONE {
            return Err(Error::Options(format!("node id {ANYONE} is reserved")));
        }
        if me.address.len() > ADDRESS_BYTES_MAX {
            let (bytes, max) = (me.address.len(), ADDRESS_BYTES_MAX);
            return Err(Error::Options(format!("the node's address is {bytes} bytes long; at most {max}")));
        }
        let identity = Identity { node: me.node, generation, address: me.address.as_str().into() };
        let own = Record::new(me, generation)?;
        let broadcast = RecordBroadcast::new(identity.node);
        let mut random = StdRng::seed_from_u64(random_seed);
        let jitter = StdRng::seed_from_u64(random.random());
        let announcer = Announcer::new(identity.address.clone(), seeds, options.announce_period);
        let foca = Foca::with_custom_broadcast(identity, options.foca(), random, PostcardCodec, broadcast.clone());
        let mut engine = Self {
            foca,
            runtime: AccumulatingRuntime::new(),
            broadcast,
            own,
            published_at: Duration::ZERO,
            announcer,
            announce_number: 0,
            timers: Timers::new(options.probe_period),
            jitter,
            packets: Vec::new(),
            view: View::new(),
            view_changed: false,
            counts: Counts::default(),
            #[cfg(test)]
            withhold_undead: true,
        };
        engine.publish(Duration::ZERO);
        engine.timers.schedule(Duration::ZERO, Duration::ZERO, Due::Announce(0));
        engine.timers.schedule(Duration::ZERO, HOUSEKEEPING_PERIOD, Due::Housekeeping);
        Ok(engine)
    }

    /// Handles an opened packet. Errors are only for counting. The part of the packet before the error may have been
    /// applied, which is harmless: gossip relies on the sender's word anyway.
    pub fn receive(&mut self, now: Duration, packet: &[u8]) -> Result<(), Refused> {
        self.timers.wake(now);
        let message = Message::decode(packet).ok_or_else(|| Refused("unknown kind".into()))?;
        let result = match message {
            Message::Swim(content) => self.receive_swim(content),
            Message::Ask { reply_to } => self.send_record(reply_to),
            Message::Record(content) => self.receive_record(content),
        };
        self.settle(now);
        result
    }

    /// Does everything that is due. Pass in the packets that have arrived first.
    pub fn advance(&mut self, now: Duration) {
        self.timers.wake(now);
        while let Some(due) = self.timers.pop(now) {
            match due {
                Due::Swim(timer) => {
                    let result = self.foca.handle_timer(timer, &mut self.runtime);
                    self.note(result);
                }
                Due::Announce(number) if number == self.announce_number => self.announce(now),
                Due::Announce(_) => {}
                Due::Housekeeping => self.keep_house(now),
            }
            self.settle(now);
        }
    }

    /// The time at which [`Engine::advance`] must be called next.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.timers.next()
    }

    /// The packets to send that were added since the last call.
    pub fn take_packets(&mut self) -> Vec<Packet> {
        mem::take(&mut self.packets)
    }

    /// The view, if it has changed since the last call.
    pub fn take_view(&mut self) -> Option<View> {
        mem::take(&mut self.view_changed).then(|| self.view.clone())
    }

    /// The present view, changed or not.
    pub fn view(&self) -> &View {
        &self.view
    }

    /// The name of the node that a packet comes from, if both are known.
    pub fn sender(&self, packet: &[u8]) -> Option<String> {
        let node = match Message::decode(packet)? {
            Message::Swim(mut content) => {
                let header: Header<Identity> = PostcardCodec.decode_header(&mut content).ok()?;
                header.src.node
            }
            Message::Ask { reply_to } => return self.name_at(reply_to),
            Message::Record(content) => Record::decode(content)?.node,
        };
        self.view.get(&node).map(|member| member.record.name.clone())
    }

    /// The name of the node at an address, if it is known.
    pub fn name_at(&self, address: &str) -> Option<String> {
        let at = self.view.values().find(|member| member.record.address == address);
        at.map(|member| member.record.name.clone())
    }

    /// Adds addresses to call while they are not members. At most 256; a further one replaces the oldest.
    pub fn remember(&mut self, addresses: Vec<String>) {
        self.announcer.remember(addresses);
    }

    /// Tells a few members that this node leaves. Afterwards, call only [`Engine::repeat_farewell`].
    pub fn leave(&mut self, now: Duration) {
        let result = self.foca.leave_cluster(&mut self.runtime);
        self.note(result);
        // Stop the calls, because an announcement would ask to join again.
        self.announce_number += 1;
        self.settle(now);
    }

    /// Sends the farewell to a few more members, in case packets were lost.
    pub fn repeat_farewell(&mut self, now: Duration) {
        let result = self.foca.gossip(&mut self.runtime);
        self.note(result);
        self.settle(now);
    }

    /// This node's present generation. It rises when the node was declared down by mistake.
    pub fn generation(&self) -> u64 {
        self.foca.identity().generation
    }

    /// The counters since the engine was created.
    pub fn counts(&self) -> Counts {
        Counts { stalls: self.timers.stalls, ..self.counts }
    }

    fn receive_swim(&mut self, content: &[u8]) -> Result<(), Refused> {
        let undecodable = |e: &dyn std::fmt::Display| Refused(e.to_string());
        let mut rest = content;
        let header: Header<Identity> = PostcardCodec.decode_header(&mut rest).map_err(|e| undecodable(&e))?;
        if header.src.node == ANYONE {
            return Err(Refused("sent by nobody".into()));
        }
        if !self.has_room_for(header.src.node) {
            return Err(Refused(format!("more than {MEMBERS_MAX} members")));
        }
        let result = if header.dst.node == ANYONE && header.message == foca::Message::Announce {
            let addressed = self.address_to_self(header, rest).map_err(|e| undecodable(&e))?;
            self.foca.handle_data(&addressed, &mut self.runtime)
        } else {
            self.outlive(&header.dst);
            self.foca.handle_data(content, &mut self.runtime)
        };
        match result {
            // A seed list usually names the node itself too.
            Ok(()) | Err(foca::Error::DataFromOurselves) => Ok(()),
            Err(error) => Err(undecodable(&error)),
        }
    }

    fn has_room_for(&self, node: NodeId) -> bool {
        let mut members = self.foca.iter_membership_state();
        members.len() < MEMBERS_MAX || members.any(|member| member.id().node == node)
    }

    /// Rewrites an announcement from a caller that knew only this node's address, as if it had known its identity.
    fn address_to_self(
        &self,
        header: Header<Identity>,
        rest: &[u8],
    ) -> Result<Vec<u8>, <PostcardCodec as Codec<Identity>>::Error> {
        let mut packet = Vec::new();
        let header = Header { dst: self.foca.identity().clone(), ..header };
        PostcardCodec.encode_header(&header, &mut packet)?;
        packet.extend_from_slice(rest);
        Ok(packet)
    }

    /// Handles packets to a later generation of this node. They mean that its clock was set back before it started.
    /// Other nodes would ignore its present generation, so it takes the one after theirs.
    fn outlive(&mut self, addressee: &Identity) {
        let me = self.foca.identity();
        if addressee.node == me.node && addressee.generation > me.generation {
            let next = me.after(addressee.generation);
            let result = self.foca.change_identity(next, &mut self.runtime);
            self.note(result);
        }
    }

    fn receive_record(&mut self, content: &[u8]) -> Result<(), Refused> {
        let record = Record::decode(content).ok_or_else(|| Refused("no record".into()))?;
        self.broadcast.records.lock().offer(record);
        Ok(())
    }

    fn send_record(&mut self, reply_to: &str) -> Result<(), Refused> {
        let record = self.own.encode().map_err(|e| Refused(e.to_string()))?;
        self.push(reply_to.into(), &Message::Record(&record));
        Ok(())
    }

    fn push(&mut self, to: Arc<str>, message: &Message<'_>) {
        self.packets.push(Packet { to, to_all: false, bytes: message.encode() });
    }

    fn note(&mut self, result: Result<(), foca::Error>) {
        if let Err(error) = result {
            self.counts.faults += 1;
            tracing::debug!(%error, "the gossip engine reports an error");
        }
    }

    fn announce(&mut self, now: Duration) {
        let members: BTreeSet<_> = self.foca.iter_members().map(|m| m.id().address.clone()).collect();
        for address in self.announcer.targets(&members) {
            let result = self.foca.announce(Identity::anyone(address), &mut self.runtime);
            self.note(result);
        }
        self.announce_later(now);
    }

    fn announce_later(&mut self, now: Duration) {
        let wait = self.announcer.next_wait(self.foca.num_members() == 0);
        // ±20 %, so that nodes that were started together do not always call together.
        let wait = wait.mul_f64(self.jitter.random_range(0.8..1.2));
        self.announce_number += 1;
        self.timers.schedule(now, wait, Due::Announce(self.announce_number));
    }

    fn keep_house(&mut self, now: Duration) {
        if now.saturating_sub(self.published_at) >= REFRESH_PERIOD {
            self.publish(now);
        }
        let missing: Vec<_> = self.without_record().take(ASKS_MAX).collect();
        for address in missing {
            self.ask(address);
        }
        self.timers.schedule(now, HOUSEKEEPING_PERIOD, Due::Housekeeping);
    }

    /// Addresses of the active members whose record is unknown or from an earlier generation.
    fn without_record(&self) -> impl Iterator<Item = Arc<str>> {
        let records = self.broadcast.records.lock();
        let missing = |id: &Identity| records.get(id.node).is_none_or(|r| r.generation < id.generation);
        let ids = self.foca.iter_members().map(foca::Member::id).filter(|id| missing(id));
        ids.map(|id| id.address.clone()).collect::<Vec<_>>().into_iter()
    }

    fn ask(&mut self, address: Arc<str>) {
        let reply_to = self.foca.identity().address.clone();
        self.push(address, &Message::Ask { reply_to: &reply_to });
    }

    /// Sends this node's record to the others.
    fn publish(&mut self, now: Duration) {
        self.own.generation = self.foca.identity().generation;
        self.own.sequence += 1;
        self.published_at = now;
        let result = self.own.encode().map_err(|e| e.to_string());
        let result = result.and_then(|bytes| self.foca.add_broadcast(&bytes).map_err(|e| e.to_string()));
        if let Err(error) = result {
            self.counts.faults += 1;
            tracing::warn!(error, "could not publish this node's record");
        }
    }
}
