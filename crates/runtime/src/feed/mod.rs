mod consumer;
mod cursor;
mod pages;
mod settings;

pub use crate::owner::feed::{
    changes::{ChangeKind, FeedChange},
    messages::FeedError,
};
pub use consumer::{Consumer, FeedBatch, StoredCursor};
pub use cursor::FeedCursor;
pub use pages::{FEED_LIMIT_MAX, FEED_WAIT_MAX, FeedOptions, FeedPage};
pub use settings::{FeedPart, FeedSettings, FeedStatus, Feeds, StoredSettings, keep_shards_set};
