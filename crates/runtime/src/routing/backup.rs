//! Sends the requests of a backup to shards.

use super::Router;
use crate::{
    owner::{Answer, Ask, CutAnswer, CutAsk, ShardRequest},
    replica::transfer::backup::BackupId,
};
use futures::future::BoxFuture;
use quorate_entity::{GroupId, NodeId};
use tokio::time::Instant;

impl Router {
    /// Sends a backup request to one node. `None` if it does not answer before `deadline`.
    pub fn ask_cut(
        &self,
        node: NodeId,
        (group, backup): (GroupId, BackupId),
        ask: CutAsk,
        deadline: Instant,
    ) -> BoxFuture<'_, Option<CutAnswer>> {
        Box::pin(async move {
            let request = ShardRequest { group, ask: Ask::Cut { backup, ask } };
            match self.ask_node(node, request, deadline).await? {
                Answer::Cut(answer) => Some(answer),
                _ => None,
            }
        })
    }
}
