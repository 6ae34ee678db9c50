//! The stream of one entity's events.

use super::{EntityRef, STEP};
use crate::{
    cluster::types::Recorded,
    request::{Consistency, Unavailable},
};
use futures::stream::{self, BoxStream};
use quorate_entity::Entity;
use std::{collections::VecDeque, time::Duration};

/// Maximum number of events that a stream reads ahead.
const PAGE: usize = 100;
const RETRY_PAUSE: Duration = Duration::from_millis(100);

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
    /// The time of that event. An entity that is created again uses the number again, at a later time.
    at_ms: Option<u64>,
    has_caught_up: bool,
    unread: VecDeque<Recorded<E::Event>>,
}

impl<E: Entity> EntityRef<E> {
    /// The committed events after number `after`, and all later ones as they happen: each once, and in order. The stream
    /// waits through failovers, and ends only after an error. It lacks the events that the entity has forgotten before
    /// they were read.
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
            self.entity.new_events(self.after, 1, STEP).await?;
        }
        // The page begins with the last event that was read, which shows whether this is still the same entity.
        let page = self.entity.history(self.after.saturating_sub(1), PAGE, Consistency::Linearizable).await?;
        let is_erased = match page.first() {
            Some(first) => first.sequence == self.after && self.at_ms.is_some_and(|at_ms| at_ms != first.at_ms),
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
