//! The contents of a shard's log entries: several items, packed into one entry.
//!
//! `tag (1 byte) · session · number · [length (u32) · item (bincode)]*`, integers in little endian
//!
//! SESSION-IN-ORDER: replicas apply the entries of an owner's session in order and without gaps, and ignore them once
//! the next session has begun. So an item can rely on all items that its session proposed before it.

mod borrowed;
mod events;

pub use borrowed::{AnswerRef, ChangeRef, EffectRef, KeyRef, VersionedRef};
pub use events::EncodedEvents;

use super::{
    applied::{dead_letters::Pool, feed::FeedStep, hold::HoldStep},
    lists::IndexStep,
    transfer::{
        backup::{BackupId, Declined, Restore, ShardHead},
        moving,
    },
};
use crate::{
    replication::COMMAND_TAG,
    request::{CausalChain, Cause},
};
use bytes::Bytes;
use quorate_entity::{
    AskOutcome, Effect, EntityKey, Versioned,
    codec::{self, Tail},
    wire,
};
use serde::{Deserialize, Serialize};

/// One change of a shard's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Item {
    Change(Change),
    /// Removes delivered effects from the outbox.
    EffectsDone(Vec<u64>),
    /// An attempt of a job failed; the next one may start at `retry_at_ms`.
    TaskFailed {
        number: u64,
        attempts: u32,
        retry_at_ms: u64,
        error: String,
    },
    /// Deletes a timer whose command was rejected.
    TimerDone {
        at_ms: u64,
        number: u64,
    },
    /// Deletes up to `limit` idempotency keys that expired before `before_ms`.
    ForgetKeys {
        before_ms: u64,
        limit: u32,
    },
    /// Gives up an effect, which becomes a dead letter. Its entity is not told.
    GiveUp {
        number: u64,
        at_ms: u64,
        error: String,
        pool: Tail<Pool>,
    },
    /// Puts a dead letter back into the outbox under a new number.
    RetryDeadLetter {
        number: u64,
        at_ms: u64,
        answer: Option<KeyedAnswer>,
    },
    /// Forget this dead letter.
    DiscardDeadLetter {
        number: u64,
        answer: Option<KeyedAnswer>,
        /// The command that tells the entity, if the dead letter is a job.
        notice: Option<Versioned>,
    },
    /// The entity rejected a command with an idempotency key, at version `base_version`. The rejection is stored as the
    /// key's answer; nothing else changes.
    Rejected {
        key: EntityKey,
        base_version: u64,
        answer: KeyedAnswer,
    },
    /// A step of a restore. All other items are ignored from the first step to the last.
    Restore {
        backup: BackupId,
        step: Restore,
    },
    /// Moves a timer whose command cannot be delivered now to the outbox, as a tell of its entity to itself, so that it
    /// does not delay other timers.
    TimerToOutbox {
        at_ms: u64,
        number: u64,
    },
    /// Stops an entity or resumes it, for an operator.
    SetStopped {
        key: EntityKey,
        stopped: bool,
        answer: Option<KeyedAnswer>,
    },
    /// A step of an operator's hold.
    Hold(HoldStep),
    /// Sets or trims the feed of changes.
    Feed(FeedStep),
    /// Declares or builds indexes.
    Index(IndexStep),
    /// A step of a resharding.
    Move(moving::Step),
    /// The shard `source` has settled all its tells with lower numbers.
    TellsDone {
        source: quorate_entity::ShardId,
        below: u64,
    },
    /// Gives a later time to a timer whose entity cannot take its command now.
    TimerPostponed {
        at_ms: u64,
        number: u64,
        until_ms: u64,
    },
    /// Makes the command of a timer a dead letter.
    TimerGivenUp {
        at_ms: u64,
        number: u64,
        error: String,
        pool: Tail<Pool>,
    },
    /// Like [`Restore::Begin`], also in a shard with the feed's settings or with cursors.
    BeginRestore {
        backup: BackupId,
        cluster: quorate_entity::ClusterId,
        head: ShardHead,
    },
    /// The empty change that settles a rejected tell, and the record for operators. It needs the feature `Inspector`.
    RejectedTell {
        change: Change,
        tell: super::applied::RejectedTell,
    },
    /// A change and its consequences within the shard. All take effect, or none. It needs the feature `Asks`.
    Changes(Vec<Change>),
    /// Moves the outcomes of these asks to their gatherings, and removes the asks from the outbox.
    Replies(Vec<(u64, AskOutcome)>),
}

