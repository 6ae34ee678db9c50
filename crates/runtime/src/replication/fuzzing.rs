//! Fuzzing of Raft messages: see `quorate_fuzzing`.
//!
//! The messages are only decoded, not handled. Peers have the cluster's secret, and a Raft group is not protected
//! against malicious members.

use super::{
    Position, RpcKind,
    append::decode_append,
    messages::{Candidacy, Transfer},
    parse_raft,
    transfer::{self, Place, Request, SnapshotEnd, TransferId, decompress, parse_transfer},
    types::{Entry, Types, decode, encode, from_record, log_id, to_record},
};
use bytes::Bytes;
use openraft::{
    EntryPayload, Vote,
    alias::VoteOf,
    entry::RaftEntry,
    raft::{AppendEntriesRequest, VoteRequest},
};
use quorate_storage::EntryRecord;
use serde::{Serialize, de::DeserializeOwned};

/// The first byte selects the input: 0 for the payload of a log entry, any other value for a request to a group
/// or a shared heartbeat.
pub fn raft(bytes: &[u8]) {
    let Some((what, bytes)) = bytes.split_first() else { return };
    if *what == 0 {
        return entry(bytes);
    }
    keeps::<super::heartbeats::Heartbeat>(bytes);
    if let Some((_, body)) = parse_transfer(&Bytes::copy_from_slice(bytes)) {
        if let Ok(Request::Piece { bytes, .. }) = decode(&body) {
            let _ = decompress(&bytes);
        }
        return keeps::<Request>(&body);
    }
    let Ok((_, kind, body)) = parse_raft(Bytes::copy_from_slice(bytes)) else { return };
    match kind {
        RpcKind::Append => {
            assert_eq!(decode_append(&body).is_ok(), decode::<AppendEntriesRequest<Types>>(&body).is_ok());
            keeps::<AppendEntriesRequest<Types>>(&body);
        }
        RpcKind::Vote | RpcKind::PreVote => keeps::<Candidacy>(&body),
        RpcKind::Transfer => keeps::<Transfer>(&body),
        RpcKind::SnapshotChunk | RpcKind::CompressedChunk | RpcKind::SnapshotEnd => {}
        RpcKind::Confirm => keeps::<u64>(&body),
    }
}

/// Checks that a decoded value is the same after it is encoded and decoded again.
fn keeps<T: Serialize + DeserializeOwned>(bytes: &[u8]) {
    let Ok(value) = decode::<T>(bytes) else { return };
    let written = encode(&value).expect("in memory");
    let again = decode::<T>(&written).expect("it was just written");
    assert_eq!(encode(&again).expect("in memory"), written);
}

fn entry(payload: &[u8]) {
    let record = EntryRecord { index: 1, term: 1, payload: Bytes::copy_from_slice(payload) };
    let Ok(entry) = from_record(record) else { return };
    let written = to_record(&entry).expect("in memory");
    let again = from_record(written.clone()).expect("it was just written");
    assert_eq!(to_record(&again).expect("in memory"), written);
}

/// The initial inputs.
pub fn seeds() -> Vec<Vec<u8>> {
    let vote: VoteOf<Types> = Vote::new(3, 1);
    let last = Some(log_id(Position { term: 2, index: 7 }));
    let record = |payload: &'static [u8]| EntryRecord { index: 8, term: 3, payload: Bytes::from_static(payload) };
    let entries =
        vec![from_record(record(b"\x01a command")).expect("a command"), from_record(record(b"\0")).expect("blank")];
    let append = AppendEntriesRequest::<Types> { vote, prev_log_id: last, entries, leader_commit: last };
    let end = SnapshotEnd {
        transfer: 1,
        chunks: 2,
        vote,
        last_log_id: last,
        membership: super::types::Membership::default(),
    };
    let bodies = [
        (RpcKind::Append, encode(&append)),
        (RpcKind::Vote, encode(&Candidacy::from(VoteRequest::new(vote, last)))),
        (RpcKind::Transfer, encode(&Transfer { from: vote, to: 2, last_log_id: last })),
        (RpcKind::Confirm, encode(&3_u64)),
    ];
    let request = |(kind, body): (RpcKind, std::io::Result<Vec<u8>>)| {
        [&[1, 0, 1, kind as u8][..], &body.expect("in memory")].concat()
    };
    let mut seeds: Vec<Vec<u8>> = bodies.into_iter().map(request).collect();
    let (transfer, at) = (TransferId { term: 3, number: 1 }, Place { chunk: 2, offset: 5 });
    let piece = Request::Piece { transfer, at, bytes: Bytes::from_static(b"bytes"), is_last: true };
    for request in [piece, Request::End { transfer, end, sum: None }] {
        seeds.push([&[1, 0, 1, transfer::KIND][..], &encode(&request).expect("in memory")].concat());
    }
    let membership = EntryPayload::Membership(openraft::Membership::new_with_defaults(vec![[1, 2, 3].into()], []));
    let entry = Entry::new(log_id(Position { term: 3, index: 9 }), membership);
    seeds.push([&[0][..], &to_record(&entry).expect("in memory").payload].concat());
    seeds
}

/// The fuzz target `raft`, with its initial inputs.
pub const TARGET: quorate_fuzzing::Target = quorate_fuzzing::Target { name: "raft", run: raft, seeds };

#[cfg(test)]
mod tests {
    #[test]
    fn every_kept_input_is_taken() {
        quorate_fuzzing::replay(super::TARGET);
    }
}
