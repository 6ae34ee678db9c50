//! Waits at the owner for the end of a workflow, or for a reply. No state is copied meanwhile.

use super::{history::History, render};
use crate::{
    json::JsonText,
    runs::{Run, mailbox::Replied, state::State, view::WorkflowView},
};
use parking_lot::Mutex;
use quorate_runtime::cluster::{Changed, ChangesOf, Consistency, OwnedShard, Unavailable};
use serde::{Deserialize, Serialize};
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::{sync::watch, time::Instant};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Ending {
    NotYet,
    /// The workflow was deleted.
    Gone,
    /// Its version and its view.
    Ended(u64, JsonText),
}

/// The runs that requests wait for. A change drops the sender, which wakes them.
pub(super) struct Watches {
    shard: OwnedShard,
    watched: Mutex<HashMap<Arc<str>, watch::Sender<()>>>,
}

/// Removes the sender that only this request needed.
struct Watch<'a> {
    watches: &'a Watches,
    id: &'a str,
    changed: Option<watch::Receiver<()>>,
}

impl Watches {
    pub fn start(shard: &OwnedShard) -> Arc<Self> {
        let watches = Arc::new(Self { shard: shard.clone(), watched: Mutex::default() });
        shard.spawn(watches.clone().follow(shard.follow::<Run>()));
        watches
    }

    pub async fn await_end(&self, id: &str, wait_ms: u64) -> Result<Ending, Unavailable> {
        let ended = |state: &State| state.status().has_ended().then(|| state.summary(true));
        let look = || match self.shard.look_with_version::<Run, _>(id, ended)? {
            None => Ok(Some(Ending::Gone)),
            Some((_, None)) => Ok(None),
            Some((version, Some(state))) => {
                Ok(Some(Ending::Ended(version, render(&WorkflowView::of(id, &state, version))?)))
            }
        };
        Ok(self.shard.idle(self.until(id, wait_ms, look)).await?.unwrap_or(Ending::NotYet))
    }

    pub async fn await_reply(
        &self,
        history: &History,
        id: &str,
        number: u64,
        wait_ms: u64,
    ) -> Result<Replied, Unavailable> {
        let replied = |state: &State, now_ms| {
            let questions = state.workflow.as_ref().and_then(|workflow| workflow.questions.as_ref());
            let of_actor = state.actor.as_ref().map(|actor| actor.replied(number, now_ms));
            of_actor.or(questions.map(|questions| questions.replied(number))).unwrap_or(Replied::Unknown)
        };
        let look = || {
            let now_ms = self.shard.now_ms();
            let found = self.shard.look::<Run, _>(id, |state| replied(state, now_ms))?;
            Ok(Some(found.unwrap_or(Replied::Unknown)).filter(|found| *found != Replied::NotYet))
        };
        match self.shard.idle(self.until(id, wait_ms, look)).await?.unwrap_or(Replied::NotYet) {
            // An owner that was just replaced may not know the message.
            Replied::Unknown => {
                let found = history.run(id)?.state(Consistency::Linearizable).await?;
                Ok(replied(&found.state, self.shard.now_ms()))
            }
            known => Ok(known),
        }
    }

    async fn follow(self: Arc<Self>, mut changes: ChangesOf) {
        loop {
            match changes.next().await {
                Changed::Entities(ids) => {
                    let mut watched = self.watched.lock();
                    ids.iter().for_each(|id| _ = watched.remove(id));
                }
                Changed::TooMany => self.watched.lock().clear(),
            }
        }
    }

    /// Calls `look` after each change of a run, until it returns something or the time is up.
    async fn until<T>(
        &self,
        id: &str,
        wait_ms: u64,
        look: impl Fn() -> Result<Option<T>, Unavailable>,
    ) -> Result<Option<T>, Unavailable> {
        let deadline = Instant::now() + Duration::from_millis(wait_ms);
        loop {
            // Watch before the look, so that no change between the two is missed.
            let changed = self.watched.lock().entry(id.into()).or_insert_with(|| watch::Sender::new(())).subscribe();
            let mut watch = Watch { watches: self, id, changed: Some(changed) };
            if let Some(found) = look()? {
                return Ok(Some(found));
            }
            if let Some(changed) = &mut watch.changed
                && tokio::time::timeout_at(deadline, changed.changed()).await.is_err()
            {
                return Ok(None);
            }
        }
    }
}

impl Drop for Watch<'_> {
    fn drop(&mut self) {
        self.changed = None;
        let mut watched = self.watches.watched.lock();
        if watched.get(self.id).is_some_and(watch::Sender::is_closed) {
            watched.remove(self.id);
        }
    }
}
