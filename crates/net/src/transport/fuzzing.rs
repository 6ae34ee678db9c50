//! The fuzz target of node links: see `quorate_fuzzing`.
//!
//! There are three modes:
//! - *Bytes*: a batch of any bytes comes in. It is malformed, or encoding the decoded frames gives the same bytes.
//! - *Link*: valid and invalid batches come in over an open link, while requests go the other way. This side sends only
//!   well-formed batches, in order and within limits. Replies belong to requests, and every request ends.
//! - *Handshake*: any bytes come in, to the dialler or to the acceptor, or any body with a valid proof. Nothing panics,
//!   and a hello is received as it was sent.

use super::{
    BATCH_BYTES_MAX, Class, Counterpart, Error, FRAME_BYTES_MAX, Handler, Options, Peer, Transport,
    frame::{self, Address, Envelope, Frame, Frames, HEADER_BYTES, Header, Leg, Malformed, Outcome, Report},
    links::Links,
    ractor_wire,
    wire::{Line, LinkId, Process},
};
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_entity::NodeId;
use quorate_fuzzing::{Input, Target};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{runtime::Builder, task::JoinHandle};

const ME: NodeId = NodeId(2);
/// The smaller id. It dials, so this side needs no wire.
const PEER: NodeId = NodeId(1);
const PROCESS: Process = Process { boot_id: 8, version: *super::PROTOCOLS.end() };
const LINK: LinkId = LinkId(0x11);
const STEPS_MAX: usize = 64;
/// Long enough that no timeout expires.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Runs one fuzz input, whose beginning selects the mode. Panics if a check fails.
pub fn links(data: &[u8]) {
    let mut input = Input::new(data);
    match input.below(8) {
        0 | 1 => bytes(input.rest()),
        2 => run(ractor_wire::fuzzing::handshake(input)),
        _ => run(link(input)),
    }
}

/// Initial inputs.
pub fn seeds() -> Vec<Vec<u8>> {
    let mut batch = Vec::new();
    Header { flags: frame::ACK_WANTED, link: LINK.0, position: 0, ack: 0 }.put(&mut batch);
    frame::put_request(&mut batch, 1, Class::Command, 1000, b"a command");
    frame::put_request(&mut batch, 2, Class::Raft, 1000, b"an append");
    for outcome in [
        Outcome::Done("done".into()),
        Outcome::Refused("no".into()),
        Outcome::Overloaded,
        Outcome::Unreachable,
        Outcome::Lost,
    ] {
        frame::put_reply(&mut batch, 3, &outcome);
    }
    let address = Address { node: PEER, boot_id: PROCESS.boot_id };
    for (leg, is_probe) in [(Leg::To, false), (Leg::From, false), (Leg::From, true)] {
        frame::put_relayed(&mut batch, 4, Class::Command, 1000, Envelope { leg, address, is_probe }, b"relayed");
    }
    frame::put_report(&mut batch, &Report { links: vec![(NodeId(3), PROCESS)], cuts: vec![(NodeId(4), NodeId(3))] });
    // The same frames over an open link.
    let frames = &batch[HEADER_BYTES..];
    let on_link = [&[3, 6, 1, 1, 0, 0, 0, 255], frames].concat();
    let mut seeds = vec![on_link, [&[0][..], &batch].concat()];
    seeds.extend(ractor_wire::fuzzing::seeds().into_iter().map(|seed| [&[2][..], &seed].concat()));
    // Requests in both directions, reading, replies, and invalid batches.
    let script: [&[u8]; 7] = [
        &[3, 0, 0, 1, 2, 9, 9],
        &[0, 254, 1],
        &[7],
        &[2, 1, 0, 2, 5, 1, 3, b'a', b's', b'k', 0, 6, 0, 1, b'x', 0],
        &[5, 1, 0, 1, 0, 2, b'o', b'k', 2],
        &[6, 1, 1, 1, 0, 0, 4, 1, 2, 3, 4],
        &[7],
    ];
    seeds.extend((2..=script.len()).map(|length| script[..length].concat()));
    seeds
}

fn run(what: impl Future<Output = ()>) {
    let runtime = Builder::new_current_thread().enable_time().build().expect("a runtime without threads");
    runtime.block_on(what);
}

fn bytes(batch: &[u8]) {
    let mut rest = Bytes::copy_from_slice(batch);
    let Ok(header) = Header::take(&mut rest) else { return };
    let Ok(frames) = Frames(rest).collect::<Result<Vec<_>, _>>() else { return };
    let mut again = Vec::new();
    header.put(&mut again);
    frames.iter().for_each(|frame| frame::put(&mut again, frame));
    assert_eq!(again, batch, "{header:?} {frames:?}");
}

