//! A live auction. README.md in this folder says how to run it.
//!
//! ```text
//! outside feed ─ TCP ─▶ Floor (singleton) ─┐
//!                                          ├─▶ Lot (entity) ─ events ─▶ WebSocket ─▶ browsers
//! browser ─ POST /bids ────────────────────┘
//! ```

mod floor;
mod lot;
mod routes;

use floor::Floor;
use quorate::prelude::*;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().with_env_filter("warn,auction=info").init();
    let feed = std::env::var("FEED").unwrap_or_else(|_| "127.0.0.1:7300".into());
    let cluster = Cluster::builder(Config::from_file_and_env("examples/auction/node.toml")?)
        .entity::<lot::Lot>()
        .actor(Hosting::always([lot::ID]), move |at| (Floor(at), feed.clone()))
        .start()
        .await?;
    cluster.serve(routes::all(cluster.clone())).await?;
    Ok(())
}
