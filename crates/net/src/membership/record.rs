//! Records: the data that each node publishes about itself.
//!
//! A record is encoded as one format byte and the fields in order. A later format only appends fields, so an old reader
//! reads the fields that it knows and ignores the rest.

use super::handle::Error;
use quorate_entity::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The longest encoded record, in bytes. It fits into a packet together with everything else.
pub const RECORD_BYTES_MAX: usize = 512;
/// Maximum number of nodes whose records are kept. Records of further nodes are ignored.
pub(super) const RECORDS_MAX: usize = 1024;
/// The format this build writes.
const FORMAT: u8 = 1;

/// The data that the owner of a [`super::Membership`] publishes about its node. It does not change while gossip runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalRecord {
    /// This node's id in the cluster.
    pub node: NodeId,
    /// This node's configured name.
    pub name: String,
    /// `host:port` of the gossip port, as others reach it.
    pub address: String,
    /// `host:port` of the HTTP port, as others reach it.
    pub http: String,
    /// Random number of this process.
    pub boot_id: u64,
}

/// The data that a node has published about itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The node that published the record.
    pub node: NodeId,
    /// The generation of the node that wrote this (see docs/internals/protocol.md). Together with `sequence`, it tells
    /// which of two records is newer.
    pub generation: u64,
    /// Starts with 1 and rises with each update of the record.
    pub sequence: u64,
    /// Random number of the process. A new number means that the node restarted.
    pub boot_id: u64,
    /// The node's configured name.
    pub name: String,
    /// `host:port` of the gossip and link port.
    pub address: String,
    /// `host:port` of the HTTP port.
    pub http: String,
    /// The version of the software, for instance `0.1.0`.
    pub version: String,
    /// Always zeros. They are part of format 1, so other nodes cannot read a record without them.
    pub(super) unused: [u32; 3],
}

impl Record {
    pub(super) fn new(local: LocalRecord, generation: u64) -> Result<Self, Error> {
        let record = Self {
            node: local.node,
            generation,
            sequence: 1,
            boot_id: local.boot_id,
            name: local.name,
            address: local.address,
            http: local.http,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            unused: [0; 3],
        };
        // Checked with its numbers at their longest, so that it fits whatever they become.
        let longest = Self { generation: u64::MAX, sequence: u64::MAX, ..record.clone() };
        let bytes = longest.encode()?.len();
        if bytes > RECORD_BYTES_MAX {
            return Err(Error::RecordTooLarge { bytes });
        }
        Ok(record)
    }

    pub(super) fn encode(&self) -> Result<Vec<u8>, Error> {
        bincode::serde::encode_to_vec((FORMAT, self), bincode::config::standard())
            .map_err(|e| Error::Record(e.to_string()))
    }

    /// `None` if the bytes are not a record, or if their format does not extend this one.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        if bytes.len() > RECORD_BYTES_MAX {
            return None;
        }
        let config = bincode::config::standard().with_limit::<{ 2 * RECORD_BYTES_MAX }>();
        let decoded = bincode::serde::decode_from_slice::<(u8, Self), _>(bytes, config);
        let ((format, record), _ignored_tail) = decoded.ok()?;
        (format >= FORMAT).then_some(record)
    }

    pub(super) fn order(&self) -> (u64, u64) {
        (self.generation, self.sequence)
    }
}

/// The newest record of each other node.
#[derive(Debug)]
pub(super) struct Records {
    me: NodeId,
    known: BTreeMap<NodeId, Record>,
}

impl Records {
    pub fn new(me: NodeId) -> Self {
        Self { me, known: BTreeMap::new() }
    }

    pub fn get(&self, node: NodeId) -> Option<&Record> {
        self.known.get(&node)
    }

    /// Keeps the record if it is newer than the known one, and returns `true` if so. Ignores records of this node.
    pub fn offer(&mut self, record: Record) -> bool {
        let known = self.known.get(&record.node);
        let news = known.is_none_or(|known| record.order() > known.order());
        let room = known.is_some() || self.known.len() < RECORDS_MAX;
        let accepted = news && room && record.node != self.me;
        if accepted {
            self.known.insert(record.node, record);
        }
        accepted
    }

    /// Forgets the nodes for which `keep` returns `false`.
    pub fn retain(&mut self, keep: impl Fn(NodeId) -> bool) {
        self.known.retain(|node, _| keep(*node));
    }

    pub fn len(&self) -> usize {
        self.known.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn local(name: &str) -> LocalRecord {
        LocalRecord {
            node: NodeId(7),
            name: name.into(),
            address: "127.0.0.1:7101".into(),
            http: "127.0.0.1:8080".into(),
            boot_id: 99,
        }
    }

    #[test]
    fn a_record_is_read_back_also_with_fields_of_a_later_format() {
        let record = Record::new(local("a"), 5).expect("fits");
        let mut bytes = record.encode().expect("encodes");
        assert_eq!(Record::decode(&bytes).as_ref(), Some(&record));
        bytes[0] = FORMAT + 1;
        bytes.extend([1, 2, 3]);
        assert_eq!(Record::decode(&bytes), Some(record));
    }

    #[test]
    fn record_has_the_bytes_of_format_1() {
        let record = Record { version: "0.1.5".into(), ..Record::new(local("a"), 5).expect("fits") };
        let bytes = b"\x01\x07\x05\x01\x63\x01a\x0e127.0.0.1:7101\x0e127.0.0.1:8080\x050.1.5\0\0\0";
        assert_eq!(record.encode().expect("encodes"), bytes);
    }

    #[test]
    fn what_is_no_record_is_none() {
        let mut bytes = Record::new(local("a"), 5).expect("fits").encode().expect("encodes");
        for length in 0..bytes.len() {
            assert_eq!(Record::decode(&bytes[..length]), None, "cut to {length}");
        }
        bytes[0] = 0;
        assert_eq!(Record::decode(&bytes), None, "format 0");
        assert_eq!(Record::decode(&[255; 600]), None);
    }

    #[test]
    fn a_record_that_could_outgrow_its_limit_is_refused_at_once() {
        let fits = "x".repeat(380);
        assert!(Record::new(local(&fits), 1).is_ok());
        let error = Record::new(local(&"x".repeat(480)), 1).expect_err("too long");
        assert!(matches!(error, Error::RecordTooLarge { bytes } if bytes > RECORD_BYTES_MAX), "{error}");
    }

    #[test]
    fn only_news_about_others_is_kept_and_only_so_much() {
        let mut records = Records::new(NodeId(1));
        let of = |node, generation, sequence| Record {
            node: NodeId(node),
            sequence,
            ..Record::new(local("a"), generation).expect("fits")
        };
        assert!(records.offer(of(2, 5, 1)));
        assert!(!records.offer(of(2, 5, 1)), "the same again");
        assert!(!records.offer(of(2, 4, 9)), "from an earlier life");
        assert!(records.offer(of(2, 6, 1)), "from a later life");
        assert!(!records.offer(of(1, 9, 9)), "about oneself");
        for node in 10..10 + RECORDS_MAX as u64 {
            records.offer(of(node, 1, 1));
        }
        assert_eq!(records.len(), RECORDS_MAX);
        assert!(records.offer(of(2, 7, 1)), "full, but node 2 has a place");
        records.retain(|node| node == NodeId(2));
        assert_eq!(records.len(), 1);
    }
}
