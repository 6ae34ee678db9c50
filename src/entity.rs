//! The programming model: [`Entity`], its decisions and effects, and the encoding of its values.

pub use quorate_entity::{
    ASK_REPLY_BYTES_MAX, ASK_TAG_BYTES_MAX, ASKS_MAX, Asks, ClusterId, Codec, Condition, Context, Decision, Draft,
    Effect, Entity, EntityKey, InvalidId, NoReply, NodeId, Place, Published, Replies, Retry, Row, ShardId, Task,
    TaskOutcome, TimedTask, Versioned, Versions, newest_first,
};

/// Encodes and decodes values, for example in an upcaster.
pub mod codec {
    pub use quorate_entity::codec::{Codec, Error, decode, encode};
}
