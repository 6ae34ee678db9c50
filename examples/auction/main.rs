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

fn main() -> std::process::ExitCode {
    let feed = std::env::var("FEED").unwrap_or_else(|_| "127.0.0.1:7300".into());
    let floor = move |at| (Floor(at), feed.clone());
    Program::new("auction", env!("CARGO_PKG_VERSION"))
        .node(|builder| builder.entity::<lot::Lot>().actor(Hosting::always([lot::ID]), floor))
        .routes(routes::all)
        .run()
}
