//! Telemetry of a node: logs on stderr, metrics as Prometheus text, traces.
//!
//! ```text
//! tracing events ─▶ init() subscriber ─▶ stderr (text or JSON)
//! counter!/gauge!/histogram! ─▶ metrics() recorder ─▶ render() ─▶ GET /metrics
//! ```
//!
//! Logs and metrics are process-wide, because `tracing` and `metrics` are. All metric names are listed in [`names`].
//! The feature `log` adds the subscriber, `prometheus` the recorder, and `otlp` the ids of exported spans. This crate never
//! listens on a port and makes no decisions.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::disallowed_methods))]

#[cfg(feature = "prometheus")]
mod exporter;
pub mod limited;
#[cfg(feature = "log")]
mod log;
pub mod names;
#[cfg(feature = "otlp")]
mod otlp;
#[cfg(feature = "prometheus")]
mod process;
mod program;
pub mod trace;

/// The crate whose recorder a node installs.
pub use ::metrics as facade;
#[cfg(feature = "prometheus")]
pub use exporter::{Metrics, metrics};
pub use limited::Limited;
#[cfg(feature = "log")]
pub use log::{Error, Exporter, Format, Options, init};
pub use trace::{TraceId, Traceparent};

/// For Quorate's own crates. It is no API, and may change in any release.
#[doc(hidden)]
pub mod __private {
    #[cfg(feature = "log")]
    pub use crate::log::{check_filter, queue::Stderr};

    /// The name of the running program.
    pub mod program {
        pub use crate::program::{name, named, set_name};
    }
}

/// The message of a caught panic, for a log line or an error.
pub fn panic_message(panic: &(dyn std::any::Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message")
}