impl Item {
    /// Number of effect numbers that the item uses up, whatever its outcome. So an owner knows the number of an effect
    /// as soon as it proposes it.
    pub fn effect_numbers(&self) -> u64 {
        match self {
            Self::Change(_) | Self::Changes(_) => self.changes().iter().map(Change::effect_numbers).sum(),
            Self::RetryDeadLetter { .. }
            | Self::DiscardDeadLetter { .. }
            | Self::TimerToOutbox { .. }
            | Self::TimerGivenUp { .. } => 1,
            _ => 0,
        }
    }

    /// The decisions in the item.
    pub fn changes(&self) -> &[Change] {
        match self {
            Self::Change(change) | Self::RejectedTell { change, .. } => std::slice::from_ref(change),
            Self::Changes(changes) => changes,
            _ => &[],
        }
    }

    /// True for a change that only settles its cause.
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::Change(change) if change.events.is_empty() && change.effects.is_empty())
            || matches!(self, Self::RejectedTell { .. })
    }
}

/// The outcome of one command, decided by the owner on version `base_version`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change<E = Vec<Versioned>> {
    pub key: EntityKey,
    pub base_version: u64,
    pub at_ms: u64,
    pub events: E,
    pub effects: Vec<Effect>,
    pub cause: Cause,
    /// The causal chain of the command.
    pub chain: CausalChain,
    pub answer: Option<KeyedAnswer>,
}

impl<E> Change<E> {
    /// See [`Item::effect_numbers`].
    pub fn effect_numbers(&self) -> u64 {
        self.effects.len() as u64
    }
}

/// The version before the first event of a change. [`Effect::StartVersion`] can raise it above `base_version` for a new
/// entity, and for one that has not changed since a restore: its version is below the shard's `version_floor`.
pub fn start_version(base_version: u64, version_floor: u64, events: usize, wanted_start: u64) -> u64 {
    match events > 0 && (base_version == 0 || base_version < version_floor) {
        true => wanted_start.max(base_version),
        false => base_version,
    }
}

/// The answer stored under an idempotency key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyedAnswer {
    /// The key that the caller sent.
    pub idempotency_key: String,
    /// Hash of the request. The same key with another fingerprint is refused.
    pub fingerprint: [u8; 16],
    /// The encoded reply or rejection.
    #[serde(with = "serde_bytes")]
    pub reply: Vec<u8>,
    /// The entity's version after the change. A repeated request gets this version, even if the entity has changed
    /// since.
    pub version: u64,
    /// The time after which the answer may be deleted, in milliseconds since the epoch.
    pub expires_at_ms: u64,
}

/// The answer that is stored under an idempotency key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kept {
    /// The reply, with its key and its expiry time.
    pub answer: KeyedAnswer,
    /// True if the reply is a rejection.
    pub rejected: bool,
}

/// The result of applying an item; the same on every replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The entity's version after the item.
    Changed {
        version: u64,
    },
    /// GAPLESS: the change was decided on another version than the entity has.
    Refused {
        actual: u64,
    },
    /// The cause or the idempotency key has taken effect before.
    Duplicate,
    Done,
    /// A step of a restore was refused.
    Declined(Declined),
}

/// Identifies an entry by the session of the owner that proposed it, and by its number in that session.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Proposal {
    /// Each session of a shard has a higher number than the sessions before it.
    pub session: u64,
    /// The entry with number 0 begins the session.
    pub number: u64,
}

impl Proposal {
    /// An entry that belongs to no session: a step of a restore.
    pub const WITHOUT_SESSION: Self = Self { session: 0, number: 0 };

    /// True if an entry can be applied after `last`, the last applied entry of any session.
    pub fn follows(self, last: Self) -> bool {
        match self {
            Self::WITHOUT_SESSION => true,
            Self { session, number: 0 } => session > last.session,
            Self { session, number } => session == last.session && number == last.number + 1,
        }
    }
}

const HEAD_BYTES: usize = 17;

/// Packs encoded items into one command.
pub struct Pack {
    bytes: Vec<u8>,
    pub count: usize,
}

impl Pack {
    pub fn new(proposal: Proposal) -> Self {
        let mut pack = Self { bytes: vec![COMMAND_TAG; HEAD_BYTES], count: 0 };
        pack.set_proposal(proposal);
        pack
    }

