//! The stream of one entity's events.

use super::{EntityRef, STEP};
use crate::{
    caller::Recorded,
    request::{Consistency, Query, QueryReply, Unavailable},
};
use futures::stream::{self, BoxStream};
use quorate_entity::{Entity, SKIPPED_VERSIONS_MIN};
use std::{collections::VecDeque, ops::Range, time::Duration};

/// Maximum number of events that a stream reads ahead.
const PAGE: usize = 100;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The versions of entities that have begun after an erasure. Versions that are counted from a time are far higher.
const SUCCESSOR_VERSIONS: Range<u64> = SKIPPED_VERSIONS_MIN..2 * SKIPPED_VERSIONS_MIN;

/// The last item of [`EntityRef::events`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EventsError {
    /// The entity was deleted, or has never reached the number at which the stream began.
    #[error("the entity was deleted")]
    Erased,
    /// This node has stopped, or a retry cannot help.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

struct Reader<E: Entity> {
    entity: EntityRef<E>,
    /// The number of the last event that was read.
    after: u64,
    /// The time of that event. An entity that is created again may use the number again, at a later time.
    at_ms: Option<u64>,
    has_caught_up: bool,
    unread: VecDeque<Recorded<E::Event>>,
}

impl<E: Entity> EntityRef<E> {
    /// The committed events after number `after`, and all later ones as they happen: each once, and in order. The stream
    /// waits through failovers, and ends only after an error. It lacks the events that the entity has forgotten before
    /// they were read.
    ///
    /// If the entity is deleted and created again between two reads, that can look like forgotten events. The stream
    /// then goes on with the events of the new entity.
    ///
    /// ```
    #[doc = include_str!("example.txt")]
    /// use futures::TryStreamExt;
    /// let mut events = counter.events(0);
    /// while let Some(recorded) = events.try_next().await? {
    ///     println!("{}", recorded.event);
    /// }
    /// # Ok(()) }
    /// ```
    pub fn events(&self, after: u64) -> BoxStream<'static, Result<Recorded<E::Event>, EventsError>> {
        let reader = Reader { entity: self.clone(), after, at_ms: None, has_caught_up: false, unread: VecDeque::new() };
        Box::pin(stream::try_unfold(reader, |mut reader| async { Ok(Some((reader.next().await?, reader))) }))
    }
}

impl<E: Entity> Reader<E> {
    async fn next(&mut self) -> Result<Recorded<E::Event>, EventsError> {
        loop {
            if let Some(event) = self.unread.pop_front() {
                return Ok(event);
            }
            match self.read().await {
                Err(EventsError::Unavailable(why)) if why.is_retryable() && why != Unavailable::ShuttingDown => {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                read => read?,
            }
        }
    }

    async fn read(&mut self) -> Result<(), EventsError> {
        if self.has_caught_up {
            let after = self.after;
            let query = |timeout_ms| Query::NewEvents { after, limit: 1, timeout_ms };
            if matches!(self.entity.wait(after, STEP, query).await?.1, QueryReply::Erased) {
                return Err(EventsError::Erased);
            }
        }
        // The page begins with the last event that was read, which shows whether this is still the same entity.
        let page = self.entity.history(self.after.saturating_sub(1), PAGE, Consistency::Linearizable).await?;
        let is_erased = match page.first() {
            Some(first) if first.sequence == self.after => self.at_ms.is_some_and(|at_ms| at_ms != first.at_ms),
            // An entity that has begun with 1 never gets such a version.
            Some(first) => {
                (1..SKIPPED_VERSIONS_MIN).contains(&self.after) && SUCCESSOR_VERSIONS.contains(&first.sequence)
            }
            None => self.after > 0,
        };
        if is_erased {
            return Err(EventsError::Erased);
        }
        self.has_caught_up = page.len() < PAGE;
        for event in page {
            self.at_ms = Some(event.at_ms);
            if event.sequence > self.after {
                self.after = event.sequence;
                self.unread.push_back(event);
            }
        }
        Ok(())
    }
}
