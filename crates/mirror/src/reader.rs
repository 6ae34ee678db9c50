//! Reads one part of the feed, page after page.

use crate::{
    error::Setback,
    feed::{Feed, Page, WAIT},
};
use std::{sync::Arc, time::Duration};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// The pause at the end of the feed, in which changes gather. Without it, each log entry would cost a request.
const GATHER: Duration = Duration::from_millis(100);
/// The pause after every node has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A row of `_cursors`.
#[derive(Debug, Clone)]
pub(crate) struct Position {
    pub part: i32,
    pub cursor: String,
    pub in_snapshot: bool,
}

/// A page on its way to the database.
#[derive(Debug)]
pub(crate) struct Delivery {
    /// The position from which the page was read.
    pub from: Position,
    pub page: Page,
    _permit: Option<OwnedSemaphorePermit>,
}

pub(crate) struct Reader {
    pub feed: Feed,
    pub position: Position,
    pub with_events: bool,
    /// End at the end of the feed.
    pub once: bool,
    /// One permit for each page of a backlog that may be in memory.
    pub backlog: Arc<Semaphore>,
    /// After `Setback::Down` the reader tries again. Any other error is its last message.
    pub to: mpsc::Sender<Result<Delivery, Setback>>,
}

impl Reader {
    pub async fn run(mut self) {
        let mut is_behind = true;
        loop {
            // A request that waits for changes takes no permit, because it would hold up the other parts.
            let permit = if is_behind { self.backlog.clone().acquire_owned().await.ok() } else { None };
            let (message, pause) = match self.next_page(is_behind).await {
                Ok(page) => {
                    is_behind = !page.is_last();
                    let (cursor, in_snapshot) = (page.cursor.clone(), page.in_snapshot);
                    let next = Position { part: self.position.part, cursor, in_snapshot };
                    let from = std::mem::replace(&mut self.position, next);
                    let pause = if is_behind { Some(Duration::ZERO) } else { (!self.once).then_some(GATHER) };
                    (Ok(Delivery { from, page, _permit: permit }), pause)
                }
                Err(setback) => {
                    drop(permit);
                    let pause = matches!(setback, Setback::Down(_)).then_some(RETRY_PAUSE);
                    (Err(setback), pause)
                }
            };
            let (Ok(()), Some(pause)) = (self.to.send(message).await, pause) else { return };
            tokio::time::sleep(pause).await;
        }
    }

    async fn next_page(&mut self, is_behind: bool) -> Result<Page, Setback> {
        let part = self.position.part;
        let include = if self.with_events { "events,state" } else { "state" };
        let wait = if is_behind { 0 } else { WAIT.as_secs() };
        let query = format!("include={include}&limit=1000&wait={wait}s");
        let mut page = self.feed.read(part, &self.position.cursor, &query).await?;
        if !(self.with_events && self.position.in_snapshot && !page.in_snapshot) {
            return Ok(page);
        }
        // A snapshot has no events, so the part goes on from its oldest change. That skips nothing if the snapshot's
        // cursor is still valid afterwards.
        let mut oldest = self.feed.read(part, "oldest", &query).await?;
        self.feed.read(part, &page.cursor, "limit=1").await?;
        page.data.append(&mut oldest.data);
        Ok(Page { data: page.data, ..oldest })
    }
}
