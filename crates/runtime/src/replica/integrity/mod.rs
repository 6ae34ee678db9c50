//! Finds wrong data: broken invariants of entities, rows that differ between replicas, and values that a build misreads.

pub mod audit;
pub mod digest;
mod random_key;
pub mod running_hash;
pub mod samples;
pub mod standing;
