//! The rows of a shard's applied state: their kinds, keys and values, and the cache in front of the store.

pub mod keys;
mod kind;
pub mod overlay;
pub mod scan;
mod values;

pub use kind::{InDigest, InMove, RowKind};
pub use values::{decode, decode_start, encode, encode_in_buffer, is_wrong_row, wrong_row, wrong_row_at};
