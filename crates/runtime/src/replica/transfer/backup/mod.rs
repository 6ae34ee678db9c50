//! A shard's part in a backup: `pinned` reads it in the order that `segments` gives, `restore` writes it into another
//! shard, and `reshard` divides it if the new cluster has another number of shards. `salvage` reads the replica of a
//! stopped node. See docs/internals/design.md#backups.

mod batches;
mod convert;
mod cursor;
pub(crate) mod emptiness;
mod pinned;
mod reshard;
mod restore;
pub(crate) mod salvage;
mod segments;
#[cfg(test)]
pub(crate) mod size_tests;
#[cfg(test)]
mod tests;
mod types;
mod validation;

#[doc(hidden)]
pub use crate::stored::rows;
pub(crate) use batches::{BATCH_BYTES_MAX, BATCHES_IN_FLIGHT, Batches};
#[doc(hidden)]
pub use convert::{Convert, Unpacked};
pub(crate) use emptiness::Ignored;
pub use pinned::Pinned;
pub use reshard::{NewChunk, Reshard};
pub use restore::{Declined, Restore, RestoreAnswer, Restores};
pub(crate) use restore::{RestoreWriter, Restored};
pub use types::{
    BackupId, CHUNK_BYTES, CHUNK_PAIRS, Origin, Pairs, Part, ShardHead, Sum, TypeVersions, decode_chunk, encode_chunk,
};
