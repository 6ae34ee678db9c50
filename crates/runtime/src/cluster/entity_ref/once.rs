//! Commands that take effect once, however often they are sent.

use super::{EntityRef, encode};
use crate::{
    cluster::types::{Answer, AskError, AskOptions},
    request::{Idempotency, Unavailable},
};
use quorate_entity::{Entity, Versioned};
use std::time::Duration;
use tokio::time::Instant;

/// Default time for all attempts.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(100);
/// Never change it: fingerprints are stored.
const FINGERPRINT_DOMAIN: &str = "quorate 2026 command fingerprint";

impl<E: Entity> EntityRef<E> {
    /// Sends a command that takes effect once for `key`, and repeats it for up to 30 s while its outcome is unknown.
    ///
    /// The entity keeps its first answer for `shard.idempotency_retention`, and gives it to every repetition. Commands
    /// are compared by their JSON form. So a command must not contain the present time, a random value or a `HashSet`.
    ///
    /// # Errors
    /// [`AskError::IdempotencyKeyReused`] if this entity has seen `key` with another command.
    /// [`Unavailable::OutcomeUnknown`] if no attempt has had an answer: call it again later, with the same key.
    pub async fn ask_once(
        &self,
        key: impl Into<String>,
        command: impl Into<E::Command>,
    ) -> Result<E::Reply, AskError<E::Rejection>> {
        Ok(self.ask_once_with(key, command, AskOptions::default()).await?.reply)
    }

    /// Like [`EntityRef::ask_once`], with a condition and the whole answer. `options.timeout` is the time for all
    /// attempts, and `key` replaces `options.idempotency`.
    pub async fn ask_once_with(
        &self,
        key: impl Into<String>,
        command: impl Into<E::Command>,
        options: AskOptions,
    ) -> Result<Answer<E::Reply>, AskError<E::Rejection>> {
        let (command, fingerprint) = fingerprinted::<E>(command.into())?;
        let idempotency = Some(Idempotency { key: key.into(), fingerprint });
        let (started, timeout) = (Instant::now(), options.timeout.unwrap_or(TIMEOUT));
        let mut unknown = None;
        loop {
            let attempt = timeout.saturating_sub(started.elapsed()).min(self.node.config().shard.command_timeout);
            let options = AskOptions { idempotency: idempotency.clone(), timeout: Some(attempt), ..options };
            let why = match self.send(command.clone(), options, None).await {
                Err(AskError::Unavailable(why)) => why,
                answer => return answer,
            };
            if matches!(why, Unavailable::OutcomeUnknown { .. }) {
                unknown = Some(why.clone());
            }
            // A later attempt that has no effect says nothing about the one with the unknown outcome.
            let Some(unknown) = &unknown else { return Err(why.into()) };
            if !why.is_retryable() || why == Unavailable::ShuttingDown || started.elapsed() + PAUSE >= timeout {
                return Err(unknown.clone().into());
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// The encoded command and its fingerprint. The hash is that of sorted JSON, because the order of a `HashMap` differs
/// between processes. A command without a JSON form is hashed as it is encoded.
fn fingerprinted<E: Entity>(command: E::Command) -> Result<(Versioned, [u8; 16]), Unavailable> {
    let json = serde_json::to_value(&command);
    let command = encode::<E>(command)?;
    let mut hasher = blake3::Hasher::new_derive_key(FINGERPRINT_DOMAIN);
    match json {
        Ok(mut json) => {
            json.sort_all_objects();
            hasher.update(b"j").update(json.to_string().as_bytes())
        }
        Err(_) => hasher.update(b"b").update(&command.bytes),
    };
    let mut fingerprint = [0; 16];
    hasher.finalize_xof().fill(&mut fingerprint);
    Ok((command, fingerprint))
}
