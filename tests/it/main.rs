//! In-process integration tests. Tests with real processes are in tests/cluster.

#![allow(clippy::disallowed_methods, reason = "a test joins its tasks, or ends them with its runtime")]

mod actors;
mod asks;
mod audit;
mod backup;
mod causes;
mod codecs;
mod embedding;
mod entities;
mod examples;
mod format_1;
mod http;
mod journal;
mod local_tells;
mod options;
mod overload;
mod partitions;
mod patches;
mod rows;
mod scheduler;
mod short_form;
#[path = "../support/rust/mod.rs"]
mod support;
mod tasks;
mod tell_order;
mod traces;
mod upgrades;

/// Enables node logs, for example with `RUST_LOG=quorate=debug cargo test …`.
fn logs() {
    let quiet = quorate_telemetry::Options { filter: "off".into(), ..quorate_telemetry::Options::default() };
    // An error means that another test has already initialized logging.
    let _ = quorate_telemetry::init(&quiet, None);
}

/// Registers the shop, with this section `[gateway]`.
fn with_shop(builder: quorate::Builder, gateway: &quorate::shop::gateway::Options) -> quorate::Builder {
    let gateway = gateway.clone();
    builder.configure(move |config| config.gateway = gateway.clone()).app(quorate::shop::Shop::new())
}
