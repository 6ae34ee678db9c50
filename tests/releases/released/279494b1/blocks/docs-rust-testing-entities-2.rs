use quorate::Cluster;
use std::time::Duration;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = Cluster::in_memory(3).start().await?;
    let started_ms = cluster.now_ms();
    cluster.advance(Duration::from_secs(900)).await;
    assert!(cluster.now_ms() >= started_ms + 900_000);
    cluster.shutdown().await;
    Ok(())
}
