//! The openraft type configuration, and the conversion between entries and journal records.

use super::{
    COMMAND_TAG,
    machine::{Applied, CommittedEntry, EntryKind, Machine, Position, SnapshotSink},
};
use bincode::enc::write::SizeWriter;
use bytes::{BufMut as _, Bytes, BytesMut};
use openraft::{
    EntryPayload, RaftTypeConfig, Vote,
    alias::{DefaultEntryOf, LogIdOf, StoredMembershipOf},
    entry::RaftEntry,
};
use quorate_storage::{__private::lz4, EntryRecord};
use serde::{Deserialize, Serialize};
use std::{fmt, io, sync::Arc};

/// A proposed command: opaque bytes that begin with [`COMMAND_TAG`].
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Command(pub Bytes);

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "command of {} bytes", self.0.len())
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The reply of [`super::Machine::apply`] to an entry.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Reply(pub Bytes);

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "reply of {} bytes", self.0.len())
    }
}

type LeaderId = openraft::impls::leader_id_std::LeaderId<u64, u64>;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Types;

impl RaftTypeConfig for Types {
    type D = Command;
    type R = Reply;
    type NodeId = u64;
    type Node = ();
    type Term = u64;
    type LeaderId = LeaderId;
    type Vote = Vote<LeaderId>;
    type Membership = openraft::Membership<u64, ()>;
    type MembershipEdit = openraft::ChangeMembers<u64, ()>;
    type Payload = EntryPayload<Command, Self::Membership>;
    type Entry = DefaultEntryOf<Self>;
    type Responder<T>
        = openraft::impls::OneshotResponder<Self, T>
    where
        T: Send + 'static;
    type Batch<T>
        = openraft::impls::InlineBatch<T>
    where
        T: Send + 'static;
    type AsyncRuntime = super::quiet::QuietRuntime;
    type ErrorSource = openraft::AnyError;
}

pub(crate) type Entry = DefaultEntryOf<Types>;
pub(crate) type LogId = LogIdOf<Types>;
pub(crate) type Membership = StoredMembershipOf<Types>;

/// A snapshot to send (the machine's last checkpoint, which is not opened yet) or a received one (stored beside the
/// state).
pub(crate) enum SnapshotData {
    Checkpoint(Arc<dyn Machine>),
    Staged(Box<dyn SnapshotSink>),
}

const BLANK_TAG: u8 = 0;
const MEMBERSHIP_TAG: u8 = 2;
/// A frame with another payload follows. Only the journal has this form, so each node decides for itself.
const COMPRESSED_TAG: u8 = 3;

const CODEC: bincode::config::Configuration = bincode::config::standard();

pub(crate) fn encode<T: Serialize>(value: &T) -> io::Result<Vec<u8>> {
    bincode::serde::encode_to_vec(value, CODEC).map_err(io::Error::other)
}

/// Appends what [`encode`] returns. It measures the value first, so that log entries are copied only once.
pub(crate) fn encode_into<T: Serialize>(value: &T, out: &mut BytesMut) -> io::Result<()> {
    let mut size = SizeWriter::default();
    bincode::serde::encode_into_writer(value, &mut size, CODEC).map_err(io::Error::other)?;
    out.reserve(size.bytes_written);
    bincode::serde::encode_into_std_write(value, &mut out.writer(), CODEC).map(drop).map_err(io::Error::other)
}

pub(crate) fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> io::Result<T> {
    let config = CODEC.with_limit::<{ 64 << 20 }>();
    let (value, read) = bincode::serde::borrow_decode_from_slice(bytes, config)
        .map_err(|e| io::Error::new(io::ErrorKind::InvalidData, e))?;
    if read != bytes.len() {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "bytes left over"));
    }
    Ok(value)
}

pub(crate) fn position(id: &LogId) -> Position {
    Position { term: id.committed_leader_id().term, index: id.index() }
}

pub(crate) fn log_id(position: Position) -> LogId {
    LogId::new(position.term.into(), position.index)
}

pub(crate) fn to_record(entry: &Entry) -> io::Result<EntryRecord> {
    let payload = match &entry.payload {
        EntryPayload::Blank => Bytes::from_static(&[BLANK_TAG]),
        EntryPayload::Normal(command) => command.0.clone(),
        EntryPayload::Membership(membership) => {
            let mut bytes = vec![MEMBERSHIP_TAG];
            bytes.extend(encode(membership)?);
            bytes.into()
        }
    };
    let at = position(&entry.log_id());
    Ok(EntryRecord { index: at.index, term: at.term, payload })
}

/// Compresses a record if that saves space.
pub(super) fn compress(record: &mut EntryRecord) {
    let tagged = |frame: &[u8]| Bytes::from([&[COMPRESSED_TAG], frame].concat());
    if let Some(payload) = lz4::compress(&record.payload, tagged) {
        record.payload = payload;
    }
}

pub(crate) fn from_record(mut record: EntryRecord) -> io::Result<Entry> {
    if let [COMPRESSED_TAG, frame @ ..] = &record.payload[..] {
        let index = record.index;
        let damaged = || io::Error::new(io::ErrorKind::InvalidData, format!("entry {index} cannot be decompressed"));
        record.payload = lz4::decompress(frame).ok_or_else(damaged)?.into();
    }
    let payload = match record.payload.first() {
        Some(&BLANK_TAG) => EntryPayload::Blank,
        Some(&COMMAND_TAG) => EntryPayload::Normal(Command(record.payload)),
        Some(&MEMBERSHIP_TAG) => EntryPayload::Membership(decode(&record.payload[1..])?),
        other => {
            let detail = format!("entry {} begins with {other:?}", record.index);
            return Err(io::Error::new(io::ErrorKind::InvalidData, detail));
        }
    };
    Ok(Entry::new(log_id(Position { term: record.term, index: record.index }), payload))
}

pub(crate) fn committed(entry: Entry) -> io::Result<CommittedEntry> {
    let id = entry.log_id();
    let kind = match entry.payload {
        EntryPayload::Blank => EntryKind::Blank,
        EntryPayload::Normal(command) => EntryKind::Command(command.0),
        EntryPayload::Membership(membership) => EntryKind::Membership(encode(&Membership::new(Some(id), membership))?),
    };
    Ok(CommittedEntry { position: position(&id), kind })
}

/// Converts a machine's progress into openraft's types.
pub(crate) fn progress(applied: &Applied) -> io::Result<(Option<LogId>, Membership)> {
    let membership = match applied.membership.as_slice() {
        [] => Membership::default(),
        bytes => decode(bytes)?,
    };
    Ok((applied.position.map(log_id), membership))
}
