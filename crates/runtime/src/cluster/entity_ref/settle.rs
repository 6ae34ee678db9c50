//! Commands whose answer waits at the owner until their entity has settled.

use super::EntityRef;
use crate::{
    caller::{
        Answer, AskError, AskOptions, Recorded,
        entity::{self, counted, encode, understand},
    },
    clock::millis,
    request::{
        CommandReply, Consistency,
        settle::{LaterEvent, SettleReply, SettleRequest, ToldRequest},
    },
};
use quorate_entity::{Entity, decode_event_bytes};
use quorate_net::__private::supervision::guard;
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
    /// The time of the wait after the command.
    pub waited: Duration,
}

impl<E: Entity> EntityRef<E> {
    /// Like [`EntityRef::ask_with`]. It then waits until the entity is no longer [in progress](Entity::is_in_progress),
    /// and until its tells to entities of the type `receivers` have taken effect or are dead letters. With an
    /// idempotency key, that usually needs no further request.
    ///
    /// [`Settling::events`] are `None` if that takes longer than `wait`, or more than 1,000 events. They are also `None`
    /// for a repeated key, which is answered at once, and if the owner runs an older release. Go on with
    /// [`EntityRef::new_events`] and [`EntityRef::until_told`] then.
    pub async fn ask_and_settle(
        &self,
        command: impl Into<E::Command>,
        options: AskOptions,
        receivers: &str,
        wait: Duration,
    ) -> Result<Settling<E>, AskError<E::Rejection>> {
        let settling = self.ask_and_settle_at_owner(command, options, receivers, wait).await?;
        if settling.events.is_some() || settling.answer.replayed {
            return Ok(settling);
        }
        Ok(self.settle(settling, receivers, wait).await)
    }

    /// Like [`EntityRef::ask_once`], and then waits as [`EntityRef::ask_and_settle`] does. It also waits if the key is
    /// repeated, and returns the events since the first command.
    pub async fn ask_once_and_settle(
        &self,
        key: impl Into<String>,
        command: impl Into<E::Command>,
        receivers: &str,
        wait: Duration,
    ) -> Result<Settling<E>, AskError<E::Rejection>> {
        let answer = self.ask_once_with(key, command, AskOptions::default()).await?;
        Ok(self.settle(Settling { answer, events: None, waited: Duration::ZERO }, receivers, wait).await)
    }

    /// Waits for the rest of `wait`.
    async fn settle(&self, mut settling: Settling<E>, receivers: &str, wait: Duration) -> Settling<E> {
        let (answered, left) = (Instant::now(), wait.saturating_sub(settling.waited));
        // These reads belong to a command that is admitted.
        let admitted = Self::new(self.cluster.clone().past_admission(), self.id.clone());
        let settled = Box::pin(admitted.until_settled(settling.answer.version, receivers, left));
        settling.events = tokio::time::timeout(left, settled).await.ok().flatten();
        settling.waited += answered.elapsed();
        settling
    }

    /// Like [`EntityRef::ask_and_settle`], in one request. It waits only with an idempotency key, and for at most half of
    /// the command's timeout.
    #[doc(hidden)]
    pub async fn ask_and_settle_at_owner(
        &self,
        command: impl Into<E::Command>,
        options: AskOptions,
        receivers: &str,
        wait: Duration,
    ) -> Result<Settling<E>, AskError<E::Rejection>> {
        let command = encode::<E>(command)?;
        // The longer a reply waits, the more often it is lost. Only a key can fetch it again.
        if options.idempotency.is_none() {
            let answer = Box::pin(self.send(command, options, None, &mut false)).await?;
            return Ok(Settling { answer, events: None, waited: Duration::ZERO });
        }
        let timeout = options.timeout.unwrap_or(self.cluster.command_timeout());
        let command = entity::request::<E>(&self.id, command, options)?;
        let started = Instant::now();
        let router = self.cluster.node().router(timeout).await?;
        let key = command.key.clone();
        let mut step = self.call(&router).begin_step("ask", &key, timeout.saturating_sub(started.elapsed())).await?;
        let timeout = timeout.saturating_sub(started.elapsed());
        let request = SettleRequest {
            command,
            receivers: receivers.to_owned(),
            wait_ms: millis(step.shorten(wait.min(timeout / 2))),
        };
        let span = tracing::debug_span!("ask", entity = %key);
        let SettleReply { reply, events, waited } = Traceparent::run(None, span, router.settle(request, timeout)).await;
        step.leave_out(waited);
        if let CommandReply::Unavailable(why) = &reply {
            step.note_error(why);
        }
        let answer = understand::<E>(reply, &router, &key);
        let answer = counted::<E>(answer, started.elapsed().saturating_sub(waited))?;
        Ok(Settling { answer, events: events.and_then(|events| decode_later::<E>(&events)), waited })
    }

    /// Waits with requests of its own, and returns the events after `after`. The caller limits the time.
    async fn until_settled(&self, after: u64, receivers: &str, wait: Duration) -> Option<Vec<Recorded<E::Event>>> {
        let mut now = self.state(Consistency::Linearizable).await.ok()?;
        while guard("is_in_progress", E::TYPE, || E::is_in_progress(&now.state)).ok()? {
            now = self.changed(now.version, wait).await.ok()?;
        }
        self.until_told(now.version, receivers, wait).await.then_some(())?;
        let count = usize::try_from(now.version.checked_sub(after)?).ok()?;
        self.history(after, count, Consistency::Linearizable).await.ok().filter(|events| events.len() == count)
    }

    /// Waits until the tells that the entity has sent up to `version`, to entities of the type `receivers`, have taken
    /// effect or are dead letters. Returns `false` if that is not known within `wait`, and at once if the owner changes
    /// or runs an older release.
    pub async fn until_told(&self, version: u64, receivers: &str, wait: Duration) -> bool {
        let started = Instant::now();
        let (Ok(from), Ok(router)) = (entity::key::<E>(&self.id), self.cluster.node().router(wait).await) else {
            return false;
        };
        let wait_ms = millis(wait.saturating_sub(started.elapsed()));
        router.told(ToldRequest { from, version, receivers: receivers.to_owned(), wait_ms }).await
    }
}

/// `None` if this build cannot read one of the events.
fn decode_later<E: Entity>(events: &[LaterEvent]) -> Option<Vec<Recorded<E::Event>>> {
    let decode = |later: &LaterEvent| {
        let event = decode_event_bytes::<E>(later.version, &later.bytes).ok()?;
        Some(Recorded { sequence: later.sequence, at_ms: later.at_ms, event })
    };
    guard("decode", E::TYPE, || events.iter().map(decode).collect()).ok()?
}
