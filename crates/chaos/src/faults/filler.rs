//! Writes that change no entity, and that the nodes of every app accept. Some faults need writes, but the user's load
//! may be slow, may reach few shards, or may have ended.
//!
//! Each write resumes an entity that nobody has stopped. That adds an entry to the log of its shard.

use super::Stage;
use crate::{
    cluster::{Node, list},
    local::{ASK_TIMEOUT, POLL},
};
use quorate_client::node::{Client, Error, Response};
use serde_json::json;
use std::convert::Infallible;

/// Minimum number of entities that are written to.
const ENTITIES_MIN: usize = 16;

/// Writes to the entity with this number.
pub async fn write(client: &Client, number: usize) -> Result<Response, Error> {
    let path = format!("/admin/v1/entities/_cursor/chaos-filler-{number}/resume");
    // The stored key is a changed row. Without one, a shard makes no checkpoint, and keeps its whole log.
    let key = format!("{:016x}", rand::random::<u64>());
    client.post(&path, &json!({}), &[("idempotency-key", &key)]).await
}

/// Runs `wait`. With the user's load, it meanwhile writes to most shards, through the node after `disturbed`.
pub async fn during<T>(stage: &Stage<'_>, disturbed: &Node, wait: impl Future<Output = T>) -> T {
    if !stage.has_own_load {
        return wait.await;
    }
    tokio::select! {
        result = wait => result,
        never = keep_writing(stage.cluster.node(disturbed.number + 1)) => match never {},
    }
}

async fn keep_writing(node: &Node) -> Infallible {
    let shards = list(&node.ask("/admin/v1/shards").await.unwrap_or_default()).len();
    let writer = |number| async move {
        let client = node.client().with_timeout(ASK_TIMEOUT);
        loop {
            // The fault may keep a write from succeeding. The next one follows anyway.
            let _ = write(&client, number).await;
            tokio::time::sleep(POLL * 5).await;
        }
    };
    let writers: Vec<_> = (0..shards.max(ENTITIES_MIN)).map(writer).map(Box::pin).collect();
    futures::future::select_all(writers).await.0
}
