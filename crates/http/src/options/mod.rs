//! [`Options`]: the section `[http]` of the configuration.

mod role;
pub mod tls;
pub mod tokens;

pub use role::Role;

use axum::http::uri::Authority;
use bytesize::ByteSize;
use quorate_runtime::config::Invalid;
use std::time::Duration;
use tokens::TokenOptions;

/// Limits of a node's HTTP interface.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// The maximum size of a request body, after decompression.
    pub body_bytes_max: ByteSize,
    /// The memory for the bodies of all requests in progress. It must be at least twice `body_bytes_max`. A request
    /// whose body does not fit gets 503 `body-memory-full`. See docs/operate/deployment.md#files-and-memory.
    pub body_memory_max: ByteSize,
    /// The time that a client has to send the body of a request, counted from the end of the headers.
    #[serde(with = "humantime_serde")]
    pub body_read_timeout: Duration,
    /// The maximum size of a file to import. All imports in progress share twice this much memory, in addition to
    /// `body_memory_max`. See docs/shop/tables.md.
    pub import_bytes_max: ByteSize,
    /// The time that a client has to send a file to import, counted from the end of the headers.
    #[serde(with = "humantime_serde")]
    pub import_read_timeout: Duration,
    /// The node closes a connection that has had no request for this long, or for `header_read_timeout` if that is
    /// longer. Keep this time above the idle timeout of your load balancer. See docs/reference/limits.md#http.
    #[serde(with = "humantime_serde")]
    pub idle_timeout: Duration,
    /// The time that an HTTP/1 client has to send the headers of a request, counted from their first byte. The same
    /// limit applies to the TLS handshake.
    #[serde(with = "humantime_serde")]
    pub header_read_timeout: Duration,
    /// The node closes a connection if the client reads nothing of a waiting response for this long.
    #[serde(with = "humantime_serde")]
    pub send_timeout: Duration,
    /// The maximum number of client connections. At the limit, a new connection replaces the one that has been idle for
    /// longest. If none is idle, the new one gets 503 `too-many-connections`. The node lowers the default if the
    /// process may not open enough files. See docs/operate/deployment.md#files-and-memory.
    pub connections_max: usize,
    /// The longest wait that a client can request with the header `Prefer: wait`. A longer wait is shortened to this
    /// time.
    #[serde(with = "humantime_serde")]
    pub prefer_wait_max: Duration,
    /// The time for which the node tries a write before it responds with `no-quorum` or `outcome-unknown`. The time of
    /// `Prefer: wait` starts only when the write is acknowledged. A switch to more shards extends the timeout.
    #[serde(with = "humantime_serde")]
    pub write_timeout: Duration,
    /// The time after SIGTERM for which the node still serves requests while `/readyz` fails. A load balancer can then
    /// send new requests elsewhere before the port closes. Use `0s` if you have no load balancer. See
    /// docs/operate/operations.md#stopping-restarting-upgrading.
    #[serde(with = "humantime_serde")]
    pub drain_delay: Duration,
    /// The time that requests in progress get to finish after a stopping node has closed its port.
    #[serde(with = "humantime_serde")]
    pub drain_timeout: Duration,
    /// The maximum number of open event streams. A further one gets 429 `overloaded`. Each stream also counts as a
    /// connection.
    pub event_streams_max: usize,
    /// An event stream that has sent nothing for this long sends a comment, so that no proxy closes it. Keep this time
    /// below the idle timeout of your proxies.
    #[serde(with = "humantime_serde")]
    pub event_silence_max: Duration,
    /// The access tokens that this node accepts. Each has a `name`, a `role` (`metrics`, `read`, `write` or `admin`),
    /// and one of `token`, `token_file` and `sha256`. Without tokens, the node serves only its own machine. See
    /// docs/operate/security.md#access-tokens.
    #[serde(deserialize_with = "tokens::read_list")]
    pub tokens: Vec<TokenOptions>,
    /// Lets a node without `tokens` serve the network, under any host name. Everybody who reaches the port can then read
    /// and change all data. See docs/operate/security.md#without-tokens.
    pub open: bool,
    /// Further host names to which a node without `tokens` answers, such as that of a proxy on its machine.
    pub hosts: Vec<String>,
    /// The other web sites whose pages may use the API from a browser (CORS). Write each as `https://shop.example`. A
    /// write from a page of any other site gets 403 `cross-site`.
    pub trusted_origins: Vec<String>,
    /// The certificate of the HTTP port. If both files are set, the port accepts only HTTPS. See
    /// docs/operate/security.md#https.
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
            idle_timeout: Duration::from_secs(120),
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
            open: false,
            hosts: Vec::new(),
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
        found.extend(self.hosts.iter().filter(|host| !is_host(host)).map(|host| {
            Invalid::new(
                &["http.hosts"],
                format!("{host:?} is not a host name"),
                "write each as shop.example, without a scheme, a port or a wildcard",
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

    /// True if the node may serve only its own machine, because it has neither `tokens` nor `open`.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.tokens.is_empty() && !self.open
    }
}

fn is_host(text: &str) -> bool {
    !text.contains('*') && text.parse::<Authority>().is_ok_and(|authority| authority.host() == text)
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

    #[test]
    fn a_host_has_no_scheme_port_or_wildcard() {
        assert!(["shop.example", "proxy", "192.0.2.1", "[2001:db8::1]"].into_iter().all(is_host));
        assert!(!["https://shop.example", "shop.example:80", "*.example", "a b", ""].into_iter().any(is_host));
    }
}
