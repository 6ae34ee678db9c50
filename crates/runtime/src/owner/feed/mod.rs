//! The part of a shard's owner in the feed of changes: it reads pages, takes settings, and deletes old rows.
//!
//! A page is read after a quorum has confirmed the owner. So it shows all that any earlier page has shown, whichever
//! node has read that one.

pub mod changes;
pub mod messages;
mod position;
mod reader;
mod show;

pub use position::Position;

use super::{host::ShardHost, inspection::Answer, session::Session};
use crate::{
    replica::{
        applied::feed::{FeedStep, Settings},
        entry::Item,
    },
    request::Unavailable,
};
use messages::{FeedAnswer, FeedAsk};
use quorate_storage::Error;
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
pub struct OwnedFeed {
    settings_changed: Notify,
    /// The entities that were created before the log entry with this index have rows.
    settled_below: AtomicU64,
}

impl ShardHost {
    pub(super) async fn ask_feed(&self, ask: FeedAsk) -> Answer {
        if self.machine().is_restoring() {
            return Answer::Unavailable(self.restoring());
        }
        let session = match ask {
            // The caller reads afterwards, so a wait needs no quorum.
            FeedAsk::Wait { .. } => self.session_with_quorum(),
            FeedAsk::Read(_) | FeedAsk::Set(_) | FeedAsk::Succession(_) => self.leading().await.ok(),
        };
        let Some(session) = session else { return Answer::NotOwner { hint: self.not_owner() } };
        let answered = tokio::select! {
            () = session.stop.cancelled() => Answer::NotOwner { hint: self.not_owner() },
            answer = answer(&session, ask) => answer,
        };
        match answered {
            // A restore may have begun during the read.
            Answer::Feed(FeedAnswer::Page(_)) if self.machine().is_restoring() => Answer::Unavailable(self.restoring()),
            answered => answered,
        }
    }
}

async fn answer(session: &Session, ask: FeedAsk) -> Answer {
    match ask {
        FeedAsk::Read(read) => Answer::Feed(FeedAnswer::Page(reader::read(session, read).await)),
        FeedAsk::Wait { index, timeout_ms } => {
            let waited = tokio::time::timeout(Duration::from_millis(timeout_ms), until_grown(session, index)).await;
            Answer::Feed(FeedAnswer::Waited { has_grown: waited.is_ok() })
        }
        FeedAsk::Succession(position) => {
            Answer::Feed(FeedAnswer::Succession(session.machine.look(|state| position.succession(state))))
        }
        FeedAsk::Set(settings) => set(session, settings).await,
    }
}

async fn until_grown(session: &Session, index: u64) {
    let mut progress = session.machine.progress();
    while session.machine.look(|state| state.feed.end()) <= index && progress.changed().await.is_ok() {}
}

async fn set(session: &Session, settings: Settings) -> Answer {
    if session.machine.look(|state| state.feed.record().revision) < settings.revision {
        if session.machine.hold().is_set() {
            return Answer::Unavailable(Unavailable::Held);
        }
        if !session.submitter.upkeep(&Item::Feed(FeedStep::Set { settings, epoch: rand::random() })).await {
            return Answer::Unknown;
        }
    }
    // Also if nothing has changed: an earlier request may have been dropped after its proposal.
    session.feed.settings_changed.notify_one();
    let bounds = session.machine.look(|state| Position::oldest(state).zip(Position::newest(state)));
    Answer::Feed(FeedAnswer::Bounds(bounds))
}

/// Deletes the rows that are beyond the retention. It only waits while the feed is off and has no rows.
pub(super) async fn trim(session: Arc<Session>) {
    let dirty_bytes_max = usize::try_from(session.options.checkpoint_bytes.as_u64()).unwrap_or(usize::MAX);
    loop {
        session.machine.hold().until_off().await;
        let now_ms = session.clock.now_ms();
        match next_trim(&session, now_ms) {
            Ok(NextTrim::Never) => session.feed.settings_changed.notified().await,
            Ok(NextTrim::At(at_ms)) => tokio::select! {
                () = session.clock.sleep_until(at_ms) => {}
                () = session.feed.settings_changed.notified() => {}
            },
            Ok(NextTrim::Now { before_ms }) => {
                if !session.submitter.upkeep(&Item::Feed(FeedStep::Trim { before_ms, limit: TRIM_STEP })).await {
                    tokio::time::sleep(TRIM_RETRY_AFTER).await;
                }
                session.machine.room(dirty_bytes_max).await;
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
