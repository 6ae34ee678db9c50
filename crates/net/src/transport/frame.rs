//! The bytes of a batch: a header, then frames. `docs/internals/protocol.md` has the layout.
//!
//! Invariants: decoding never panics, and never allocates memory by a length that it received. A decoded body is a
//! slice of the batch, not a copy.

use super::{Class, wire::Process};
use bytes::{Buf, Bytes};
use quorate_entity::{__private::invariant, NodeId};

/// Version of this layout; a batch of another version is malformed.
pub(super) const VERSION: u8 = 1;
/// Bytes of a [`Header`].
pub(super) const HEADER_BYTES: usize = 26;
/// Flag: answer with a batch (which carries an acknowledgement) at once. Only a node that stops sets it.
pub(super) const ACK_WANTED: u8 = 1;

const REQUEST_RAFT: u8 = 1;
const REQUEST_COMMAND: u8 = 2;
const REPLY_OK: u8 = 3;
const REPLY_REFUSED: u8 = 4;
const REPLY_OVERLOADED: u8 = 5;
const REQUEST_RELAYED: u8 = 6;
const REPLY_UNREACHABLE: u8 = 7;
const REPLY_LOST: u8 = 8;
const REPORT: u8 = 9;

/// Flags of an [`Envelope`].
const LEG_FROM: u8 = 1;
const CLASS_COMMAND: u8 = 2;
const PROBE: u8 = 4;
/// Bytes of an [`Envelope`].
pub(super) const ENVELOPE_BYTES: usize = 17;

const SHORT: Malformed = Malformed("ends within a frame");

/// The header of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Header {
    pub flags: u8,
    /// The connection that this batch belongs to. Batches of earlier connections are dropped.
    pub link: u64,
    /// Bytes sent on the link before this batch.
    pub position: u64,
    /// Position up to which the sender has consumed the other direction.
    pub ack: u64,
}

/// One message in a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Frame {
    Request { correlation: u64, class: Class, timeout_ms: u32, body: Bytes },
    Reply { correlation: u64, outcome: Outcome },
    Relayed { correlation: u64, class: Class, timeout_ms: u32, envelope: Envelope, body: Bytes },
    Report(Report),
}

/// The other end of a relayed request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Envelope {
    pub leg: Leg,
    pub address: Address,
    /// The receiver returns the body, and does not call its handler.
    pub is_probe: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Leg {
    /// From the sender to the relay. The address is the receiver's.
    To,
    /// From the relay to the receiver. The address is the sender's.
    From,
}

/// One process of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Address {
    pub node: NodeId,
    pub boot_id: u64,
}

/// The links of a node, as it tells them to its peers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Report {
    /// The peers to which it can relay.
    pub links: Vec<(NodeId, Process)>,
    /// The peers whose link is cut, each with the relay.
    pub cuts: Vec<(NodeId, NodeId)>,
}

/// The result of a request at the peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    Done(Bytes),
    /// The handler's error, UTF-8.
    Refused(Bytes),
    /// A limit was reached, and the request was not handled.
    Overloaded,
    /// The relay has no link with the receiver, or the receiver does not accept the sender. The request was not handled.
    Unreachable,
    /// The relay's link with the receiver broke. The request may have been handled.
    Lost,
}

