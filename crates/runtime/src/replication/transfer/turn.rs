//! Lets a node receive one shard at a time, so that its disk needs room for only one shard beside its data.
//!
//! The next shard begins when no other one has a transfer in progress, staged rows or replaced rows. That is read from
//! the replicas, so it also holds after a restart. The catalog is small, and never waits.

use super::{Reply, Request, TransferId};
use crate::{
    probe::{self, Point},
    replication::{
        Group,
        types::{decode, encode},
    },
};
use bytes::Bytes;
use quorate_entity::GroupId;
use std::{sync::Arc, time::Duration};
use tokio::{sync::Mutex, time::Instant};

/// A transfer loses its turn and its rows to a waiting shard if its sender is silent for this long.
const SILENCE_MAX: Duration = Duration::from_secs(15);
const NOT_YET: &str = "this node receives another shard first";

/// Answers the requests of all transfers to one node.
pub(crate) struct Turn {
    holder: Mutex<Option<Holder>>,
    pub(super) silence_max: Duration,
}

/// A replica on this node.
pub(crate) trait Shard: Send + Sync {
    fn group(&self) -> &Group;

    /// True until the rows that a snapshot has replaced are deleted.
    fn has_replaced_rows(&self) -> bool;
}

/// The last transfer that has got the turn.
struct Holder {
    group: GroupId,
    transfer: TransferId,
    /// Another shard has had to wait for this transfer.
    is_awaited: bool,
    /// A later transfer of the same shard wants to begin.
    is_replaced: bool,
}

impl Default for Turn {
    fn default() -> Self {
        Self { holder: Mutex::default(), silence_max: SILENCE_MAX }
    }
}

impl Turn {
    /// `shards` lists all replicas of this node.
    pub async fn answer<S: Shard>(
        &self,
        group: &Group,
        body: Bytes,
        shards: impl FnOnce() -> Vec<Arc<S>>,
    ) -> Result<Bytes, String> {
        let request: Request = decode(&body).map_err(|e| e.to_string())?;
        drop(body);
        let reply = match request {
            Request::Piece { transfer, .. } if group.id() != GroupId::CATALOG => {
                // Held until the replica has begun to receive, because it looks idle before.
                let mut holder = self.holder.lock().await;
                if self.take(&mut holder, group.id(), transfer, shards).await {
                    group.incoming.answer(request).await
                } else {
                    probe::reached(Point::WaitsForTurn, group.me());
                    not_yet(&request)
                }
            }
            // The end stores no rows, and may be repeated after the turn has passed on.
            _ => group.incoming.answer(request).await,
        };
        match reply {
            Reply::Ended(_) => *group.offered_snapshot_at.lock() = None,
            Reply::Refused(_) => {}
            _ => *group.offered_snapshot_at.lock() = Some(Instant::now()),
        }
        encode(&reply).map(Bytes::from).map_err(|e| e.to_string())
    }

    /// Returns `true` if the transfer has the turn, or gets it now.
    async fn take<S: Shard>(
        &self,
        holder: &mut Option<Holder>,
        group: GroupId,
        transfer: TransferId,
        shards: impl FnOnce() -> Vec<Arc<S>>,
    ) -> bool {
        if let Some(own) = holder.as_mut().filter(|holder| holder.group == group) {
            // The replica itself refuses an earlier transfer.
            if transfer <= own.transfer {
                return true;
            }
            // A shard whose transfers fail again and again must not keep the others out.
            if own.is_awaited && !own.is_replaced {
                own.is_replaced = true;
                return false;
            }
        }
        if self.is_disk_free(holder.as_ref(), group, shards()).await {
            *holder = Some(Holder { group, transfer, is_awaited: false, is_replaced: false });
            return true;
        }
        if let Some(other) = holder.as_mut().filter(|holder| holder.group != group) {
            other.is_awaited = true;
        }
        false
    }

    /// Returns `true` if no shard has two copies, apart from the staged rows of `group`. Ends broken transfers.
    async fn is_disk_free<S: Shard>(&self, holder: Option<&Holder>, group: GroupId, mut shards: Vec<Arc<S>>) -> bool {
        let holder_of = |shard: &S| holder.filter(|holder| holder.group == shard.group().id());
        shards.retain(|shard| shard.group().id() != GroupId::CATALOG);
        // The holder usually ends the search.
        shards.sort_by_key(|shard| (holder_of(shard).is_none(), shard.group().id()));
        for shard in shards {
            let is_replaced = holder_of(&shard).is_some_and(|holder| holder.is_replaced);
            let silence = if is_replaced { Duration::ZERO } else { self.silence_max };
            if shard.group().id() != group && !shard.group().incoming.give_way(silence).await
                || shard.has_replaced_rows()
            {
                return false;
            }
        }
        true
    }
}

/// A sender in the middle of a transfer must end it, so that it drops its pin.
fn not_yet(request: &Request) -> Reply {
    if request.is_first() { Reply::NotYet } else { Reply::Refused(NOT_YET.into()) }
}
