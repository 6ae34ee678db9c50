//! The answers that are stored under idempotency keys. Each has a row by its key, and one by its expiry time.

use crate::replica::{
    applied_entries::LogPlace,
    entry::{AnswerRef, Kept, KeyedAnswer},
    rows::{RowKind, decode, encode_in_buffer, keys, overlay::Overlay},
};
use quorate_entity::EntityKey;
use quorate_storage::Error;

#[derive(Default)]
pub struct Answers {
    /// No stored answer expires before this time. Scans start here, so that they skip the deleted ones.
    first_expiry_ms: u64,
}

impl Answers {
    pub(super) fn load(rows: &Overlay) -> Result<Self, Error> {
        let mut answers = Self::default();
        answers.find_first_expiry(rows, 0)?;
        Ok(answers)
    }

    pub(super) fn keep(
        &mut self,
        rows: &mut Overlay,
        entry: LogPlace,
        entity: &EntityKey,
        answer: AnswerRef<'_>,
        rejected: bool,
    ) -> Result<(), Error> {
        let expiry = keys::answer_expiry(answer.expires_at_ms, entity, answer.idempotency_key);
        self.first_expiry_ms = self.first_expiry_ms.min(answer.expires_at_ms);
        // The pair has the bytes of a `Kept`.
        let kept = encode_in_buffer(&(answer, rejected))?;
        rows.replicated().put(keys::answer(entity, answer.idempotency_key), kept);
        rows.replicated().put(expiry, encode_in_buffer(&entry)?);
        Ok(())
    }

    pub fn get(rows: &Overlay, entity: &EntityKey, idempotency_key: &str) -> Result<Option<Kept>, Error> {
        rows.value(&keys::answer(entity, idempotency_key))
    }

    /// The log entry of the change that this answer belongs to; `None` if it was restored from a backup.
    pub fn place_of(rows: &Overlay, entity: &EntityKey, answer: &KeyedAnswer) -> Result<Option<LogPlace>, Error> {
        let expiry = keys::answer_expiry(answer.expires_at_ms, entity, &answer.idempotency_key);
        let place = rows.get(&expiry)?.filter(|bytes| !bytes.is_empty());
        place.map(|bytes| decode(&bytes)).transpose()
    }

    /// True if an answer expired before `now_ms`.
    pub fn has_expired(&self, rows: &Overlay, now_ms: u64) -> Result<bool, Error> {
        Ok(!rows.scan(&expiry_key(self.first_expiry_ms), &expiry_key(now_ms), 1)?.is_empty())
    }

    pub(super) fn forget(&mut self, rows: &mut Overlay, before_ms: u64, limit: usize) -> Result<(), Error> {
        let mut last_ms = self.first_expiry_ms;
        for (key, _) in rows.scan(&expiry_key(last_ms), &expiry_key(before_ms), limit)? {
            if let Some((at_ms, answer)) = keys::parse_answer_expiry(&key) {
                rows.replicated().delete(answer);
                last_ms = at_ms;
            }
            rows.replicated().delete(key);
        }
        self.find_first_expiry(rows, last_ms)
    }

    /// No answer may expire before `from_ms`.
    fn find_first_expiry(&mut self, rows: &Overlay, from_ms: u64) -> Result<(), Error> {
        self.first_expiry_ms = match rows.scan(&expiry_key(from_ms), RowKind::AnswerExpiry.end(), 1)?.first() {
            Some((key, _)) => keys::parse_answer_expiry(key).map_or(from_ms, |(at_ms, _)| at_ms),
            None => u64::MAX,
        };
        Ok(())
    }
}

/// It sorts before the rows of all answers that expire at this time or later.
fn expiry_key(at_ms: u64) -> keys::Key {
    keys::join(&[RowKind::AnswerExpiry.prefix(), &at_ms.to_be_bytes()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::applied::AppliedState;
    use quorate_entity::GroupId;
    use quorate_storage::MemoryStorage;
    use std::sync::Arc;

    fn keep(state: &mut AppliedState, expires_at_ms: u64) {
        let idempotency_key = expires_at_ms.to_string();
        let answer = KeyedAnswer { idempotency_key, fingerprint: [0; 16], reply: vec![], version: 1, expires_at_ms };
        state.keep_answer(&EntityKey::new("tally", "a").unwrap(), answer).unwrap();
    }

    #[test]
    fn search_for_expired_answers_begins_after_the_deleted_ones_and_misses_none() {
        let mut state = AppliedState::open(Arc::new(MemoryStorage::new()), GroupId(0), Arc::default()).unwrap();
        [10, 20, 30, 40].into_iter().for_each(|at_ms| keep(&mut state, at_ms));
        state.answers.forget(&mut state.overlay, 35, 2).unwrap();
        assert_eq!(state.answers.first_expiry_ms, 30);
        state.load().unwrap();
        assert_eq!(state.answers.first_expiry_ms, 30);
        assert!(!state.answers.has_expired(&state.overlay, 30).unwrap());
        keep(&mut state, 5);
        assert!(state.answers.has_expired(&state.overlay, 6).unwrap(), "an owner's clock was behind");
        state.answers.forget(&mut state.overlay, 50, 10).unwrap();
        assert!(state.overlay.scan(b"i", b"y", 10).unwrap().is_empty());
    }
}