/// The bytes are not a valid batch. The link that brought them cannot be trusted any more.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("malformed batch: {0}")]
pub(super) struct Malformed(pub &'static str);

impl Outcome {
    pub fn body_len(&self) -> usize {
        match self {
            Self::Done(body) | Self::Refused(body) => body.len(),
            Self::Overloaded | Self::Unreachable | Self::Lost => 0,
        }
    }
}

impl Header {
    /// Appends the header; the frames follow.
    pub fn put(&self, batch: &mut Vec<u8>) {
        batch.extend_from_slice(&[VERSION, self.flags]);
        for field in [self.link, self.position, self.ack] {
            batch.extend_from_slice(&field.to_be_bytes());
        }
    }

    /// Removes the header from the front of `batch`.
    pub fn take(batch: &mut Bytes) -> Result<Self, Malformed> {
        if batch.len() < HEADER_BYTES {
            return Err(Malformed("shorter than its header"));
        }
        if batch.get_u8() != VERSION {
            return Err(Malformed("unknown version"));
        }
        Ok(Self { flags: batch.get_u8(), link: batch.get_u64(), position: batch.get_u64(), ack: batch.get_u64() })
    }
}

/// Bytes that a request with `body_len` bytes takes in a batch.
pub(super) const fn request_len(body_len: usize) -> usize {
    17 + body_len
}

/// Bytes that a reply takes in a batch.
pub(super) fn reply_len(outcome: &Outcome) -> usize {
    13 + outcome.body_len()
}

/// Appends a request. `body` is at most [`super::FRAME_BYTES_MAX`] long.
pub(super) fn put_request(batch: &mut Vec<u8>, correlation: u64, class: Class, timeout_ms: u32, body: &[u8]) {
    let kind = match class {
        Class::Raft => REQUEST_RAFT,
        Class::Command => REQUEST_COMMAND,
    };
    put_start(batch, kind, correlation, body.len());
    batch.extend_from_slice(&timeout_ms.to_be_bytes());
    batch.extend_from_slice(body);
}

/// Appends a relayed request: a request with an envelope before its body.
pub(super) fn put_relayed(
    batch: &mut Vec<u8>,
    correlation: u64,
    class: Class,
    timeout_ms: u32,
    envelope: Envelope,
    body: &[u8],
) {
    let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
    put_start(batch, REQUEST_RELAYED, correlation, body.len());
    batch.extend_from_slice(&timeout_ms.to_be_bytes());
    batch.push(
        flag(envelope.leg == Leg::From, LEG_FROM)
            | flag(class == Class::Command, CLASS_COMMAND)
            | flag(envelope.is_probe, PROBE),
    );
    batch.extend_from_slice(&envelope.address.node.0.to_be_bytes());
    batch.extend_from_slice(&envelope.address.boot_id.to_be_bytes());
    batch.extend_from_slice(body);
}

/// Appends a report. The number of its links stands in the place of a correlation id.
pub(super) fn put_report(batch: &mut Vec<u8>, report: &Report) {
    put_start(batch, REPORT, report.links.len() as u64, 18 * report.links.len() + 16 * report.cuts.len());
    for (node, process) in &report.links {
        batch.extend_from_slice(&node.0.to_be_bytes());
        batch.extend_from_slice(&process.boot_id.to_be_bytes());
        batch.extend_from_slice(&process.version.to_be_bytes());
    }
    for (node, via) in &report.cuts {
        batch.extend_from_slice(&node.0.to_be_bytes());
        batch.extend_from_slice(&via.0.to_be_bytes());
    }
}

/// Appends any frame.
#[cfg(any(test, fuzzing))]
pub(super) fn put(batch: &mut Vec<u8>, frame: &Frame) {
    match frame {
        Frame::Request { correlation, class, timeout_ms, body } => {
            put_request(batch, *correlation, *class, *timeout_ms, body);
        }
        Frame::Relayed { correlation, class, timeout_ms, envelope, body } => {
            put_relayed(batch, *correlation, *class, *timeout_ms, *envelope, body);
        }
        Frame::Reply { correlation, outcome } => put_reply(batch, *correlation, outcome),
        Frame::Report(report) => put_report(batch, report),
    }
}

/// Appends a reply. Its body is at most [`super::FRAME_BYTES_MAX`] long.
pub(super) fn put_reply(batch: &mut Vec<u8>, correlation: u64, outcome: &Outcome) {
    let (kind, body): (u8, &[u8]) = match outcome {
        Outcome::Done(body) => (REPLY_OK, body),
        Outcome::Refused(detail) => (REPLY_REFUSED, detail),
        Outcome::Overloaded => (REPLY_OVERLOADED, &[]),
        Outcome::Unreachable => (REPLY_UNREACHABLE, &[]),
        Outcome::Lost => (REPLY_LOST, &[]),
    };
    put_start(batch, kind, correlation, body.len());
    batch.extend_from_slice(body);
}

fn put_start(batch: &mut Vec<u8>, kind: u8, correlation: u64, body_len: usize) {
    invariant!(body_len <= super::FRAME_BYTES_MAX);
    batch.push(kind);
    batch.extend_from_slice(&correlation.to_be_bytes());
    batch.extend_from_slice(&(body_len as u32).to_be_bytes());
}

/// The frames of a batch, after its header was removed.
pub(super) struct Frames(pub Bytes);

impl Iterator for Frames {
    type Item = Result<Frame, Malformed>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() {
            return None;
        }
        let frame = take_frame(&mut self.0);
        if frame.is_err() {
            self.0 = Bytes::new();
        }
        Some(frame)
    }
}

