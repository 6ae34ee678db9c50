//! The answers that are stored under idempotency keys. Each has a row by its key, and one by its expiry time.

use super::{AppliedState, decode, encode_in_buffer};
use crate::replica::{
    applied_entries::LogPlace,
    entry::{AnswerRef, Kept, KeyedAnswer},
    keys,
};
use quorate_entity::EntityKey;
use quorate_storage::Error;

impl AppliedState {
    pub fn keep_answer(&mut self, entity: &EntityKey, answer: KeyedAnswer) -> Result<(), Error> {
        self.write_answer(entity, (&answer).into(), false)
    }

    pub(super) fn write_answer(
        &mut self,
        entity: &EntityKey,
        answer: AnswerRef<'_>,
        rejected: bool,
    ) -> Result<(), Error> {
        let expiry = keys::answer_expiry(answer.expires_at_ms, entity, answer.idempotency_key);
        // The pair has the bytes of a `Kept`.
        let kept = encode_in_buffer(&(answer, rejected))?;
        self.overlay.replicated().put(keys::answer(entity, answer.idempotency_key), kept);
        self.overlay.replicated().put(expiry, encode_in_buffer(&self.current_entry)?);
        Ok(())
    }

    pub fn answer(&self, entity: &EntityKey, idempotency_key: &str) -> Result<Option<Kept>, Error> {
        self.overlay.read(&keys::answer(entity, idempotency_key), decode)?.transpose()
    }

    /// The log entry of the change that this answer belongs to; `None` if it was restored from a backup.
    pub fn place_of(&self, entity: &EntityKey, answer: &KeyedAnswer) -> Result<Option<LogPlace>, Error> {
        let expiry = keys::answer_expiry(answer.expires_at_ms, entity, &answer.idempotency_key);
        let place = self.overlay.get(&expiry)?.filter(|bytes| !bytes.is_empty());
        place.map(|bytes| decode(&bytes)).transpose()
    }

    /// True if an answer expired before `now_ms`.
    pub fn has_expired_answers(&self, now_ms: u64) -> Result<bool, Error> {
        Ok(!self.overlay.scan(b"x", &[b"x".as_slice(), &now_ms.to_be_bytes()].concat(), 1)?.is_empty())
    }

    pub(super) fn forget_answers(&mut self, before_ms: u64, limit: usize) -> Result<(), Error> {
        let end = [b"x".as_slice(), &before_ms.to_be_bytes()].concat();
        for (key, _) in self.overlay.scan(b"x", &end, limit)? {
            if let Some((_, answer)) = keys::parse_answer_expiry(&key) {
                self.overlay.replicated().delete(answer);
            }
            self.overlay.replicated().delete(key);
        }
        Ok(())
    }
}
