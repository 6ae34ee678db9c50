//! Makes a backup from the data directory of one stopped node.
//!
//! ```text
//! directory ─▶ copy ─▶ checkpoint and log of each shard ─▶ compare the effects between shards ─▶ file
//! ```
//!
//! The node may have stopped at another moment in each shard, so its replicas need not be a consistent cut:
//!
//! - A shard has received an effect that its sender's replica has not sent. The sender continues with higher numbers, or
//!   its new effects would be taken for duplicates. It is reported as behind.
//! - A shard has noted a tell as delivered that its receiver's replica does not have. A rejected tell leaves no trace
//!   either, so the tell is not sent again: it becomes a dead letter.

use super::{BackupHeader, BackupId, BackupWriter, STATE_FORMAT, annex::Annex};
use crate::{
    catalog::{Identity, Layout, View},
    replica::{
        Registry,
        applied::{Outgoing, dead_letters::DeadLetter},
        rows::{encode, keys},
        transfer::{
            backup::{
                Pinned,
                salvage::{Replayed, Survey, delivered_tells},
            },
            moving::Access,
        },
    },
};
use bytes::Bytes;
use bytesize::ByteSize;
use quorate_entity::{EntityKey, GroupId, ShardId};
use quorate_storage as storage;
use quorate_storage::{DiskStorage, Storage};
use std::{collections::BTreeMap, io, path::Path, sync::Arc};
use tempfile::TempDir;

const UNCONFIRMED: &str = "salvaged: the receiver has no record of this tell; it either rejected it, or lost it with its \
                           last writes";

/// The data of one node, ready to be written as a backup.
pub struct Salvage {
    header: BackupHeader,
    annex: Annex,
    node: String,
    shards: Vec<SalvagedShard>,
    pinned: Vec<Pinned>,
    /// The last field, so that it is removed after the store is closed.
    _copy: Option<TempDir>,
}

/// The result for one shard.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SalvagedShard {
    /// The shard's number.
    pub shard: ShardId,
    /// The node's part in the shard, which tells how complete its data is.
    pub coverage: Coverage,
    /// The time of its latest event, in milliseconds since the epoch.
    pub last_change_ms: Option<u64>,
    /// Number of log entries that were not in the checkpoint.
    pub replayed_entries: u64,
    /// True if other shards have effects of writes that this one lacks. A repeated write has these effects again.
    pub is_behind: bool,
    /// Number of its tells that became dead letters, because their receivers have no record of them.
    pub unconfirmed_tells: usize,
}

/// The node's part in a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Coverage {
    /// It was a voter. It lacks the writes that the other voters acknowledged without it.
    Replica,
    /// It had given up its replica, was still filling it, or had barred it. It may lack any number of writes.
    Outdated,
    /// It has no data of the shard. The shard is empty in the backup.
    Missing,
}

/// The reason why a directory was not salvaged. The directory is unchanged.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SalvageError {
    /// The store cannot be copied, opened or read.
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// The node has never joined a cluster.
    #[error("the node has never joined a cluster, so it has no data")]
    NoMember,
    /// The node has no data of any shard.
    #[error("the node has no data of any shard")]
    NoShards,
    /// The node stopped during a restore, so its data is incomplete.
    #[error("a backup was being restored into shard {shard}: restore that backup into a new cluster")]
    Restoring {
        /// A shard whose restore had not ended.
        shard: ShardId,
    },
    /// The temporary copy or the backup cannot be written.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Salvage {
    /// Copies the directory to a temporary one in `scratch`, and reads that.
    ///
    /// Entities of all types are salvaged. Only types with their own [`placement`](quorate_entity::Entity::placement)
    /// need to be registered, so that tells to them are compared with the right shard.
    pub(crate) fn read(data_dir: &Path, scratch: &Path, registry: &Registry) -> Result<Self, SalvageError> {
        let copy = tempfile::Builder::new().prefix("quorate-salvage-").tempdir_in(scratch)?;
        let dir = copy.path().join("data");
        storage::copy_store(data_dir, &dir)?;
        let options = storage::Options { reserve_bytes: ByteSize(0), ..storage::Options::default() };
        let storage: Arc<dyn Storage> = Arc::new(DiskStorage::open(&dir, &options)?);
        Ok(Self { _copy: Some(copy), ..Self::of(&storage, registry)? })
    }

    fn of(storage: &Arc<dyn Storage>, registry: &Registry) -> Result<Self, SalvageError> {
        let identity = Identity::load(&**storage)?.ok_or(SalvageError::NoMember)?;
        let (mut replicas, mut entity_types) = (Vec::new(), BTreeMap::new());
        for replayed in serving_replicas(storage, &identity.view)? {
            let group = replayed.machine.group();
            if replayed.machine.is_restoring() {
                return Err(SalvageError::Restoring { shard: group.shard() });
            }
            let survey = replayed.machine.look_mut(|state| Survey::of(state, &mut entity_types))?;
            replicas.push(Replica { coverage: coverage(&replayed, &identity)?, replayed, survey });
        }
        if replicas.iter().all(|replica| replica.coverage == Coverage::Missing) {
            return Err(SalvageError::NoShards);
        }
        let last_change_ms = replicas.iter().filter_map(|replica| replica.survey.last_change_ms).max();
        let taken_at_ms = last_change_ms.unwrap_or_else(crate::clock::now_ms);
        let (mut shards, mut pinned) = (Vec::new(), Vec::new());
        for replica in &replicas {
            let unconfirmed = replica.unconfirmed_tells(&**storage, &replicas, registry)?;
            shards.push(replica.reconcile(&replicas, unconfirmed, taken_at_ms)?);
            pinned.push(replica.replayed.machine.look_mut(Pinned::of)?);
        }
        let header = BackupHeader {
            backup: BackupId::random(),
            cluster: identity.view.cluster,
            taken_at_ms,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            state_format: STATE_FORMAT,
            entity_types,
            shards: pinned.iter().map(|pinned| pinned.head().clone()).collect(),
        };
        let annex = Annex::of(&identity.view);
        Ok(Self { header, annex, node: identity.name, shards, pinned, _copy: None })
    }

    /// Its time is that of the node's latest event.
    pub fn header(&self) -> &BackupHeader {
        &self.header
    }

    /// The name of the node.
    pub fn node(&self) -> &str {
        &self.node
    }

    /// All shards of the cluster, starting with 0.
    pub fn shards(&self) -> &[SalvagedShard] {
        &self.shards
    }

    /// Passes the file to `write`, in parts of any size.
    ///
    /// # Errors
    /// Those of `write`, or the data is damaged.
    pub fn write<E: From<SalvageError>>(&self, mut write: impl FnMut(Bytes) -> Result<(), E>) -> Result<(), E> {
        let begun = BackupWriter::begin_with(&self.header, &self.annex).map_err(io::Error::other);
        let (mut writer, first) = begun.map_err(SalvageError::Io)?;
        write(first)?;
        for pinned in &self.pinned {
            let mut after: Option<Vec<u8>> = None;
            loop {
                let part = pinned.part(after.as_deref()).map_err(SalvageError::Storage)?;
                write(writer.part(&part).map_err(SalvageError::Io)?)?;
                after = part.next;
                if after.is_none() {
                    break;
                }
            }
            write(writer.end(pinned.head().shard).map_err(SalvageError::Io)?)?;
        }
        write(writer.finish())
    }
}

