//! Runs one node of the booking app: `booking node.toml`.

use quorate::prelude::*;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().init();
    let file = std::env::args().nth(1).unwrap_or_else(|| "node.toml".into());
    let cluster = Cluster::builder(Config::from_file_and_env(file)?).app(booking::app()).start().await?;
    cluster.serve(booking::routes(cluster.clone())).await?;
    Ok(())
}
