//! Discards the dead letters of gateway jobs once their payment waits for no answer.
//!
//! Each job that ends without an answer leaves a dead letter, and the payment then asks again with a new job. So a payment
//! that has recovered has letters whose retry would do nothing. The letters of its tells are never discarded here.

use super::{Payment, State};
use quorate_entity::{Entity, EntityKey};
use quorate_runtime::cluster::{Cluster, DeadEffect, NodeHandle, OwnedShard, Unavailable};

/// The letters stay so long after the payment's last change, so that they do not vanish while an operator repairs it.
const KEEP_MS: u64 = 60_000;
/// The shortest pause between two passes.
const PAUSE_MIN_MS: u64 = 30_000;
/// The pause grows by this for each letter that a pass has read, which limits the work of a shard with many letters.
const PAUSE_PER_LETTER_MS: u64 = 50;
/// Dead letters read at a time.
const PAGE: usize = 100;

/// Runs as long as this node owns the shard.
pub(crate) async fn discard_outdated(shard: OwnedShard, node: NodeHandle) {
    let mut read = 0;
    loop {
        shard.sleep_until(shard.now_ms() + PAUSE_MIN_MS + read * PAUSE_PER_LETTER_MS).await;
        shard.until_not_held().await;
        let Some(cluster) = node.cluster() else { continue };
        match Box::pin(pass(&shard, &cluster)).await {
            Ok(letters) => read = letters,
            Err(error) => tracing::debug!(shard = %shard.id(), %error, "the dead letters of payments stay for now"),
        }
    }
}

/// Returns the number of letters that it has read.
async fn pass(shard: &OwnedShard, cluster: &Cluster) -> Result<u64, Unavailable> {
    let mut after = None;
    let mut read = 0;
    loop {
        let letters = shard.dead_letters(after, PAGE)?;
        let Some((last, ..)) = letters.last() else { return Ok(read) };
        after = Some(*last);
        read += letters.len() as u64;
        let mut outdated = Vec::new();
        for (id, entity, _) in letters {
            if is_settled_payment(shard, &entity)
                && let Some((letter, _)) = cluster.dead_letter(id).await?
                && matches!(letter.what, DeadEffect::Task { .. })
            {
                outdated.push(id);
            }
        }
        if !outdated.is_empty() {
            shard.discard_dead_letters(&outdated).await?;
        }
        tokio::task::yield_now().await;
    }
}

/// A payment that cannot be read keeps its letters.
fn is_settled_payment(shard: &OwnedShard, entity: &EntityKey) -> bool {
    let before_ms = shard.now_ms().saturating_sub(KEEP_MS);
    let is_settled = |payment: &State| !payment.is_waiting() && payment.updated_at_ms <= before_ms;
    &*entity.entity_type == Payment::TYPE && matches!(shard.look::<Payment, _>(&entity.id, is_settled), Ok(Some(true)))
}