struct Replica {
    replayed: Replayed,
    coverage: Coverage,
    survey: Survey,
}

impl Replica {
    /// Its delivered tells that the replicas of their receivers do not have. A missing shard has lost the receivers, too.
    fn unconfirmed_tells(
        &self,
        storage: &dyn Storage,
        all: &[Self],
        registry: &Registry,
    ) -> Result<Vec<(u64, Outgoing)>, storage::Error> {
        let group = self.replayed.machine.group();
        let is_unconfirmed = |to: &EntityKey, number| {
            let receiver = &all[usize::from(ShardId::of(registry.placement(to), all.len() as u16).0)];
            receiver.coverage != Coverage::Missing && !receiver.replayed.machine.has_received(group, number)
        };
        delivered_tells(storage, &self.replayed, is_unconfirmed)
    }

    /// Makes the shard fit the others.
    fn reconcile(
        &self,
        all: &[Self],
        unconfirmed: Vec<(u64, Outgoing)>,
        at_ms: u64,
    ) -> Result<SalvagedShard, storage::Error> {
        let group = self.replayed.machine.group();
        let sent = all
            .iter()
            .filter_map(|other| other.survey.received.get(&GroupId(group.shard().0)))
            .copied()
            .max()
            .unwrap_or(0);
        self.replayed.machine.look_mut(|state| {
            let shard = SalvagedShard {
                shard: group.shard(),
                coverage: self.coverage,
                last_change_ms: self.survey.last_change_ms,
                replayed_entries: self.replayed.replayed,
                is_behind: sent > state.meta.next_effect,
                unconfirmed_tells: unconfirmed.len(),
            };
            state.meta.next_effect = state.meta.next_effect.max(sent);
            for (number, outgoing) in unconfirmed {
                let letter = DeadLetter { outgoing, error: UNCONFIRMED.to_owned(), at_ms, pool: Default::default() };
                state.overlay.local().put(keys::dead_letter(number), encode(&letter)?);
            }
            Ok(shard)
        })
    }
}

/// The replicas of the layout that serves. The node may have stopped before it has stored the switch to a new one.
fn serving_replicas(storage: &Arc<dyn Storage>, view: &View) -> Result<Vec<Replayed>, storage::Error> {
    let open = |layout: Layout| layout.groups().map(|group| Replayed::open(storage, group)).collect();
    let mut replicas: Vec<Replayed> = view.later.layouts.next.map_or(Ok(Vec::new()), |next| open(next.to))?;
    if !replicas.iter().any(|child| child.machine.access() == Access::Open) {
        replicas = open(view.layout())?;
    }
    for replica in &replicas {
        replica.machine.look_mut(|state| state.open_child(0))?;
    }
    Ok(replicas)
}

fn coverage(replica: &Replayed, identity: &Identity) -> Result<Coverage, storage::Error> {
    Ok(if replica.machine.position().is_none() {
        Coverage::Missing
    } else if identity.view.may_hold(identity.node, replica.machine.group())
        && replica.is_voter(identity.node)?
        && !replica.was_barred()?
        && replica.machine.look(|state| state.moving.access()) != Access::Filling
    {
        Coverage::Replica
    } else {
        Coverage::Outdated
    })
}
