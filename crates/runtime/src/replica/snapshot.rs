//! Snapshots: the rows of one generation, read and staged in bounded chunks.

use super::{
    ShardMachine,
    checkpoint_lock::ReadGuard,
    keys,
    overlay::{first_event::whole_row, read_generation},
};
use crate::replication::{Applied, SnapshotSink, SnapshotSource};
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_entity::{GroupId, wire};
use quorate_storage::{Error, StateChange, Storage, Write};
use std::sync::Arc;

/// Number of rows read from the store at once.
const SCAN_STEP: usize = 256;

type Pairs = Vec<(Vec<u8>, Bytes)>;

/// Reads the last checkpoint, and prevents the next one from being written meanwhile.
pub struct Source {
    pub storage: Arc<dyn Storage>,
    pub prefix: Vec<u8>,
    pub applied: Applied,
    pub next: Vec<u8>,
    pub _guard: ReadGuard,
}

impl SnapshotSource for Source {
    fn applied(&self) -> Applied {
        self.applied.clone()
    }

    fn next_chunk(&mut self, bytes_max: usize) -> Result<Option<Bytes>, Error> {
        let mut chunk: Pairs = Vec::new();
        let mut bytes = 0;
        let start = [self.prefix.as_slice(), &self.next].concat();
        for (key, value) in self.storage.scan(&start, &end_of(&self.prefix), SCAN_STEP)? {
            let value = whole_row(&*self.storage, &self.prefix, &key[self.prefix.len()..], value)?;
            bytes += key.len() + value.len();
            if bytes > bytes_max && !chunk.is_empty() {
                break;
            }
            let key = key[self.prefix.len()..].to_vec();
            self.next = [key.as_slice(), &[0]].concat();
            chunk.push((key, value));
        }
        if chunk.is_empty() {
            return Ok(None);
        }
        let encoded = wire::encode("snapshot chunk", &chunk);
        let encoded = encoded.map_err(|e| Error::Corrupt { place: "snapshot".into(), detail: e.to_string() })?;
        Ok(Some(encoded.into()))
    }
}

/// Stores a received snapshot under its own generation.
pub struct Sink {
    pub storage: Arc<dyn Storage>,
    pub prefix: Vec<u8>,
    pub generation: u32,
}

impl SnapshotSink for Sink {
    fn put(&mut self, chunk: Bytes) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let pairs: Pairs = wire::decode("snapshot chunk", &chunk)
                .map_err(|e| Error::Corrupt { place: "received snapshot".into(), detail: e.to_string() })?;
            let staged = |(key, value): (Vec<u8>, Bytes)| ([self.prefix.as_slice(), &key].concat(), Some(value));
            let changes: Vec<StateChange> = pairs.into_iter().map(staged).collect();
            self.storage.write(Write::State(changes)).await
        })
    }

    fn into_any(self: Box<Self>) -> Box<dyn std::any::Any + Send> {
        self
    }
}

/// Deletes all rows of one generation, in steps.
pub async fn delete_generation(storage: &Arc<dyn Storage>, group: GroupId, generation: u32) -> Result<(), Error> {
    let prefix = keys::prefix(group, generation);
    let end = end_of(&prefix);
    delete_rows(storage, prefix, &end).await
}

/// Deletes the rows of all generations before this one.
pub async fn delete_generations_before(
    storage: &Arc<dyn Storage>,
    group: GroupId,
    generation: u32,
) -> Result<(), Error> {
    delete_rows(storage, keys::prefix(group, 0), &keys::prefix(group, generation)).await
}

/// The generation that a replica reads. `machine` is `None` if the replica is closed.
pub fn generation_in_use(storage: &dyn Storage, group: GroupId, machine: Option<&ShardMachine>) -> Result<u32, Error> {
    match machine {
        Some(machine) => Ok(machine.look(|state| state.overlay.generation())),
        None => read_generation(storage, group),
    }
}

/// True if a closed replica has state, or a part of a snapshot.
pub fn has_rows(storage: &dyn Storage, group: GroupId) -> Result<bool, Error> {
    let generation = read_generation(storage, group)?;
    Ok(!storage.scan(&keys::prefix(group, generation), &keys::prefix(group, generation + 2), 1)?.is_empty())
}

/// Moves a closed replica to an empty generation, in one write. The next one may have a part of a snapshot.
pub async fn abandon_rows(storage: &Arc<dyn Storage>, group: GroupId) -> Result<(), Error> {
    let empty = read_generation(&**storage, group)? + 2;
    storage.write(Write::State(vec![(keys::generation(group), Some(empty.to_be_bytes().to_vec().into()))])).await
}

async fn delete_rows(storage: &Arc<dyn Storage>, mut start: Vec<u8>, end: &[u8]) -> Result<(), Error> {
    loop {
        let pairs = storage.scan(&start, end, SCAN_STEP)?;
        let Some((last, _)) = pairs.last() else { return Ok(()) };
        start.clone_from(last);
        let deletions = pairs.into_iter().map(|(key, _)| (key, None)).collect();
        storage.write(Write::State(deletions)).await?;
    }
}

/// The first key after all keys with this prefix. Prefixes end with a generation, which is far from its maximum.
fn end_of(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    end.push(0xff);
    end
}
