//! Stores of backups: a directory, or a bucket of an S3-compatible service. A store keeps what its backups have in common
//! once, so each further backup takes the space of what has changed.
//!
//! ```text
//! backups/2026-12-24T03-00-00Z-1f2e3d4c   a backup file, with a reference in place of each block
//! blocks/<BLAKE3>                         a block, named by its contents
//! erasures/<cluster>-<erasure>-<part>.json  the keys of entities that were erased
//! ```
//!
//! Invariant: a backup is written after its blocks, so what is listed is whole. [`Store::read`] gives the file that a node
//! has sent. A cluster adds to and prunes only its own [`Series`].

#![warn(missing_docs)]

mod check;
mod place;
mod schedule;
mod series;
mod store;
#[cfg(test)]
mod tests;

pub use check::{Check, Contents};
pub use schedule::{Options, run};
pub use series::{Entry, Series};
pub use store::{Added, Erased, Error, Store, Stored};
