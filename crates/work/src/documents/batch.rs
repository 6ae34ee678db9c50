//! Stores many documents at the owner of their shard.
//!
//! The documents cross the network in one message, and reach the shard together, so they share log entries.
//!
//! Each is still an ordinary write, so indexes and the feed need nothing special. The owner drops their entities from
//! memory once they are stored, so that they do not displace those in use.

use super::{Command, Document, Reply};
use futures::{StreamExt as _, stream};
use quorate_runtime::{
    __private::after_partial_effect,
    cluster::{AskError, AskOptions, Cluster, Idempotency, NodeHandle, OwnedShard, OwnerService, Unavailable},
};
use serde::{Deserialize, Serialize};
use std::{ops::AddAssign, sync::Arc, time::Duration};
use tokio::time::Instant;

/// Maximum time for the documents of one message.
pub const BATCH_TIME_MAX: Duration = Duration::from_secs(7);
/// Maximum number of documents of one message that are in progress. Other clients need room in the shard, too.
const IN_PROGRESS_MAX: usize = 512;
/// Pause before a document is offered again to a shard that is at a limit.
const OVERLOAD_PAUSE: Duration = Duration::from_millis(50);

/// Takes batches at the owner of one shard.
pub struct BatchWriter(pub OwnedShard, pub NodeHandle);

/// Documents of one shard.
#[derive(Debug, Serialize, Deserialize)]
pub struct Batch {
    /// The ids of the entities, each once, with their commands.
    pub puts: Vec<(String, Command)>,
    /// Each document keeps the key.
    pub idempotency: Option<Idempotency>,
}

/// Numbers of stored documents.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Tally {
    /// Those that have replaced no document.
    pub created: usize,
    /// Those that an earlier request with the same key has stored.
    pub replayed: usize,
}

/// The reason why a document was not stored. Others of its batch may be.
#[derive(Debug, Serialize, Deserialize)]
pub enum Failed {
    KeyReused,
    Unavailable(Unavailable),
}

/// True if a document may be stored after this result.
pub fn may_have_stored(result: &Result<Tally, Failed>) -> bool {
    match result {
        Ok(_) => true,
        Err(Failed::Unavailable(why)) => why.is_outcome_unknown(),
        Err(Failed::KeyReused) => false,
    }
}

impl Tally {
    fn of(reply: &Reply, is_replayed: bool) -> Self {
        Self { created: usize::from(*reply == Reply::Created), replayed: usize::from(is_replayed) }
    }
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Self) {
        self.created += other.created;
        self.replayed += other.replayed;
    }
}

impl OwnerService for BatchWriter {
    const NAME: &'static str = "quorate:document-batches";
    type Request = Batch;
    type Reply = Result<Tally, Failed>;

    async fn answer(self: Arc<Self>, Batch { puts, idempotency }: Batch) -> Self::Reply {
        let cluster = self.1.cluster().ok_or(Failed::Unavailable(Unavailable::ShuttingDown))?;
        let deadline = Instant::now() + BATCH_TIME_MAX;
        let (mut tally, mut failed, mut left) = (Tally::default(), None, Vec::new());
        for part in puts.chunks(IN_PROGRESS_MAX) {
            let replies = self.0.offer_all::<Document>(part, idempotency.as_ref(), deadline).await;
            for (offered, reply) in part.iter().zip(replies) {
                match reply {
                    Some((reply, is_replayed)) => tally += Tally::of(&reply, is_replayed),
                    None => left.push(offered.clone()),
                }
            }
        }
        let mut has_effect = left.len() < puts.len();
        // These wait for room, go to another shard, or get their error.
        let stored = stream::iter(left).map(|(id, command)| put(&cluster, id, command, idempotency.clone(), deadline));
        let mut stored = stored.buffer_unordered(IN_PROGRESS_MAX);
        // It waits for all, also after a failure, so that no write of this batch can follow the client's next one.
        while let Some(result) = stored.next().await {
            has_effect |= may_have_stored(&result);
            match result {
                Ok(one) => tally += one,
                Err(reason) => failed = failed.or(Some(reason)),
            }
        }
        match failed {
            None => Ok(tally),
            Some(Failed::Unavailable(why)) if has_effect => {
                Err(Failed::Unavailable(after_partial_effect(why, self.0.id())))
            }
            Some(failed) => Err(failed),
        }
    }
}

async fn put(
    cluster: &Cluster,
    id: String,
    command: Command,
    idempotency: Option<Idempotency>,
    deadline: Instant,
) -> Result<Tally, Failed> {
    let document = cluster.entity::<Document>(id);
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let options = AskOptions { idempotency: idempotency.clone(), if_version: None, timeout: Some(left) };
        match document.ask_with(command.clone(), options).await {
            Ok(answer) => return Ok(Tally::of(&answer.reply, answer.replayed)),
            // An owner whose setting differs hands its shard over.
            Err(AskError::Unavailable(Unavailable::Overloaded { .. } | Unavailable::SettingDiffers { .. }))
                if left > BATCH_TIME_MAX / 2 =>
            {
                tokio::time::sleep(OVERLOAD_PAUSE).await;
            }
            Err(AskError::Unavailable(unavailable)) => return Err(Failed::Unavailable(unavailable)),
            Err(AskError::IdempotencyKeyReused) => return Err(Failed::KeyReused),
            Err(_) => return Err(Failed::Unavailable(Unavailable::unexpected_reply())),
        }
    }
}
