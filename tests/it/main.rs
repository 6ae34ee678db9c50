//! Tests of the whole in one process. Tests with real processes are in tests/cluster.

mod audit;
mod backup;
mod causes;
mod codecs;
mod entities;
mod examples;
mod http;
mod ignored;
mod journal;
mod local_tells;
mod options;
mod partitions;
mod patches;
mod scheduler;
mod tasks;
mod traces;

/// With `RUST_LOG=quorate=debug cargo test …` the nodes of a test tell what they do.
fn logs() {
    let quiet = quorate_telemetry::Options { filter: "off".into(), ..quorate_telemetry::Options::default() };
    // Whoever comes second finds them set up.
    let _ = quorate_telemetry::init(&quiet, None);
}
