//! The feed of committed changes.

pub mod changes;
mod consumer;
mod cursor;
pub mod messages;
mod pages;
mod position;
mod reader;
mod settings;
pub mod shard;
mod show;

pub use consumer::{Consumer, FeedBatch, StoredCursor};
pub use cursor::FeedCursor;
pub use pages::{FEED_LIMIT_MAX, FEED_WAIT_MAX, FeedOptions, FeedPage};
pub use position::Position;
pub use settings::{FeedPart, FeedSettings, FeedStatus, Feeds, StoredSettings, keep_shards_set};