    pub fn set_proposal(&mut self, Proposal { session, number }: Proposal) {
        self.bytes[1..9].copy_from_slice(&session.to_le_bytes());
        self.bytes[9..HEAD_BYTES].copy_from_slice(&number.to_le_bytes());
    }

    pub fn push(&mut self, item: &[u8]) {
        self.bytes.extend_from_slice(&u32::try_from(item.len()).unwrap_or(u32::MAX).to_le_bytes());
        self.bytes.extend_from_slice(item);
        self.count += 1;
    }

    /// Size of an item in a pack, in bytes.
    pub fn size_of(item: &[u8]) -> usize {
        size_of::<u32>() + item.len()
    }

    pub fn reserve(&mut self, bytes: usize) {
        self.bytes.reserve_exact(bytes);
    }

    pub fn size_bytes(&self) -> usize {
        self.bytes.len()
    }

    pub fn finish(self) -> Bytes {
        self.bytes.into()
    }
}

pub fn encode(item: &Item) -> Result<Vec<u8>, codec::Error> {
    wire::encode("log item", item)
}

/// Returns the bytes of an [`Item::Change`].
pub fn encode_change(change: &Change<EncodedEvents>) -> Result<wire::Buffer, codec::Error> {
    wire::encode_in_buffer("log item", &(borrowed::CHANGE_TAG, change))
}

/// Returns the bytes of an [`Item::Changes`], from those of up to 250 [`Item::Change`]s.
pub fn join_changes<'a>(changes: impl ExactSizeIterator<Item = &'a [u8]> + Clone) -> Vec<u8> {
    let mut item = Vec::with_capacity(2 + changes.clone().map(<[u8]>::len).sum::<usize>());
    item.extend([borrowed::CHANGES_TAG, changes.len() as u8]);
    changes.for_each(|change| item.extend_from_slice(&change[1..]));
    item
}

pub fn decode(item: &[u8]) -> Result<Item, codec::Error> {
    wire::decode("log item", item)
}

/// The origin and the items of a packed command.
pub fn unpack(command: &[u8]) -> Result<(Proposal, Vec<Item>), codec::Error> {
    let (proposal, items) = split(command)?;
    Ok((proposal, items.map(decode).collect::<Result<_, _>>()?))
}

/// Like [`unpack`], but leaves the items encoded.
pub fn split(command: &[u8]) -> Result<(Proposal, impl ExactSizeIterator<Item = &[u8]>), codec::Error> {
    let malformed = |detail: &str| codec::Error::Malformed { what: "log entry", detail: detail.into() };
    let rest = command.strip_prefix(&[COMMAND_TAG]).ok_or_else(|| malformed("no tag"))?;
    let (session, rest) = rest.split_first_chunk::<8>().ok_or_else(|| malformed("no session"))?;
    let (number, mut rest) = rest.split_first_chunk::<8>().ok_or_else(|| malformed("no number"))?;
    let proposal = Proposal { session: u64::from_le_bytes(*session), number: u64::from_le_bytes(*number) };
    let (mut unchecked, mut count) = (rest, 0_usize);
    while !unchecked.is_empty() {
        take_item(&mut unchecked).map_err(malformed)?;
        count += 1;
    }
    Ok((proposal, (0..count).map(move |_| take_item(&mut rest).unwrap_or_default())))
}

fn take_item<'a>(items: &mut &'a [u8]) -> Result<&'a [u8], &'static str> {
    let (length, body) = items.split_first_chunk::<4>().ok_or("half a length")?;
    let (item, after) = body.split_at_checked(u32::from_le_bytes(*length) as usize).ok_or("half an item")?;
    *items = after;
    Ok(item)
}

/// Encodes an outcome for the way from apply to the proposer. It never leaves the node.
pub fn encode_outcome(outcome: &Outcome) -> [u8; 9] {
    let (tag, number) = match outcome {
        Outcome::Changed { version } => (0, *version),
        Outcome::Refused { actual } => (1, *actual),
        Outcome::Duplicate => (2, 0),
        Outcome::Done => (3, 0),
        Outcome::Declined(why) => (4, *why as u64),
    };
    let mut bytes = [tag; 9];
    bytes[1..].copy_from_slice(&number.to_le_bytes());
    bytes
}

