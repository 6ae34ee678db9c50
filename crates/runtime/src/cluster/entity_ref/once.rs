//! Commands that take effect once, however often they are sent.

use super::EntityRef;
use crate::{
    caller::{Answer, AskError, AskOptions, entity::invalid},
    request::{Attempts, Idempotency, Unavailable},
};
use quorate_entity::{Entity, Versioned, compare, encode_command};
use std::time::Duration;
use tokio::time::Instant;

/// Default time for all attempts.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

impl<E: Entity> EntityRef<E> {
    /// Sends a command that takes effect once for `key`, and repeats it for up to 30 s while its outcome is unknown.
    ///
    /// The entity keeps its first answer for `shard.idempotency_retention`, and gives it to every repetition. Commands
    /// are compared by value, as serde shows them. So a command must not contain the present time or a random value.
    ///
    /// ```
    #[doc = include_str!("example.txt")]
    /// let sum = counter.ask_once("request-17", 2_u64).await?;
    /// assert_eq!(counter.ask_once("request-17", 2_u64).await?, sum);
    /// # Ok(()) }
    /// ```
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
        let mut attempts = Attempts::default();
        loop {
            let attempt = timeout.saturating_sub(started.elapsed()).min(self.cluster.command_timeout());
            let options = AskOptions { idempotency: idempotency.clone(), timeout: Some(attempt), ..options };
            let mut is_done = false;
            let why = match self.send(command.clone(), options, None, &mut is_done).await {
                Err(AskError::Unavailable(why)) if !is_done => why,
                answer => return answer,
            };
            let may_pass = why.is_retryable() && why != Unavailable::ShuttingDown;
            let error = attempts.failed(why);
            if !error.is_outcome_unknown() || !may_pass || started.elapsed() + PAUSE >= timeout {
                return Err(error.into());
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

fn fingerprinted<E: Entity>(command: E::Command) -> Result<(Versioned, [u8; 16]), Unavailable> {
    let encoded = encode_command::<E>(&command).map_err(invalid)?;
    let fingerprint = compare::fingerprint::<E>(&command, &encoded.bytes);
    Ok((encoded, fingerprint))
}