async fn link(mut input: Input<'_>) {
    let mut peer = PeerSide::connect();
    for _ in 0..STEPS_MAX {
        if input.is_empty() {
            break;
        }
        match input.below(8) {
            0 | 1 => peer.be_asked(&mut input),
            2..=4 => peer.say(&mut input),
            5 => peer.answer(&mut input),
            6 => peer.say_anything(&mut input),
            _ => peer.listen().await,
        }
    }
    peer.listen().await;
    peer.part().await;
}

/// The other end of a link, with its knowledge of this node.
struct PeerSide {
    links: Arc<Links>,
    line: Arc<Heard>,
    /// Bytes of the batches received, and of those sent.
    came: u64,
    sent: u64,
    /// The highest end position that the headers of the sent batches claim.
    claimed: u64,
    /// The requests under each correlation id, and the number of replies to it.
    asked: BTreeMap<u64, Vec<Bytes>>,
    replies: BTreeMap<u64, usize>,
    /// The correlation ids of the requests that this node was asked to pass on.
    relayed: BTreeSet<u64>,
    /// Requests of this node that the peer has not answered.
    unanswered: Vec<u64>,
    /// Bodies of the peer's replies.
    answered: Vec<Bytes>,
    requests: Vec<JoinHandle<Result<Bytes, Error>>>,
}

impl PeerSide {
    fn connect() -> Self {
        let options = Options { command_handlers_max: 4, raft_handlers_max: 4, ..Options::default() };
        let links =
            Links::new("me".into(), 7, options, Arc::new(Echo), crate::impairment::Impairments::none(), Arc::default());
        links.set_peers(ME, vec![Peer { node: PEER, name: "peer".into(), address: "peer:1".into() }]);
        let line = Arc::new(Heard::default());
        assert!(links.link_up(LINK, PEER, PROCESS, line.clone()), "the peer is known");
        Self {
            links,
            line,
            came: 0,
            sent: 0,
            claimed: 0,
            asked: BTreeMap::new(),
            replies: BTreeMap::new(),
            relayed: BTreeSet::new(),
            unanswered: Vec::new(),
            answered: Vec::new(),
            requests: Vec::new(),
        }
    }

    /// Makes this node send a request to the peer.
    fn be_asked(&mut self, input: &mut Input<'_>) {
        let body = match input.byte() {
            255 => Bytes::from(vec![1; FRAME_BYTES_MAX + usize::from(input.is_odd())]),
            254 => Bytes::from(vec![2; BATCH_BYTES_MAX]),
            _ => Bytes::copy_from_slice(input.piece()),
        };
        let request = self.links.request(PEER, any_class(input), body, TIMEOUT);
        self.requests.push(tokio::spawn(request));
    }

    /// Sends a batch of requests, which is valid unless the input says otherwise.
    fn say(&mut self, input: &mut Input<'_>) {
        let mut batch = Vec::new();
        self.right_header(input).put(&mut batch);
        for _ in 0..input.below(4) {
            let (correlation, class, body) = (input.number(), any_class(input), Bytes::copy_from_slice(input.piece()));
            let timeout_ms = if input.below(8) > 0 { 600_000 } else { input.number() as u32 };
            frame::put_request(&mut batch, correlation, class, timeout_ms, &body);
        }
        self.deliver(batch);
    }

    fn answer(&mut self, input: &mut Input<'_>) {
        let mut batch = Vec::new();
        self.right_header(input).put(&mut batch);
        for _ in 0..input.below(4) {
            let correlation = match self.unanswered.len() {
                0 => input.number(),
                some => self.unanswered.swap_remove(usize::from(input.byte()) % some),
            };
            let body = Bytes::copy_from_slice(input.piece());
            let outcome = match input.below(4) {
                0 => Outcome::Overloaded,
                1 => Outcome::Refused(body),
                _ => Outcome::Done(body),
            };
            frame::put_reply(&mut batch, correlation, &outcome);
        }
        self.deliver(batch);
    }

    fn say_anything(&mut self, input: &mut Input<'_>) {
        let mut batch = Vec::new();
        if input.is_odd() {
            let link = if input.is_odd() { LINK.0 } else { input.number() };
            let header = Header { flags: input.byte(), link, position: input.number(), ack: input.number() };
            header.put(&mut batch);
        }
        batch.extend_from_slice(input.piece());
        self.deliver(batch);
    }

    fn right_header(&mut self, input: &mut Input<'_>) -> Header {
        let ack = if input.below(4) > 0 { self.came } else { u64::from(input.byte()) % (self.came + 1) };
        Header { flags: input.below(2), link: LINK.0, position: self.sent, ack }
    }

    fn deliver(&mut self, batch: Vec<u8>) {
        self.sent += batch.len() as u64;
        let batch = Bytes::from(batch);
        let (length, mut rest) = (batch.len() as u64, batch.clone());
        if let Ok(header) = Header::take(&mut rest) {
            self.claimed = self.claimed.max(header.position.saturating_add(length));
            Frames(rest).filter_map(Result::ok).for_each(|frame| self.note(frame));
        }
        self.links.received(batch);
    }