fn take_frame(rest: &mut Bytes) -> Result<Frame, Malformed> {
    let kind = rest.try_get_u8().map_err(|_| SHORT)?;
    let correlation = rest.try_get_u64().map_err(|_| SHORT)?;
    let body_len = rest.try_get_u32().map_err(|_| SHORT)? as usize;
    let timeout_ms = match kind {
        REQUEST_RAFT | REQUEST_COMMAND | REQUEST_RELAYED => rest.try_get_u32().map_err(|_| SHORT)?,
        _ => 0,
    };
    let relayed = (kind == REQUEST_RELAYED).then(|| take_envelope(rest)).transpose()?;
    if body_len > rest.len() {
        return Err(SHORT);
    }
    let body = rest.split_to(body_len);
    if let Some((class, envelope)) = relayed {
        return Ok(Frame::Relayed { correlation, class, timeout_ms, envelope, body });
    }
    let reply = |outcome| Ok(Frame::Reply { correlation, outcome });
    match kind {
        REQUEST_RAFT => Ok(Frame::Request { correlation, class: Class::Raft, timeout_ms, body }),
        REQUEST_COMMAND => Ok(Frame::Request { correlation, class: Class::Command, timeout_ms, body }),
        REPLY_OK => reply(Outcome::Done(body)),
        REPLY_REFUSED => reply(Outcome::Refused(body)),
        REPLY_OVERLOADED if body.is_empty() => reply(Outcome::Overloaded),
        REPLY_UNREACHABLE if body.is_empty() => reply(Outcome::Unreachable),
        REPLY_LOST if body.is_empty() => reply(Outcome::Lost),
        REPLY_OVERLOADED | REPLY_UNREACHABLE | REPLY_LOST => Err(Malformed("this kind of frame must have no body")),
        REPORT => take_report(correlation, body).map(Frame::Report).map_err(|_| Malformed("a report is incomplete")),
        _ => Err(Malformed("unknown kind of frame")),
    }
}

fn take_envelope(rest: &mut Bytes) -> Result<(Class, Envelope), Malformed> {
    if rest.len() < ENVELOPE_BYTES {
        return Err(SHORT);
    }
    let flags = rest.get_u8();
    if flags & !(LEG_FROM | CLASS_COMMAND | PROBE) != 0 {
        return Err(Malformed("unknown flag of a relayed request"));
    }
    let address = Address { node: NodeId(rest.get_u64()), boot_id: rest.get_u64() };
    let leg = if flags & LEG_FROM == 0 { Leg::To } else { Leg::From };
    let class = if flags & CLASS_COMMAND == 0 { Class::Raft } else { Class::Command };
    Ok((class, Envelope { leg, address, is_probe: flags & PROBE != 0 }))
}

