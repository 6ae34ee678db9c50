//! The program of the booking app: see `booking --help`.

use quorate::prelude::*;

fn main() -> std::process::ExitCode {
    Program::new("booking", env!("CARGO_PKG_VERSION"))
        .node(|builder| builder.app(booking::app()))
        .routes(booking::routes)
        .run()
}
