//! Follows all parts of the feed over one connection to the database, from the stored cursors on.

use crate::{
    database::Database,
    error::Setback,
    feed::Feed,
    progress::Progress,
    reader::{Delivery, Position, Reader},
    run::Options,
};
use std::sync::Arc;
use tokio::{
    sync::{Semaphore, mpsc},
    task::{JoinError, JoinSet},
};

/// Maximum number of pages in one transaction.
const TRANSACTION_PAGES_MAX: usize = 8;
/// Maximum number of pages in memory during a load or a backlog. A page has about 1 MiB at most.
const BACKLOG_PAGES_MAX: usize = 8;

/// Returns `Ok` when a single run has caught up.
pub(crate) async fn follow(
    options: &Options,
    mut database: Database,
    positions: Vec<Position>,
    progress: &mut Progress<'_>,
) -> Result<(), Setback> {
    database.upgrade_if_due(progress).await?;
    let parts = positions.len();
    progress.begin(positions.iter().map(|position| (position.part, position.in_snapshot)));
    let (to, mut inbox) = mpsc::channel(TRANSACTION_PAGES_MAX);
    let backlog = Arc::new(Semaphore::new(BACKLOG_PAGES_MAX));
    // The readers end when the set is dropped.
    let mut readers = JoinSet::new();
    for (number, position) in positions.into_iter().enumerate() {
        let feed = Feed::new(&options.nodes, number)?;
        let (with_events, once) = (database.has_events, options.once.is_some());
        readers.spawn(Reader { feed, position, with_events, once, backlog: backlog.clone(), to: to.clone() }.run());
    }
    drop(to);
    loop {
        let deliveries = tokio::select! {
            deliveries = receive(&mut inbox, progress) => deliveries?,
            error = first_panic(&mut readers) => return Err(Setback::Down(format!("a reader of the feed has ended: {error}"))),
        };
        let was_behind = !progress.has_caught_up();
        database.write(&deliveries, progress).await?;
        progress.written(&deliveries);
        if was_behind && progress.has_caught_up() {
            check_parts(options, parts).await?;
            if database.is_rebuilding {
                (options.note)("switching to the rebuilt copy");
                database.switch(progress).await?;
            }
            progress.report();
            if options.once.is_some() {
                return database.finish(progress).await;
            }
        }
        database.upgrade_if_due(progress).await?;
    }
}

/// Fails if the feed has got other parts since the session began. The cursor `snapshot` gets no 410, so the readers do
/// not notice a resharding that ends before their first pages. They notice every later one.
async fn check_parts(options: &Options, expected: usize) -> Result<(), Setback> {
    let parts = Feed::new(&options.nodes, 0)?.describe().await?.parts.len();
    if parts == expected { Ok(()) } else { Err(Setback::Gone(format!("the feed now has {parts} parts"))) }
}

/// Waits until a reader panics. The others would go on without its part.
async fn first_panic(readers: &mut JoinSet<()>) -> JoinError {
    while let Some(ended) = readers.join_next().await {
        if let Err(error) = ended {
            return error;
        }
    }
    std::future::pending().await
}

/// Waits for a page, and also takes those that are ready behind it.
async fn receive(
    inbox: &mut mpsc::Receiver<Result<Delivery, Setback>>,
    progress: &mut Progress<'_>,
) -> Result<Vec<Delivery>, Setback> {
    let (mut messages, mut deliveries) = (Vec::new(), Vec::new());
    while deliveries.is_empty() {
        if inbox.recv_many(&mut messages, TRANSACTION_PAGES_MAX).await == 0 {
            return Err(Setback::Down("the readers of the feed have ended".into()));
        }
        for message in messages.drain(..) {
            match message {
                Ok(delivery) => deliveries.push(delivery),
                Err(Setback::Down(reason)) => progress.waiting(&reason).map_err(Setback::Fatal)?,
                Err(setback) => return Err(setback),
            }
        }
    }
    Ok(deliveries)
}
