//! The transfer of a snapshot from a leader to another replica.
//!
//! ```text
//! outgoing: pinned view ─▶ chunk ─▶ pieces ─────▶ incoming: chunk ─▶ staged rows
//!                       ─▶ end, with the sum ───▶           read back, compare ─▶ install
//! ```
//!
//! Each request may be repeated. Its reply says where the receiver stands, so a transfer continues after a lost request,
//! a lost reply or a restart of the receiver. A node receives one shard at a time: see [`Turn`].

mod incoming;
mod outgoing;
#[cfg(test)]
mod tests;
mod turn;

pub(super) use incoming::Incoming;
pub(super) use outgoing::{Checkpoint, Outgoing};
pub(crate) use turn::{Shard, Turn};

use super::{
    machine::RowSum,
    types::{LogId, Membership, Types},
};
use bytes::Bytes;
use openraft::alias::VoteOf;
use quorate_entity::GroupId;
use serde::{Deserialize, Serialize};
use std::io::{self, Read as _};

/// The kind of a Raft request that is a [`Request`]. It follows the kinds of [`super::RpcKind`].
pub(super) const KIND: u8 = 9;
/// Largest chunk, before and after decompression, in bytes. A chunk may consist of one large row.
const CHUNK_BYTES_MAX: usize = 64 << 20;

/// Names a transfer. A later transfer of a group has a higher id.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct TransferId {
    /// The sender's term.
    pub term: u64,
    pub number: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// A part of a compressed chunk. Without bytes, it only asks where the receiver stands.
    Piece { transfer: TransferId, at: Place, bytes: Bytes, is_last: bool },
    /// All chunks are stored. `sum` is that of their rows.
    End { transfer: TransferId, end: SnapshotEnd, sum: Option<RowSum> },
}

impl Request {
    /// True for the piece without bytes with which a sender begins. It has not pinned its state yet.
    fn is_first(&self) -> bool {
        matches!(self, Self::Piece { bytes, .. } if bytes.is_empty())
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Reply {
    /// The receiver expects the piece that begins here.
    Expects(Place),
    /// The receiver still works on an earlier request.
    Busy,
    /// The receiver has the snapshot's state or a later one, unless this vote is higher than the sender's.
    Ended(VoteOf<Types>),
    /// The transfer cannot continue, with the reason.
    Refused(String),
    /// The receiver's node takes another shard first.
    NotYet,
}

/// A place in a transfer: a chunk, and an offset in its compressed bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Place {
    pub chunk: u32,
    pub offset: usize,
}

/// All chunks are sent; the receiver installs the snapshot.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct SnapshotEnd {
    pub transfer: u64,
    pub chunks: u32,
    pub vote: VoteOf<Types>,
    pub last_log_id: Option<LogId>,
    pub membership: Membership,
}

/// The group and the body of a Raft request, if it is a [`Request`].
pub(crate) fn parse_transfer(request: &Bytes) -> Option<(GroupId, Bytes)> {
    let [high, low, KIND, ..] = request[..] else { return None };
    Some((GroupId(u16::from_be_bytes([high, low])), request.slice(3..)))
}

pub(super) fn compress(chunk: &[u8]) -> io::Result<Bytes> {
    zstd::bulk::compress(chunk, zstd::DEFAULT_COMPRESSION_LEVEL).map(Bytes::from)
}

pub(super) fn decompress(chunk: &[u8]) -> io::Result<Bytes> {
    let mut bytes = Vec::new();
    if zstd::Decoder::new(chunk)?.take(CHUNK_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)? > CHUNK_BYTES_MAX {
        return Err(too_large());
    }
    Ok(bytes.into())
}

fn too_large() -> io::Error {
    io::Error::other("a chunk of a snapshot is too large")
}
