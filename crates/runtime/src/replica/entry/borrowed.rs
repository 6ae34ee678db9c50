//! A [`super::Change`] that refers to the bytes of its log entry.
//!
//! Every replica reads every change, and copies most of its parts straight into rows. These types have the same bytes as
//! the ones that an owner encodes, but own only what the applied state keeps.

use super::KeyedAnswer;
use crate::{
    replica::registry::Events,
    request::{CausalChain, Cause, short_list},
};
use quorate_entity::{EntityKey, Task, TimedTask, Versioned, codec, wire};
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use std::{
    borrow::Borrow,
    hash::{Hash, Hasher},
};

/// The first byte of an encoded [`super::Item::Change`].
pub(super) const CHANGE_TAG: u8 = 0;
/// The first byte of an encoded [`super::Item::Changes`].
pub(super) const CHANGES_TAG: u8 = 21;

#[derive(Debug, Deserialize)]
pub struct ChangeRef<'a, K = EntityKey> {
    pub key: K,
    pub base_version: u64,
    pub at_ms: u64,
    #[serde(borrow, with = "short_list")]
    pub events: SmallVec<VersionedRef<'a>, 4>,
    #[serde(borrow, with = "short_list")]
    pub effects: SmallVec<EffectRef<'a>, 2>,
    pub cause: Cause,
    pub chain: CausalChain,
    #[serde(borrow)]
    pub answer: Option<AnswerRef<'a>>,
    /// The same events, if this node has decided them and has kept their decoded form.
    #[serde(skip)]
    pub decoded: Option<Events>,
}

/// An [`EntityKey`], with the same hash.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Deserialize)]
pub struct KeyRef<'a> {
    pub entity_type: &'a str,
    pub id: &'a str,
}

impl<'a> KeyRef<'a> {
    /// Pass the result to `get` of a map whose keys are [`EntityKey`]s.
    pub fn lookup(&self) -> &(dyn AnyKey + 'a) {
        self
    }
}

/// The common form of a [`KeyRef`] and an [`EntityKey`]. A map's `get` needs [`Borrow`], and an `EntityKey` can
/// implement that for this trait, but not for a `KeyRef`.
pub trait AnyKey {
    fn parts(&self) -> KeyRef<'_>;
}

impl AnyKey for KeyRef<'_> {
    fn parts(&self) -> KeyRef<'_> {
        *self
    }
}

impl AnyKey for EntityKey {
    fn parts(&self) -> KeyRef<'_> {
        KeyRef { entity_type: &self.entity_type, id: &self.id }
    }
}

impl<'a> Borrow<dyn AnyKey + 'a> for EntityKey {
    fn borrow(&self) -> &(dyn AnyKey + 'a) {
        self
    }
}

impl Hash for dyn AnyKey + '_ {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.parts().hash(hasher);
    }
}

impl PartialEq for dyn AnyKey + '_ {
    fn eq(&self, other: &Self) -> bool {
        self.parts() == other.parts()
    }
}

impl Eq for dyn AnyKey + '_ {}

/// A [`Versioned`].
#[derive(Debug, Serialize, Deserialize)]
pub struct VersionedRef<'a> {
    pub version: u16,
    #[serde(borrow, with = "serde_bytes")]
    pub bytes: &'a [u8],
}

/// A [`KeyedAnswer`].
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct AnswerRef<'a> {
    pub idempotency_key: &'a str,
    pub fingerprint: [u8; 16],
    #[serde(borrow, with = "serde_bytes")]
    pub reply: &'a [u8],
    pub version: u64,
    pub expires_at_ms: u64,
}

impl<'a> From<&'a KeyedAnswer> for AnswerRef<'a> {
    fn from(answer: &'a KeyedAnswer) -> Self {
        let &KeyedAnswer { ref idempotency_key, fingerprint, ref reply, version, expires_at_ms } = answer;
        Self { idempotency_key, fingerprint, reply, version, expires_at_ms }
    }
}

/// A [`quorate_entity::Effect`].
#[derive(Debug, Deserialize)]
pub enum EffectRef<'a> {
    Tell {
        entity_type: &'a str,
        id: &'a str,
        command: VersionedRef<'a>,
    },
    Schedule {
        name: String,
        at_ms: u64,
        command: Versioned,
    },
    CancelSchedule {
        name: &'a str,
    },
    Task(Task),
    TimedTask(TimedTask),
    Erase,
    ForgetHistory,
    StartVersion(u64),
    DeadLetter {
        task: Task,
        attempts: u32,
        error: String,
    },
    Retire,
    KeptLetter {
        task: Task,
        attempts: u32,
        error: String,
    },
    JoinEvents,
    Gather {
        tag: String,
        entity_type: String,
        count: u16,
    },
    /// Takes the place of an effect that a later change of the same item has decided.
    #[serde(skip)]
    Decided,
}

