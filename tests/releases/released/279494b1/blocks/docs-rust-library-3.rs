use quorate::{cluster::OwnerService, prelude::*};
use std::{sync::{Arc, atomic::{AtomicU64, Ordering}}, time::Duration};

#[derive(Default)]
struct Visits(AtomicU64);

impl OwnerService for Visits {
    const NAME: &'static str = "visits";
    type Request = u64;
    type Reply = u64;

    async fn answer(self: Arc<Self>, more: u64) -> u64 {
        self.0.fetch_add(more, Ordering::Relaxed) + more
    }
}

async fn count() -> anyhow::Result<u64> {
    let builder = Cluster::in_memory(3).extend(|node| node.owner_service(|_shard| Arc::new(Visits::default())));
    let cluster = builder.start().await?;
    Ok(cluster.ask_owner::<Visits>("hall-7", &1, Duration::from_secs(1)).await?) // from any node
}
