//! The part of a shard's owner in the feed of changes: it reads pages, takes settings, and deletes old rows.
//!
//! A page is read after a quorum has confirmed the owner. So it shows all that any earlier page has shown, whichever
//! node has read that one.

use super::{
    Position,
    messages::{FeedError, Page, Read, Succession},
    reader,
};
use crate::{
    owner::{Owner, Session},
    replica::{
        applied::feed::{FeedStep, Settings},
        entry::Item,
    },
    request::Unavailable,
    routing::{Receiver, Refusal, Request, Tags},
};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};
use std::{
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};
use tokio::sync::Notify;

/// Maximum number of rows deleted by one item.
const TRIM_STEP: u32 = 256;
/// Rows are kept a tenth longer than the retention, but at most this much. So one log entry deletes many.
const TRIM_SLACK_MAX_MS: u64 = 60_000;
/// Wait after rows could not be deleted.
const TRIM_RETRY_AFTER: Duration = Duration::from_secs(1);

/// The feed in a session.
#[derive(Default)]
struct OwnedFeed {
    settings_changed: Notify,
    /// The entities that were created before the log entry with this index have rows.
    settled_below: AtomicU64,
}

impl Request for Read {
    type Response = Result<Page, FeedError>;
    const TAGS: Tags = Tags::new(&[11, 0], &[15, 0]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let owner = leading(at).await?;
        let feed = owner.parts.get_or(OwnedFeed::default);
        let page = in_session(at, &owner, reader::read(&owner.session, &feed.settled_below, self.clone())).await?;
        // A restore may have begun during the read.
        at.check_not_restoring().map(|()| page)
    }
}

/// Waits until the feed has a row or a change of its settings at `index` or later. The response is false at the timeout.
#[derive(Clone, Serialize, Deserialize)]
pub struct Wait {
    pub index: u64,
    pub timeout_ms: u64,
}

impl Request for Wait {
    type Response = bool;
    const TAGS: Tags = Tags::new(&[11, 1], &[15, 1]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        at.check_not_restoring()?;
        // The caller reads afterwards, so a wait needs no quorum.
        let owner = at.owner()?;
        let grown =
            tokio::time::timeout(Duration::from_millis(self.timeout_ms), until_grown(&owner.session, self.index));
        Ok(in_session(at, &owner, grown).await?.is_ok())
    }
}

/// Gives the shard these settings, unless it has them or later ones. The response has the oldest and the newest position,
/// unless the feed is off.
#[derive(Clone, Serialize, Deserialize)]
pub struct SetFeed(pub Settings);

impl Request for SetFeed {
    type Response = Option<(Position, Position)>;
    const TAGS: Tags = Tags::new(&[11, 2], &[15, 2]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let owner = leading(at).await?;
        in_session(at, &owner, set(&owner, self.0.clone())).await?
    }
}

/// Asks where a position from before a resharding goes on.
#[derive(Clone, Serialize, Deserialize)]
pub struct FindSuccession(pub Position);

impl Request for FindSuccession {
    type Response = Option<Succession>;
    const TAGS: Tags = Tags::new(&[11, 3], &[15, 3]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        Ok(leading(at).await?.session.machine.look(|state| self.0.clone().succession(state)))
    }
}

async fn leading(at: &Receiver<'_>) -> Result<Arc<Owner>, Refusal> {
    at.check_not_restoring()?;
    at.leading().await
}

/// Drops `work` at the end of the session.
async fn in_session<T>(at: &Receiver<'_>, owner: &Owner, work: impl Future<Output = T>) -> Result<T, Refusal> {
    let host = at.any_host()?;
    owner.session.stop.run_until_cancelled(work).await.ok_or_else(|| Refusal::not_owner(host))
}

async fn until_grown(session: &Session, index: u64) {
    let mut progress = session.machine.progress();
    while session.machine.look(|state| state.feed.end()) <= index && progress.changed().await.is_ok() {}
}

async fn set(owner: &Owner, settings: Settings) -> Result<Option<(Position, Position)>, Refusal> {
    let session = &owner.session;
    if session.machine.look(|state| state.feed.record().revision) < settings.revision {
        if session.machine.hold().is_set() {
            return Err(Unavailable::Held.into());
        }
        if !session.submitter.upkeep(&Item::Feed(FeedStep::Set { settings, epoch: rand::random() })).await {
            return Err(Refusal::Unknown);
        }
    }
    // Also if nothing has changed: an earlier request may have been dropped after its proposal.
    owner.parts.get_or(OwnedFeed::default).settings_changed.notify_one();
    Ok(session.machine.look(|state| Position::oldest(state).zip(Position::newest(state))))
}

pub fn start(owner: &Owner) {
    if !owner.session.is_held {
        owner.session.spawn(trim(owner.session.clone(), owner.parts.get_or(OwnedFeed::default)));
    }
}

/// Deletes the rows that are beyond the retention. It only waits while the feed is off and has no rows.
async fn trim(session: Arc<Session>, feed: Arc<OwnedFeed>) {
    loop {
        session.machine.hold().until_off().await;
        let now_ms = session.clock.now_ms();
        match next_trim(&session, now_ms) {
            Ok(NextTrim::Never) => feed.settings_changed.notified().await,
            Ok(NextTrim::At(at_ms)) => tokio::select! {
                () = session.clock.sleep_until(at_ms) => {}
                () = feed.settings_changed.notified() => {}
            },
            Ok(NextTrim::Now { before_ms }) => {
                if !session.submitter.upkeep(&Item::Feed(FeedStep::Trim { before_ms, limit: TRIM_STEP })).await {
                    tokio::time::sleep(TRIM_RETRY_AFTER).await;
                }
                session.wait_for_checkpoints(1).await;
            }
            Err(error) => {
                tracing::error!(shard = %session.shard, %error, "the feed cannot be trimmed");
                tokio::time::sleep(TRIM_RETRY_AFTER).await;
            }
        }
    }
}

enum NextTrim {
    Never,
    At(u64),
    Now { before_ms: u64 },
}

fn next_trim(session: &Session, now_ms: u64) -> Result<NextTrim, Error> {
    session.machine.look(|state| {
        let record = state.feed.record();
        let kept_ms = record.retention_ms + (record.retention_ms / 10).clamp(1, TRIM_SLACK_MAX_MS);
        Ok(match state.feed.oldest_rows(&state.overlay, 1)?.first() {
            None if record.is_on() => NextTrim::At(now_ms.saturating_add(kept_ms)),
            None => NextTrim::Never,
            Some(row) if record.is_unreachable(row) || row.at_ms.saturating_add(kept_ms) <= now_ms => {
                NextTrim::Now { before_ms: now_ms.saturating_sub(record.retention_ms) }
            }
            Some(row) => NextTrim::At(row.at_ms.saturating_add(kept_ms)),
        })
    })
}