pub fn decode_outcomes(bytes: &[u8]) -> Vec<Outcome> {
    let (chunks, _) = bytes.as_chunks::<9>();
    let decode = |chunk: &[u8; 9]| {
        let mut number = [0; 8];
        number.copy_from_slice(&chunk[1..]);
        let number = u64::from_le_bytes(number);
        match chunk[0] {
            0 => Outcome::Changed { version: number },
            1 => Outcome::Refused { actual: number },
            2 => Outcome::Duplicate,
            4 => Outcome::Declined(Declined::numbered(number)),
            _ => Outcome::Done,
        }
    };
    chunks.iter().map(decode).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer() -> KeyedAnswer {
        KeyedAnswer {
            idempotency_key: "k1".into(),
            fingerprint: [7; 16],
            reply: vec![1, 0, 1],
            version: 3,
            expires_at_ms: 1 << 40,
        }
    }

    #[test]
    fn packed_items_come_out_as_they_went_in_and_torn_ones_are_refused() {
        let items = vec![
            Item::EffectsDone(vec![1, 2, 300]),
            Item::ForgetKeys { before_ms: 7, limit: 9 },
            Item::TaskFailed { number: 1, attempts: 2, retry_at_ms: 3, error: "no".into() },
            Item::GiveUp { number: 4, at_ms: 5, error: "never".into(), pool: Tail(Pool::Limited) },
            Item::GiveUp { number: 4, at_ms: 5, error: "never".into(), pool: Tail(Pool::Kept) },
            Item::RetryDeadLetter { number: 4, at_ms: 6, answer: None },
            Item::Rejected { key: EntityKey::new("order", "a").unwrap(), base_version: 7, answer: answer() },
            Item::DiscardDeadLetter { number: 4, answer: None, notice: Some(Versioned { version: 1, bytes: vec![7] }) },
            Item::TimerToOutbox { at_ms: 5, number: 6 },
            Item::SetStopped { key: EntityKey::new("order", "a").unwrap(), stopped: true, answer: Some(answer()) },
            Item::Restore { backup: BackupId(7), step: Restore::Open },
        ];
        let proposal = Proposal { session: 3, number: 1 << 40 };
        let mut pack = Pack::new(proposal);
        for item in &items {
            pack.push(&encode(item).unwrap());
        }
        let bytes = pack.finish();
        assert_eq!(unpack(&bytes).unwrap(), (proposal, items.clone()));
        for cut in 0..bytes.len() {
            let torn = unpack(&bytes[..cut]);
            assert!(torn.is_err() || torn.unwrap().1.len() < items.len(), "cut at {cut}");
        }
    }

    #[test]
    fn joined_changes_have_the_bytes_of_their_item() {
        let change = |effect| Change {
            key: EntityKey::new("order", "a").unwrap(),
            base_version: 3,
            at_ms: 9,
            events: vec![Versioned { version: 1, bytes: vec![7] }],
            effects: vec![Effect::Erase],
            cause: Cause::SameItem { effect, ask: None },
            chain: CausalChain::default(),
            answer: None,
        };
        let changes: Vec<_> = (0..16).map(change).collect();
        let single: Vec<_> = changes.iter().map(|change| encode(&Item::Change(change.clone())).unwrap()).collect();
        assert_eq!(join_changes(single.iter().map(Vec::as_slice)), encode(&Item::Changes(changes)).unwrap());
    }

    #[test]
    fn the_entries_of_a_session_follow_each_other_until_the_next_session_begins() {
        let entry = |session, number| Proposal { session, number };
        assert!(entry(1, 0).follows(Proposal::default()));
        assert!(entry(4, 8).follows(entry(4, 7)));
        assert!(entry(5, 0).follows(entry(4, 7)));
        assert!(Proposal::WITHOUT_SESSION.follows(entry(4, 7)));
        for late in [entry(4, 7), entry(4, 9), entry(4, 0), entry(3, 8), entry(5, 8)] {
            assert!(!late.follows(entry(4, 7)), "{late:?}");
        }
    }

    #[test]
    fn outcomes_survive_the_trip_to_the_proposer() {
        let declined = [Declined::NotEmpty, Declined::OtherBackup, Declined::OutOfOrder, Declined::Damaged];
        let mut outcomes =
            vec![Outcome::Changed { version: 9 }, Outcome::Refused { actual: 3 }, Outcome::Duplicate, Outcome::Done];
        outcomes.extend(declined.map(Outcome::Declined));
        assert_eq!(decode_outcomes(&outcomes.iter().flat_map(encode_outcome).collect::<Vec<_>>()), outcomes);
    }
}
