//! URLs that this build can send requests to.
//!
//! The crate `http` parses them. The crate `url` would change the path that a receiver has registered (`/a/../b`), and
//! refuse a host that ends in a number (`hooks.2`).

use super::trust::server_name;
use std::fmt;

/// The server that a URL names.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Origin {
    /// True for `https://`, false for `http://`.
    pub is_https: bool,
    /// Written as in the URL, with an IPv6 address in brackets.
    pub host: String,
    /// The port in the URL, or else 80 or 443.
    pub port: u16,
}

/// A parsed URL to send requests to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpUrl {
    /// The scheme, host and port.
    pub origin: Origin,
    /// Begins with a slash.
    pub path_and_query: String,
}

/// The reason why requests cannot be sent to a URL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BadUrl {
    /// The text cannot be parsed as a URL.
    Malformed,
    /// The scheme is missing, or is neither `http` nor `https`.
    NotHttp,
    /// The host is missing or empty.
    NoHost,
    /// The port is not a number from 1 to 65535.
    Port,
    /// No certificate can be issued for this host.
    Unnamed,
    /// The URL has a user name or a password.
    Credentials,
    /// The URL has a `#`.
    Fragment,
}

impl HttpUrl {
    /// Parses an absolute `http://` or `https://` URL. Keeps its path as it is written.
    pub fn parse(url: &str) -> Result<Self, BadUrl> {
        let uri: hyper::Uri = url.parse().map_err(|_| BadUrl::Malformed)?;
        let is_https = match uri.scheme_str() {
            Some("http") => false,
            Some("https") => true,
            _ => return Err(BadUrl::NotHttp),
        };
        let authority = uri.authority().ok_or(BadUrl::NoHost)?;
        if authority.as_str().contains('@') {
            return Err(BadUrl::Credentials);
        }
        if authority.host().is_empty() {
            return Err(BadUrl::NoHost);
        }
        // `Uri` drops the fragment silently.
        if url.contains('#') {
            return Err(BadUrl::Fragment);
        }
        let path_and_query = uri.path_and_query().map_or("/", |path| path.as_str()).to_owned();
        let origin = Origin::of(is_https, authority).filter(|origin| origin.port != 0).ok_or(BadUrl::Port)?;
        if is_https && server_name(&origin.host).is_none() {
            return Err(BadUrl::Unnamed);
        }
        Ok(Self { origin, path_and_query })
    }
}

impl Origin {
    /// Parses the part between scheme and path, without credentials. Uses the standard port if there is none. `None` if
    /// the port is invalid.
    pub fn of(is_https: bool, authority: &hyper::http::uri::Authority) -> Option<Self> {
        let host = authority.host();
        // `port_u16` returns `None` for an invalid port, too, which must not become the standard port.
        let port = match (authority.port_u16(), &authority.as_str()[host.len()..]) {
            (Some(port), _) => port,
            (None, "") => standard_port(is_https),
            _ => return None,
        };
        Some(Self { is_https, host: host.to_owned(), port })
    }

    /// `http://host:port`, or `https://…`.
    pub fn url(&self) -> String {
        let scheme = if self.is_https { "https" } else { "http" };
        format!("{scheme}://{}", self.address())
    }

    /// `host:port`, to connect to.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// The value of the header `Host`. The standard port is left out (RFC 9110, 7.2).
    pub fn host_header(&self) -> String {
        match self.port == standard_port(self.is_https) {
            true => self.host.clone(),
            false => self.address(),
        }
    }
}

fn standard_port(is_https: bool) -> u16 {
    if is_https { 443 } else { 80 }
}

impl fmt::Display for BadUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Malformed => "not a URL",
            Self::NotHttp => "neither an https:// nor an http:// URL",
            Self::NoHost => "names no host",
            Self::Port => "has an invalid port",
            Self::Unnamed => "names a host that no certificate can be for",
            Self::Credentials => "must not carry credentials",
            Self::Fragment => "must not have a fragment",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_may_have_a_path_a_query_and_no_port() {
        for (url, address, host, path) in [
            ("http://pay.example", "pay.example:80", "pay.example", "/"),
            ("https://pay.example", "pay.example:443", "pay.example", "/"),
            ("https://pay.example:80/", "pay.example:80", "pay.example:80", "/"),
            ("http://127.0.0.1:8443/in?a=1&b", "127.0.0.1:8443", "127.0.0.1:8443", "/in?a=1&b"),
            ("http://hooks.2/a/../b", "hooks.2:80", "hooks.2", "/a/../b"),
            ("HTTPS://[::1]:9", "[::1]:9", "[::1]:9", "/"),
        ] {
            let parsed = HttpUrl::parse(url).expect("a URL");
            let of = &parsed.origin;
            assert_eq!((&*of.address(), &*of.host_header(), &*parsed.path_and_query), (address, host, path), "{url}");
            assert_eq!(of.is_https, url.to_lowercase().starts_with("https"), "{url}");
        }
    }

    #[test]
    fn what_cannot_be_sent_to_is_refused_with_the_reason() {
        for (url, why) in [
            ("ftp://x", BadUrl::NotHttp),
            ("/path", BadUrl::NotHttp),
            ("http://", BadUrl::Malformed),
            ("http://:80/", BadUrl::NoHost),
            ("http://u:p@x/", BadUrl::Credentials),
            ("https://x:99999/", BadUrl::Port),
            ("https://x:8o/", BadUrl::Port),
            ("http://x:0/", BadUrl::Port),
            ("https://1.2.3/", BadUrl::Unnamed),
            ("http://x/#a", BadUrl::Fragment),
            ("http://x y", BadUrl::Malformed),
            ("", BadUrl::Malformed),
        ] {
            assert_eq!(HttpUrl::parse(url), Err(why), "{url}");
        }
    }
}