    /// Records a frame that the peer sends.
    fn note(&mut self, frame: Frame) {
        match frame {
            Frame::Request { correlation, body, .. } => self.asked.entry(correlation).or_default().push(body),
            Frame::Relayed { correlation, envelope, body, .. } => {
                self.relayed.extend((envelope.leg == Leg::To).then_some(correlation));
                self.asked.entry(correlation).or_default().push(body);
            }
            Frame::Reply { outcome: Outcome::Done(body), .. } => self.answered.push(body),
            Frame::Reply { .. } | Frame::Report(_) => {}
        }
    }

    /// Lets this node run, and checks the batches that it sends.
    async fn listen(&mut self) {
        for _ in 0..8 {
            tokio::task::yield_now().await;
        }
        let batches = std::mem::take(&mut *self.line.batches.lock());
        for batch in batches {
            let (length, mut rest) = (batch.len(), Bytes::from(batch));
            let header = Header::take(&mut rest).expect("what is sent has a header");
            assert_eq!((header.link, header.position), (LINK.0, self.came), "what is sent comes in order");
            assert!(header.ack <= self.claimed, "acknowledges {} of {} bytes", header.ack, self.claimed);
            self.came += length as u64;
            let frames: Result<Vec<_>, Malformed> = Frames(rest).collect();
            let frames = frames.expect("what is sent is well-formed");
            assert!(length <= BATCH_BYTES_MAX || frames.len() == 1, "{} frames in {length} bytes", frames.len());
            frames.into_iter().for_each(|frame| self.hear(frame));
        }
    }

    fn hear(&mut self, frame: Frame) {
        match frame {
            Frame::Request { correlation, .. } => self.unanswered.push(correlation),
            Frame::Relayed { correlation, body, .. } => {
                assert!(self.asked.values().flatten().any(|asked| *asked == body), "relays what nobody sent");
                self.unanswered.push(correlation);
            }
            Frame::Report(report) => assert!(report.links.iter().all(|link| *link == (PEER, PROCESS)), "{report:?}"),
            Frame::Reply { correlation, outcome } => {
                let asked = self.asked.get(&correlation).expect("an answer to what was asked");
                let replies = self.replies.entry(correlation).or_default();
                *replies += 1;
                assert!(*replies <= asked.len(), "{replies} replies to {} requests", asked.len());
                if let Outcome::Done(body) = outcome {
                    // The reply to a request that was passed on is the peer's own.
                    let is_relayed = self.relayed.contains(&correlation) && self.answered.contains(&body);
                    assert!(asked.contains(&body) || is_relayed, "the answer to another request");
                }
            }
        }
    }

    /// Closes the link. Every caller that still waits must get an error.
    async fn part(self) {
        self.links.link_down(LINK, "the input ends");
        for request in self.requests {
            let waiting = tokio::time::timeout(TIMEOUT, request);
            match waiting.await.expect("a request ends with its link").expect("requests do not panic") {
                Ok(body) => assert!(self.answered.contains(&body), "an answer that the peer did not give"),
                Err(Error::TimedOut(_)) => panic!("a request whose link is gone goes on waiting"),
                Err(_) => {}
            }
        }
        assert!(!self.links.links().borrow()[&PEER].up);
        assert!(self.came == 0 || self.came >= HEADER_BYTES as u64);
        assert!(self.line.is_hung_up.load(Ordering::Relaxed) || self.line.batches.lock().is_empty());
    }
}

fn any_class(input: &mut Input<'_>) -> Class {
    if input.is_odd() { Class::Raft } else { Class::Command }
}

/// Replies with the request itself; refuses an empty request.
struct Echo;

impl Handler for Echo {
    fn handle(&self, _: NodeId, _: Class, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(async move { if request.is_empty() { Err("nothing was asked".into()) } else { Ok(request) } })
    }

    fn introduce(&self, _: Counterpart, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(async move { Ok(request) })
    }
}

/// Records the batches that this node sends.
#[derive(Default)]
struct Heard {
    batches: Mutex<Vec<Vec<u8>>>,
    is_hung_up: AtomicBool,
}

impl Line for Heard {
    fn send(&self, batch: Vec<u8>) -> bool {
        let is_open = !self.is_hung_up.load(Ordering::Relaxed);
        if is_open {
            self.batches.lock().push(batch);
        }
        is_open
    }

    fn hang_up(&self) {
        self.is_hung_up.store(true, Ordering::Relaxed);
    }
}

/// The fuzz target `wire`, with its initial inputs.
pub const TARGET: Target = Target { name: "wire", run: links, seeds };

#[cfg(test)]
mod tests {
    #[test]
    fn every_kept_input_is_taken() {
        quorate_fuzzing::replay(super::TARGET);
    }
}
