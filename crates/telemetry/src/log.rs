//! Log output: filter and format.

mod fields;
pub mod queue;

use fields::BufferedFields;
use serde::{Deserialize, Serialize};
use std::io::IsTerminal;
use tracing_subscriber::{
    EnvFilter, Layer, Registry,
    filter::{FilterExt, dynamic_filter_fn},
    fmt,
    layer::SubscriberExt,
    util::SubscriberInitExt,
};

/// The environment variable that overrides [`Options::filter`].
const FILTER_VARIABLE: &str = "RUST_LOG";

/// The settings of logs and traces.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// Selects the lines that the node logs, in the syntax of `tracing-subscriber`: for example `info` or
    /// `warn,quorate=debug`. The environment variable `RUST_LOG` overrides it. The default hides routine messages of
    /// the libraries `openraft`, `ractor` and `ractor_cluster`. To see the warnings of `openraft`, set
    /// `openraft=debug`. Keep `ractor_cluster` at `info` or above: at `debug`, it prints every message between nodes.
    pub filter: String,
    /// The format of the log: `text` for people, or `json` for log collectors. The log goes to standard error.
    pub format: Format,
    /// The OpenTelemetry collector to which the node sends traces with OTLP over HTTP, such as `http://collector:4318`.
    /// If it is unset, the variables of OpenTelemetry decide, such as `OTEL_EXPORTER_OTLP_ENDPOINT`. See
    /// docs/operate/monitoring.md#traces.
    pub otlp_endpoint: Option<String>,
}

/// The form of a log line.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Format {
    /// For people; coloured when stderr is a terminal.
    #[default]
    Text,
    /// One JSON object per line, for log collectors.
    Json,
}

impl Default for Options {
    fn default() -> Self {
        // openraft warns about every heartbeat that a dead peer misses, a hundred lines a second. The link to that peer
        // already logs once that it is down. ractor would enter a span each time that it polls an actor. ractor_cluster
        // warns of every session that ends, also in a clean stop.
        Self {
            filter: "info,openraft=error,ractor=warn,ractor_cluster=error".into(),
            format: Format::Text,
            otlp_endpoint: None,
        }
    }
}

/// An error while setting up logging.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The log filter cannot be parsed.
    #[error("{origin} is no log filter: `{text}`: {detail}")]
    Filter {
        /// The setting or the environment variable that the filter came from.
        origin: &'static str,
        /// The filter as it was written.
        text: String,
        /// The message of the parser.
        detail: String,
    },
    /// Another subscriber is in place; it stays.
    #[error("logging is already set up in this process")]
    AlreadySet,
}

/// Another receiver of the spans and events of this process.
pub type Exporter = Box<dyn Layer<Registry> + Send + Sync>;

/// Sends this process's log to stderr. Works once per process; a second call returns an error and changes nothing.
pub fn init(options: &Options, exporter: Option<Exporter>) -> Result<(), Error> {
    let filter = filter(options, std::env::var(FILTER_VARIABLE).ok())?;
    // By default, the subscriber reports a failed log write on stderr as well, and panics if that fails too. A full
    // disk must not end the code that logs.
    let lines = fmt::layer().log_internal_errors(false).with_writer(|| queue::Stderr);
    let lines: Exporter = match options.format {
        Format::Text => lines.fmt_fields(BufferedFields).with_ansi(std::io::stderr().is_terminal()).boxed(),
        Format::Json => lines.json().flatten_event(true).boxed(),
    };
    let registry = tracing_subscriber::registry();
    let installed = match exporter {
        None => registry.with(lines).with(filter).try_init(),
        Some(exporter) => {
            // The filter of a single layer remembers its answer to `tracing::enabled!`, and would drop the next line
            // because of it. A dynamic filter is asked again for each line.
            let filter = filter.and(dynamic_filter_fn(|_, _| true).with_max_level_hint(tracing::Level::TRACE));
            registry.with(exporter.and_then(lines.with_filter(filter))).try_init()
        }
    };
    installed.map_err(|_| Error::AlreadySet)
}

/// Checks `telemetry.filter`.
pub fn check_filter(options: &Options) -> Result<(), Error> {
    filter(options, None).map(drop)
}

/// The filter to use. An empty `RUST_LOG` counts as unset.
fn filter(options: &Options, variable: Option<String>) -> Result<EnvFilter, Error> {
    let (origin, text) = match variable.filter(|text| !text.trim().is_empty()) {
        Some(text) => (FILTER_VARIABLE, text),
        None => ("telemetry.filter", options.filter.clone()),
    };
    EnvFilter::try_new(&text).map_err(|e| Error::Filter { origin, text, detail: e.to_string() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_filter(filter: &str) -> Options {
        Options { filter: filter.into(), ..Options::default() }
    }

    #[test]
    fn the_environment_wins_over_the_configuration() {
        let chosen = filter(&with_filter("warn"), Some("quorate=trace".into())).expect("valid");
        assert_eq!(chosen.to_string(), "quorate=trace");
        let chosen = filter(&with_filter("warn"), Some(" ".into())).expect("valid");
        assert_eq!(chosen.to_string(), "warn");
    }

    #[test]
    fn a_bad_filter_names_where_it_came_from() {
        let error = filter(&with_filter("quorate=loud"), None).expect_err("not a level");
        assert!(error.to_string().starts_with("telemetry.filter is no log filter: `quorate=loud`"), "{error}");
        let error = filter(&with_filter("info"), Some("a=b=c".into())).expect_err("not a directive");
        assert!(error.to_string().starts_with("RUST_LOG"), "{error}");
    }

    #[test]
    fn a_second_setup_is_an_error_and_not_a_panic() {
        // Another test of this process may have set up logging already, so only the second result is certain.
        let _ = init(&Options::default(), None);
        assert!(matches!(init(&Options::default(), None), Err(Error::AlreadySet)));
        let json = Options { format: Format::Json, ..Options::default() };
        assert!(matches!(init(&json, None), Err(Error::AlreadySet)));
    }

    #[test]
    fn options_are_read_as_people_write_them() {
        let options: Options = toml::from_str("format = 'json'\nfilter = 'debug'").expect("valid");
        assert_eq!(options, Options { filter: "debug".into(), format: Format::Json, otlp_endpoint: None });
        assert!(toml::from_str::<Options>("colour = true").is_err());
    }
}
