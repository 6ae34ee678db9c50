//! Sends the requests of an app or an operator through this node's admission, and decodes the replies.

pub mod entity;
mod history;
mod steps;
mod tokens;
mod types;

pub use history::History;
pub use steps::Step;
pub use tokens::Tokens;
pub use types::{Answer, AskError, AskOptions, EntityStatus, Page, Recorded, Snapshot};

use crate::{
    admission::Door,
    catalog::{Command, Report, View},
    request::{Consistency, Unavailable},
    routing::{InCluster, Router, Routes},
};
use entity::Call;
use futures::future::BoxFuture;
use quorate_entity::{Entity, GroupId, ShardId};
use std::{marker::PhantomData, time::Duration};
use tokio::time::Instant;

/// Number of owners asked at once. Each answers with one page at most, so this bounds the memory for a list.
pub const OWNERS_ASKED: usize = 8;
/// Maximum wait for the catalog by a backup or a status. Neither may depend on its quorum.
pub const CATALOG_WAIT: Duration = Duration::from_secs(2);
const CATALOG_RETRY_PAUSE: Duration = Duration::from_millis(50);

/// One caller's access to the cluster, through a node that has joined it. It does not keep the node running.
#[derive(Clone)]
pub struct Caller {
    pub member: InCluster,
    pub door: Door,
    /// See [`Step::begin`].
    pub is_client: bool,
}

impl Caller {
    pub fn router(&self) -> &Router {
        &self.member.router
    }

    pub fn ask<'a, E: Entity>(
        &'a self,
        id: &'a str,
        command: E::Command,
        options: AskOptions,
    ) -> impl Future<Output = Result<Answer<E::Reply>, AskError<E::Rejection>>> {
        Box::pin(async move {
            let call = self.call::<E>(id);
            let timeout = options.timeout.unwrap_or(call.timeout);
            let request = entity::request::<E>(id, entity::encode::<E>(command)?, options)?;
            call.command(request, None, Instant::now(), timeout, &mut false).await
        })
    }

    pub async fn state<E: Entity>(&self, id: &str) -> Result<Snapshot<E::State>, Unavailable> {
        Box::pin(self.call::<E>(id).state(Consistency::Linearizable)).await
    }

    fn call<'a, E>(&'a self, id: &'a str) -> Call<'a, E> {
        let timeout = self.member.command_timeout();
        Call { door: &self.door, is_client: self.is_client, router: self.router(), id, timeout, entity: PhantomData }
    }
}

/// The number of shards. Fails until this node knows it.
pub fn known_shards(router: &Router) -> Result<u16, Unavailable> {
    match router.shards() {
        0 => Err(Unavailable::NoQuorum { shard: ShardId(0) }),
        shards => Ok(shards),
    }
}

/// Reads the catalog at its owner. Waits until it exists, which takes a moment after the cluster was founded. A refusal
/// before that would be stored under its idempotency key.
pub fn founded(member: &InCluster) -> BoxFuture<'_, Result<View, Unavailable>> {
    Box::pin(async move {
        let deadline = Instant::now() + member.command_timeout();
        loop {
            if let Some(view) = member.read_catalog(Consistency::Linearizable).await {
                return Ok(view);
            }
            if Instant::now() >= deadline {
                return Err(catalog_is_silent());
            }
            tokio::time::sleep(CATALOG_RETRY_PAUSE).await;
        }
    })
}

/// Makes the routes as new as the catalog. Returns `false` if its owner does not answer.
pub async fn refresh_routes(member: &InCluster) -> bool {
    let Some(view) = member.read_catalog(Consistency::Linearizable).await else { return false };
    member.router.set_routes(Routes::from(&view));
    true
}

/// A report may be lost. The schedule of backups and the check of the certificates repeat theirs.
pub fn report(member: &InCluster, report: Report) -> BoxFuture<'_, ()> {
    Box::pin(async move {
        if member.view.get().later.upkeep.is_changed_by(&report) {
            _ = tokio::time::timeout(CATALOG_WAIT, member.ask_catalog(&Command::Report(report))).await;
        }
    })
}

pub fn catalog_is_silent() -> Unavailable {
    Unavailable::NoQuorum { shard: GroupId::CATALOG.shard() }
}
