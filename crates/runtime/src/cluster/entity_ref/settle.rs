//! Commands whose answer waits at the owner until their entity has settled.

use super::{EntityRef, counted, encode, recorded, understand};
use crate::{
    clock::millis,
    cluster::types::{Answer, AskError, AskOptions, Recorded},
    request::settle::{SettleReply, SettleRequest, ToldRequest},
};
use quorate_entity::{Entity, ShardId};
use quorate_telemetry::Traceparent;
use std::time::Duration;
use tokio::time::Instant;

/// The result of [`EntityRef::ask_and_settle`].
#[non_exhaustive]
pub struct Settling<E: Entity> {
    /// The answer to the command.
    pub answer: Answer<E::Reply>,
    /// The entity's events since then. `None` unless the entity and its tells are known to have settled.
    pub events: Option<Vec<Recorded<E::Event>>>,
    /// The time that the owner has waited after the command.
    pub waited: Duration,
}

impl<E: Entity> EntityRef<E> {
    /// Like [`EntityRef::ask_with`]. In the same request, the owner then waits until the entity is no longer
    /// [in progress](Entity::is_in_progress), and until its tells to entities of the type `receivers` have taken effect
    /// or are dead letters.
    ///
    /// [`Settling::events`] are `None` if that takes longer than `wait` or than half of the command's timeout. They are also `None`
    /// without an idempotency key, for a repeated key, and if the owner changes or runs an older release. Go on with
    /// [`EntityRef::new_events`] and [`EntityRef::until_told`] then.
    pub async fn ask_and_settle(
        &self,
        command: impl Into<E::Command>,
        options: AskOptions,
        receivers: &str,
        wait: Duration,
    ) -> Result<Settling<E>, AskError<E::Rejection>> {
        let command = encode::<E>(command)?;
        // The longer a reply waits, the more often it is lost. Only a key can fetch it again.
        if options.idempotency.is_none() {
            let answer = Box::pin(self.send(command, options, None)).await?;
            return Ok(Settling { answer, events: None, waited: Duration::ZERO });
        }
        let (command, timeout) = self.request(command, options)?;
        let started = Instant::now();
        let router = self.node.router(timeout).await?;
        let (key, timeout) = (command.key.clone(), timeout.saturating_sub(started.elapsed()));
        let request =
            SettleRequest { command, receivers: receivers.to_owned(), wait_ms: millis(wait.min(timeout / 2)) };
        let span = tracing::debug_span!("ask", entity = %key);
        let SettleReply { reply, events, waited } = Traceparent::run(None, span, router.settle(request, timeout)).await;
        let answer = understand::<E>(reply, || ShardId(router.group_of(&key).0));
        let answer = counted::<E>(answer, started.elapsed().saturating_sub(waited))?;
        Ok(Settling { answer, events: events.and_then(|events| recorded::<E>(events).ok()), waited })
    }

    /// Waits until the tells that the entity has sent up to `version`, to entities of the type `receivers`, have taken
    /// effect or are dead letters. Returns `false` if that is not known within `wait`, and at once if the owner changes
    /// or runs an older release.
    pub async fn until_told(&self, version: u64, receivers: &str, wait: Duration) -> bool {
        let started = Instant::now();
        let (Ok(from), Ok(router)) = (self.key(), self.node.router(wait).await) else { return false };
        let wait_ms = millis(wait.saturating_sub(started.elapsed()));
        router.told(ToldRequest { from, version, receivers: receivers.to_owned(), wait_ms }).await
    }
}