impl<'a> ChangeRef<'a> {
    /// Decodes an item if it is an [`super::Item::Change`]. `key_of` can share a key that is in memory already.
    pub fn of(item: &'a [u8], key_of: impl FnOnce(KeyRef<'a>) -> EntityKey) -> Result<Option<Self>, codec::Error> {
        let Some(change) = item.strip_prefix(&[CHANGE_TAG]) else { return Ok(None) };
        Ok(Some(Self::with_key(wire::decode_borrowed("log item", change)?, key_of)))
    }

    /// Like [`ChangeRef::of`], for an [`super::Item::Changes`].
    pub fn all_of(item: &'a [u8], key_of: impl Fn(KeyRef<'a>) -> EntityKey) -> Result<Option<Vec<Self>>, codec::Error> {
        let Some(changes) = item.strip_prefix(&[CHANGES_TAG]) else { return Ok(None) };
        let changes: Vec<_> = wire::decode_borrowed("log item", changes)?;
        Ok(Some(changes.into_iter().map(|change| Self::with_key(change, &key_of)).collect()))
    }

    fn with_key(change: ChangeRef<'a, KeyRef<'a>>, key_of: impl FnOnce(KeyRef<'a>) -> EntityKey) -> Self {
        let ChangeRef { key, base_version, at_ms, events, effects, cause, chain, answer, decoded } = change;
        Self { key: key_of(key), base_version, at_ms, events, effects, cause, chain, answer, decoded }
    }

    /// See [`quorate_entity::Effect::start_version`].
    pub fn wanted_start(&self) -> u64 {
        let starts = self.effects.iter().map(|effect| if let EffectRef::StartVersion(at) = effect { *at } else { 0 });
        starts.max().unwrap_or(0)
    }
}

impl VersionedRef<'_> {
    /// Copies the event into a buffer that is used again.
    pub fn copy_into<'b>(&self, buffer: &'b mut Versioned) -> &'b Versioned {
        buffer.version = self.version;
        self.bytes.clone_into(&mut buffer.bytes);
        buffer
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::entry::{Change, Item, encode};
    use quorate_entity::Effect;

    #[test]
    fn borrowed_key_finds_its_entity() {
        let keys = ["order", "payment"].map(|entity_type| (EntityKey::new(entity_type, "a").unwrap(), entity_type));
        let entities: foldhash::HashMap<_, _> = keys.into_iter().collect();
        assert_eq!(entities.get(KeyRef { entity_type: "payment", id: "a" }.lookup()), Some(&"payment"));
        assert_eq!(entities.get(KeyRef { entity_type: "payment", id: "b" }.lookup()), None);
    }

    #[test]
    fn borrowed_change_has_every_field_and_every_kind_of_effect() {
        let (task, command) = (Task::new("mail", "tag", 7), Versioned { version: 2, bytes: vec![1, 2] });
        let change = Change {
            key: EntityKey::new("order", "a").unwrap(),
            base_version: 3,
            at_ms: 1 << 40,
            events: (0..6).map(|version| Versioned { version, bytes: vec![9; 300] }).collect(),
            effects: vec![
                Effect::Tell { entity_type: "stock".into(), id: "mug".into(), command: command.clone() },
                Effect::Schedule { name: "due".into(), at_ms: 5, command },
                Effect::cancel_schedule("due"),
                Effect::Task(task.clone()),
                Effect::TimedTask(TimedTask::new("mail", "tag", 7).deadline_ms(9)),
                Effect::Erase,
                Effect::ForgetHistory,
                Effect::StartVersion(77),
                Effect::dead_letter(task.clone(), 4, "no"),
                Effect::KeptLetter { task, attempts: 5, error: "no".into() },
                Effect::JoinEvents,
                Effect::Retire,
                Effect::Gather { tag: "reserve".into(), entity_type: "stock".into(), count: 300 },
            ],
            cause: Cause::Timer { at_ms: 5, number: 6 },
            chain: CausalChain { root: 1, length: 2 },
            answer: Some(KeyedAnswer {
                idempotency_key: "k1".into(),
                fingerprint: [7; 16],
                reply: vec![1, 0, 1],
                version: 9,
                expires_at_ms: 1 << 41,
            }),
        };
        let item = encode(&Item::Change(change.clone())).unwrap();
        let new_key = |key: KeyRef<'_>| EntityKey::new(key.entity_type, key.id).unwrap();
        let borrowed = ChangeRef::of(&item, new_key).unwrap().unwrap();
        let shown = format!("{borrowed:?}").replace("AnswerRef", "KeyedAnswer");
        assert_eq!(shown.replace("Ref {", " {").replace(", decoded: None", ""), format!("{change:?}"));
        assert_eq!(borrowed.wanted_start(), 77);
        assert!(ChangeRef::of(&item[..item.len() - 1], new_key).is_err());
        assert!(ChangeRef::of(&encode(&Item::EffectsDone(vec![0])).unwrap(), new_key).unwrap().is_none());
    }
}