fn take_report(links: u64, mut body: Bytes) -> Result<Report, bytes::TryGetError> {
    let mut report = Report::default();
    for _ in 0..links {
        let node = NodeId(body.try_get_u64()?);
        report.links.push((node, Process { boot_id: body.try_get_u64()?, version: body.try_get_u16()? }));
    }
    while !body.is_empty() {
        report.cuts.push((NodeId(body.try_get_u64()?), NodeId(body.try_get_u64()?)));
    }
    Ok(report)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn any_frame() -> impl Strategy<Value = Frame> {
        let body = prop::collection::vec(any::<u8>(), 0..200).prop_map(Bytes::from);
        (any::<u64>(), 0u8..9, any::<u32>(), body).prop_map(|(correlation, kind, timeout_ms, body)| match kind {
            0 => Frame::Request { correlation, class: Class::Raft, timeout_ms, body },
            1 => Frame::Request { correlation, class: Class::Command, timeout_ms, body },
            2 => Frame::Reply { correlation, outcome: Outcome::Done(body) },
            3 => Frame::Reply { correlation, outcome: Outcome::Refused(body) },
            4 => Frame::Reply { correlation, outcome: Outcome::Overloaded },
            5 => Frame::Reply { correlation, outcome: Outcome::Unreachable },
            6 => Frame::Reply { correlation, outcome: Outcome::Lost },
            7 => {
                let class = if timeout_ms & 1 == 0 { Class::Raft } else { Class::Command };
                let leg = if timeout_ms & 2 == 0 { Leg::To } else { Leg::From };
                let address = Address { node: NodeId(!correlation), boot_id: correlation / 3 };
                let envelope = Envelope { leg, address, is_probe: timeout_ms & 4 == 0 };
                Frame::Relayed { correlation, class, timeout_ms, envelope, body }
            }
            _ => {
                let nodes = body.iter().map(|byte| NodeId(u64::from(*byte)));
                let links = nodes.clone().map(|node| (node, Process { boot_id: correlation, version: 3 })).collect();
                Frame::Report(Report {
                    links,
                    cuts: nodes.step_by(3).map(|node| (node, NodeId(correlation))).collect(),
                })
            }
        })
    }

    fn encode(header: Header, frames: &[Frame]) -> Vec<u8> {
        let mut batch = Vec::new();
        header.put(&mut batch);
        for frame in frames {
            let before = batch.len();
            put(&mut batch, frame);
            let expected = match frame {
                Frame::Request { body, .. } => request_len(body.len()),
                Frame::Relayed { body, .. } => request_len(body.len()) + ENVELOPE_BYTES,
                Frame::Reply { outcome, .. } => reply_len(outcome),
                Frame::Report(_) => continue,
            };
            assert_eq!(batch.len() - before, expected);
        }
        batch
    }

    #[test]
    fn the_layout_is_what_the_document_says() {
        let header = Header { flags: ACK_WANTED, link: 2, position: 3, ack: 4 };
        let request =
            Frame::Request { correlation: 5, class: Class::Raft, timeout_ms: 6, body: Bytes::from_static(b"x") };
        let reply = Frame::Reply { correlation: 7, outcome: Outcome::Overloaded };
        let mut expected = vec![1, 1];
        for number in [2u64, 3, 4] {
            expected.extend_from_slice(&number.to_be_bytes());
        }
        expected.extend_from_slice(&[1, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 1, 0, 0, 0, 6, b'x']);
        expected.extend_from_slice(&[5, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0]);
        assert_eq!(encode(header, &[request, reply]), expected);
    }

    #[test]
    fn frames_of_relays_have_the_documented_layout() {
        let envelope = Envelope { leg: Leg::From, address: Address { node: NodeId(7), boot_id: 8 }, is_probe: false };
        let mut batch = Vec::new();
        put_relayed(&mut batch, 5, Class::Command, 6, envelope, b"x");
        let long = |number: u64| number.to_be_bytes();
        assert_eq!(batch, [&[6][..], &long(5), &[0, 0, 0, 1, 0, 0, 0, 6, 3], &long(7), &long(8), b"x"].concat());
        let links = vec![(NodeId(2), Process { boot_id: 8, version: 3 })];
        batch.clear();
        put_report(&mut batch, &Report { links, cuts: vec![(NodeId(4), NodeId(2))] });
        let body = [&long(2)[..], &long(8), &[0, 3], &long(4), &long(2)].concat();
        assert_eq!(batch, [&[9][..], &long(1), &[0, 0, 0, 34], &body].concat());
    }

    #[test]
    fn nothing_comes_with_an_overload() {
        let mut batch = Vec::new();
        put_start(&mut batch, REPLY_OVERLOADED, 7, 3);
        batch.extend_from_slice(b"why");
        let frames: Result<Vec<_>, _> = Frames(Bytes::from(batch)).collect();
        assert_eq!(frames, Err(Malformed("this kind of frame must have no body")));
    }

    proptest! {
        #[test]
        fn what_is_encoded_is_decoded(flags: u8, link: u64, position: u64, ack: u64, frames in prop::collection::vec(any_frame(), 0..8)) {
            let header = Header { flags, link, position, ack };
            let mut batch = Bytes::from(encode(header, &frames));
            prop_assert_eq!(Header::take(&mut batch), Ok(header));
            let decoded: Result<Vec<_>, _> = Frames(batch).collect();
            prop_assert_eq!(decoded, Ok(frames));
        }

        #[test]
        fn garbage_is_an_error_and_never_a_panic(garbage in prop::collection::vec(any::<u8>(), 0..300)) {
            let mut batch = Bytes::from(garbage);
            let _ = Header::take(&mut batch);
            let frames = Frames(batch).count();
            prop_assert!(frames <= 300);
        }

        #[test]
        fn a_truncated_batch_is_malformed(frames in prop::collection::vec(any_frame(), 1..4), cut in 1usize..13) {
            let whole = encode(Header { flags: 0, link: 1, position: 0, ack: 0 }, &frames);
            let mut batch = Bytes::from(whole[..whole.len() - cut].to_vec());
            prop_assert!(Header::take(&mut batch).is_ok());
            prop_assert!(Frames(batch).any(|frame| frame.is_err()));
        }
    }
}
