//! [`FeedCursor`]: a position in the feed of one shard, as consumers store it.
//!
//! Its text is hexadecimal: shard and position in bincode, and a checksum. The checksum has no secret, because a cursor
//! from another cluster must be told apart from a damaged one. A cursor grants no access.

use super::{
    Position,
    messages::{FeedError, Start},
};
use quorate_entity::{ShardId, wire};
use std::{fmt, str::FromStr};

const CHECKSUM_BYTES: usize = 8;
/// Another encoding needs another context.
const CHECKSUM_CONTEXT: &str = "quorate feed cursor 1";

/// The place at which a read of the feed begins. Store it as text: see [`fmt::Display`] and [`FromStr`].
///
/// A cursor is valid on every node and through failovers, but only for its own shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedCursor {
    /// `None` for the cursors that have names.
    pub(super) shard: Option<ShardId>,
    pub(super) start: Start,
}

impl FeedCursor {
    /// `now`: after the last committed change.
    pub fn now() -> Self {
        Self { shard: None, start: Start::Now }
    }

    /// `oldest`: before the oldest change that is kept.
    pub fn oldest() -> Self {
        Self { shard: None, start: Start::Oldest }
    }

    /// `snapshot`: before all entities of the shard. After them come the changes since the first read.
    pub fn snapshot() -> Self {
        Self { shard: None, start: Start::Snapshot }
    }

    /// True until the cursor has passed the last entity of a snapshot.
    pub fn is_in_snapshot(&self) -> bool {
        match &self.start {
            Start::Now | Start::Oldest => false,
            Start::Snapshot => true,
            Start::At(position) => position.snapshot.is_some(),
        }
    }

    pub(super) fn at(shard: ShardId, position: Position) -> Self {
        Self { shard: Some(shard), start: Start::At(position) }
    }

    fn decode(text: &str) -> Option<Self> {
        let byte = |at: usize| u8::from_str_radix(text.get(at..at + 2)?, 16).ok();
        let bytes: Vec<u8> = (0..text.len()).step_by(2).map(byte).collect::<Option<_>>()?;
        let (body, sum) = bytes.split_last_chunk::<CHECKSUM_BYTES>()?;
        if checksum(body)[..CHECKSUM_BYTES] != sum[..] {
            return None;
        }
        let (shard, position): (Option<ShardId>, Position) = wire::decode("cursor", body).ok()?;
        Some(Self::at(shard?, position)).filter(|cursor| cursor.to_string() == text)
    }
}

fn checksum(body: &[u8]) -> [u8; 32] {
    blake3::derive_key(CHECKSUM_CONTEXT, body)
}

impl fmt::Display for FeedCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let position = match &self.start {
            Start::Now => return f.write_str("now"),
            Start::Oldest => return f.write_str("oldest"),
            Start::Snapshot => return f.write_str("snapshot"),
            Start::At(position) => position,
        };
        let body = wire::encode("cursor", &(self.shard, position)).map_err(|_| fmt::Error)?;
        let sum = checksum(&body);
        body.iter().chain(&sum[..CHECKSUM_BYTES]).try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl FromStr for FeedCursor {
    type Err = FeedError;

    fn from_str(text: &str) -> Result<Self, FeedError> {
        match text {
            "now" => Ok(Self::now()),
            "oldest" => Ok(Self::oldest()),
            "snapshot" => Ok(Self::snapshot()),
            _ => Self::decode(text).ok_or(FeedError::InvalidCursor),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shard 3, epoch 7, types changed at 2, index 9, offset 1, no snapshot.
    const BODY: [u8; 7] = [1, 3, 7, 2, 9, 1, 0];

    fn stored() -> String {
        BODY.iter().chain(&checksum(&BODY)[..CHECKSUM_BYTES]).map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn stored_cursor_is_read_back() {
        let cursor: FeedCursor = stored().parse().expect("a cursor");
        assert!(matches!(cursor.start, Start::At(Position { index: 9, offset: 1, .. })));
        assert_eq!((cursor.shard, cursor.to_string()), (Some(ShardId(3)), stored()));
    }

    #[test]
    fn changed_or_cut_cursor_is_invalid() {
        let text = stored();
        let changed = (0..text.len()).map(|at| {
            let digit = if &text[at..=at] == "0" { "1" } else { "0" };
            [&text[..at], digit, &text[at + 1..]].concat()
        });
        let cut = (0..text.len()).map(|length| text[..length].to_owned());
        for bad in changed.chain(cut).chain([format!("+{}", &text[1..]), "é".repeat(20), "NOW".into()]) {
            assert_eq!(bad.parse::<FeedCursor>(), Err(FeedError::InvalidCursor), "{bad}");
        }
    }
}
