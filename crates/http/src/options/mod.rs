//! [`Options`]: the section `[http]` of the configuration.

mod role;
pub mod tls;
pub mod tokens;

pub use role::Role;

use bytesize::ByteSize;
use quorate_runtime::config::Invalid;
use std::time::Duration;
use tokens::TokenOptions;

/// Limits of a node's HTTP interface.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// Maximum size of a request body.
    pub body_bytes_max: ByteSize,
    /// Memory for the bodies of all requests in progress, at least twice `body_bytes_max`. A body that
    /// does not fit is refused with 503 `body-memory-full`.
    pub body_memory_max: ByteSize,
    /// Maximum time between the head of a request and the end of its body.
    #[serde(with = "humantime_serde")]
    pub body_read_timeout: Duration,
    /// Maximum size of a file to import. Imports share twice this much memory for their bodies.
    pub import_bytes_max: ByteSize,
    /// Maximum time between the head of an import and the end of its body.
    #[serde(with = "humantime_serde")]
    pub import_read_timeout: Duration,
    /// Maximum time between the start of the connection (or the previous response) and the end of a
    /// request's head. An idle connection is closed after this time.
    #[serde(with = "humantime_serde")]
    pub header_read_timeout: Duration,
    /// Maximum time for which a client can accept nothing of a response that is ready. After it, the
    /// connection is closed.
    #[serde(with = "humantime_serde")]
    pub send_timeout: Duration,
    /// Maximum number of connections. One more replaces the connection that has been idle for longest. If
    /// all have a request in progress, the new one is refused with 503 `too-many-connections`.
    pub connections_max: usize,
    /// Maximum time for `Prefer: wait`. A longer wait is reduced to this.
    #[serde(with = "humantime_serde")]
    pub prefer_wait_max: Duration,
    /// Maximum time for a write. After it, the client is told that there is no quorum, or that the
    /// outcome is unknown. The time for `Prefer: wait` starts only when the write is acknowledged.
    #[serde(with = "humantime_serde")]
    pub write_timeout: Duration,
    /// Time after SIGTERM in which the node still serves requests while `/readyz` fails. Load balancers
    /// can then send new requests elsewhere before the port closes.
    #[serde(with = "humantime_serde")]
    pub drain_delay: Duration,
    /// Maximum time for requests in progress after the port is closed.
    #[serde(with = "humantime_serde")]
    pub drain_timeout: Duration,
    /// Maximum number of open event streams. One more is refused with 429 `overloaded`.
    pub event_streams_max: usize,
    /// Maximum silence of an event stream. After it, the stream sends a comment, so that no proxy
    /// considers the connection dead.
    #[serde(with = "humantime_serde")]
    pub event_silence_max: Duration,
    /// Access tokens. Each has a name, a role (`metrics`, `read`, `write`, `admin`) and one of `token`, `token_file`
    /// and `sha256`. Without tokens, everybody can use the shop, and administration accepts only requests
    /// from the node's own machine.
    #[serde(deserialize_with = "tokens::read_list")]
    pub tokens: Vec<TokenOptions>,
    /// Other web sites whose pages can use the API from a browser, each as `https://shop.example`.
    pub trusted_origins: Vec<String>,
    /// The certificate of the HTTP port. With it, the port accepts only HTTPS.
    pub tls: tls::Options,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            body_bytes_max: ByteSize::mib(1),
            body_memory_max: ByteSize::mib(64),
            body_read_timeout: Duration::from_secs(30),
            import_bytes_max: ByteSize::mib(64),
            import_read_timeout: Duration::from_secs(300),
            header_read_timeout: Duration::from_secs(30),
            send_timeout: Duration::from_secs(30),
            connections_max: 10_000,
            prefer_wait_max: Duration::from_secs(30),
            write_timeout: Duration::from_millis(2500),
            drain_delay: Duration::from_secs(5),
            drain_timeout: Duration::from_secs(30),
            event_streams_max: 1000,
            event_silence_max: Duration::from_secs(15),
            tokens: Vec::new(),
            trusted_origins: Vec::new(),
            tls: tls::Options::default(),
        }
    }
}

impl Options {
    /// All invalid settings that can be found without opening a file.
    #[must_use]
    pub fn problems(&self) -> Vec<Invalid> {
        let mut found: Vec<Invalid> = tokens::problems(&self.tokens);
        found.extend(self.tls.problem());
        found.extend(wrong_origins(&self.trusted_origins).map(|origin| {
            Invalid::new(
                &["http.trusted_origins"],
                format!("{origin:?} is not an origin as browsers send it"),
                "write each as https://HOST or https://HOST:PORT, in lower case",
            )
        }));
        if self.body_memory_max.as_u64() < self.body_bytes_max.as_u64().saturating_mul(2) {
            found.push(Invalid::new(
                &["http.body_bytes_max", "http.body_memory_max"],
                "a body of the maximum size would never fit",
                "make `body_memory_max` at least twice `body_bytes_max`",
            ));
        }
        found
    }
}

/// The origins in a list that no browser would send in this form.
pub(crate) fn wrong_origins(origins: &[String]) -> impl Iterator<Item = &String> {
    origins.iter().filter(|origin| {
        let host = origin.strip_prefix("https://").or(origin.strip_prefix("http://")).unwrap_or_default();
        host.is_empty() || host.chars().any(|c| c.is_ascii_uppercase() || c.is_whitespace() || "/?#@*".contains(c))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_written_by_people() {
        let written = "body_bytes_max = \"2MiB\"\nheader_read_timeout = \"500ms\"\n";
        let options: Options = toml::from_str(written).expect("valid options");
        assert_eq!(options.body_bytes_max, ByteSize::mib(2));
        assert_eq!(options.header_read_timeout, Duration::from_millis(500));
        assert_eq!(options.connections_max, Options::default().connections_max);
        assert!(toml::from_str::<Options>("conections_max = 1").is_err());
    }
}
