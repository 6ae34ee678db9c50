//! Snapshots: the rows of one generation, read and staged in bounded chunks.

use crate::{
    replica::{
        applied::Meta,
        generations::Staged,
        rows::{
            decode, keys,
            overlay::Overlay,
            scan::{Pairs, RowHasher, Scan},
        },
    },
    replication::{Applied, RowSum, SnapshotSink, SnapshotSource},
};
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_entity::{GroupId, NodeId, wire};
use quorate_net::yielding::Pace;
use quorate_storage::{Error, StateChange, Storage, Write};
use std::{collections::VecDeque, sync::Arc};

/// A receiver decodes at most 16 MiB, and counts 16 bytes more for each row.
const CHUNK_BYTES_MAX: usize = 4 << 20;

/// Reads a pinned checkpoint.
pub struct Source {
    rows: Overlay,
    applied: Applied,
    scan: Scan,
    /// The rows that were read and did not fit into the last chunk.
    ahead: VecDeque<(Vec<u8>, Bytes)>,
    ahead_bytes: usize,
    sent: RowHasher,
}

/// Stores a received snapshot under its own generation.
pub struct Sink {
    storage: Arc<dyn Storage>,
    group: GroupId,
    pub staged: Staged,
    /// `None` if an earlier process has received some of the rows.
    received: Option<RowHasher>,
    pub verified: Option<Verified>,
}

/// The staged rows are those of the sender.
#[derive(Debug, Clone, Copy)]
pub struct Verified {
    pub sum: RowSum,
    pub origin: Option<NodeId>,
}

impl Source {
    pub fn new(rows: Overlay, applied: Applied) -> Self {
        Self {
            rows,
            applied,
            scan: Scan::from(&[]),
            ahead: VecDeque::new(),
            ahead_bytes: 0,
            sent: RowHasher::default(),
        }
    }
}

impl SnapshotSource for Source {
    fn applied(&self) -> Applied {
        self.applied.clone()
    }

    fn read_ahead(&mut self, bytes_max: usize) -> Result<bool, Error> {
        if self.ahead_bytes > bytes_max.min(CHUNK_BYTES_MAX) {
            return Ok(false);
        }
        let rows = self.scan.step(|start, limit| self.rows.scan(start, keys::END, limit))?;
        let has_read = !rows.is_empty();
        self.ahead_bytes += rows.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        self.ahead.extend(rows);
        Ok(has_read)
    }

    fn next_chunk(&mut self, bytes_max: usize) -> Result<Option<Bytes>, Error> {
        let (mut chunk, mut bytes) = (Pairs::new(), 0);
        loop {
            if self.ahead.is_empty() {
                self.read_ahead(bytes_max)?;
            }
            let Some((key, value)) = self.ahead.front() else { break };
            bytes += key.len() + value.len();
            if bytes > bytes_max.min(CHUNK_BYTES_MAX) && !chunk.is_empty() {
                break;
            }
            self.sent.add(key, value);
            self.ahead_bytes -= key.len() + value.len();
            chunk.extend(self.ahead.pop_front());
        }
        if chunk.is_empty() {
            return Ok(None);
        }
        let encoded = wire::encode_any_size("snapshot chunk", &chunk);
        let encoded = encoded.map_err(|e| Error::Corrupt { place: "snapshot".into(), detail: e.to_string() })?;
        Ok(Some(encoded.into()))
    }

    fn sum(&self) -> Option<RowSum> {
        Some(self.sent.sum())
    }
}

impl Sink {
    pub fn new(storage: Arc<dyn Storage>, group: GroupId, staged: Staged) -> Self {
        Self { storage, group, staged, received: (staged.chunks == 0).then(RowHasher::default), verified: None }
    }

    async fn store(&mut self, chunk: Bytes) -> Result<(), Error> {
        let pairs: Pairs = wire::decode("snapshot chunk", &chunk).map_err(|e| self.unusable(e.to_string()))?;
        if self.staged.chunks == 0 {
            self.storage.write(Write::State(vec![self.staged.change(self.group)?])).await?;
        }
        let prefix = keys::prefix(self.group, self.staged.generation);
        let mut changes: Vec<StateChange> = Vec::with_capacity(pairs.len() + 1);
        for (key, value) in pairs {
            if let Some(received) = &mut self.received {
                received.add(&key, &value);
            }
            changes.push(([prefix.as_slice(), &key].concat(), Some(value)));
        }
        (self.staged.chunks, self.verified) = (self.staged.chunks + 1, None);
        changes.push(self.staged.progress(self.group)?);
        self.storage.write(Write::State(changes)).await
    }

    /// SNAPSHOT-IS-WHOLE: reads the staged rows back from the store.
    async fn check(&mut self, applied: &Applied, sent: Option<RowSum>, origin: Option<NodeId>) -> Result<(), Error> {
        let stored = stored_sum(&*self.storage, self.group, self.staged.generation).await?;
        let expected = sent.or(self.received.as_ref().map(RowHasher::sum));
        if Some(stored) != expected {
            return Err(self.unusable(format!("its stored rows are {stored:?}, not {expected:?}")));
        }
        let meta = self.storage.get(&[&keys::prefix(self.group, self.staged.generation), keys::META].concat())?;
        let end = meta.map(|meta| decode::<Meta>(&meta)).transpose()?.and_then(|meta| meta.progress.position);
        if end != applied.position {
            return Err(self.unusable(format!("it ends at {end:?}, not {:?}", applied.position)));
        }
        self.verified = Some(Verified { sum: stored, origin });
        Ok(())
    }

    pub fn unusable(&self, detail: String) -> Error {
        Error::Corrupt { place: format!("the received snapshot of group {}", self.group.0), detail }
    }
}

impl SnapshotSink for Sink {
    fn put(&mut self, chunk: Bytes) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(self.store(chunk))
    }

    fn into_any(self: Box<Self>) -> Box<dyn std::any::Any + Send> {
        self
    }

    fn chunks(&self) -> u32 {
        self.staged.chunks
    }

    fn verify<'a>(
        &'a mut self,
        applied: &'a Applied,
        sent: Option<RowSum>,
        origin: Option<NodeId>,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(self.check(applied, sent, origin))
    }
}

/// The sum over the rows of a generation, as they are stored.
pub async fn stored_sum(storage: &dyn Storage, group: GroupId, generation: u32) -> Result<RowSum, Error> {
    let (prefix, end) = (keys::prefix(group, generation), keys::prefix(group, generation + 1));
    let (mut scan, mut hasher) = (Scan::from(&prefix), RowHasher::default());
    let mut pace = Pace::default();
    loop {
        let rows = scan.step(|start, limit| storage.scan(start, &end, limit))?;
        if rows.is_empty() {
            return Ok(hasher.sum());
        }
        rows.iter().for_each(|(key, value)| hasher.add(&key[prefix.len()..], value));
        pace.step().await;
    }
}
