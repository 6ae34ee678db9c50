//! Which pages of other web sites can use the API from a browser: those of `http.trusted_origins` (CORS), and no
//! others.
//!
//! A page of any site can make a browser send a simple POST to an address that only this machine can
//! reach, or to a proxy that adds credentials. The browser says where the request comes from, in
//! `Sec-Fetch-Site` or, if it is old, in `Origin`. Clients other than browsers send neither. The method
//! is from Filippo Valsorda, *Cross-Site Request Forgery* (2025), and is the one of Go's
//! `http.CrossOriginProtection`.

use crate::api::problem::{Code, Problem};
use axum::{
    extract::Request,
    http::{HeaderMap, HeaderName, HeaderValue, Method, header, uri::Authority},
    response::{IntoResponse, Response},
};

const FETCH_SITE: &str = "sec-fetch-site";

/// The additional headers that pages of other sites can read.
const EXPOSED_HEADERS: &str = "etag, location, retry-after, idempotent-replayed, preference-applied, x-request-id, x-trace-id, x-receipt, x-applied-index";
/// Time for which a browser remembers that it can send changes.
const PREFLIGHT_SECONDS: &str = "600";

/// The other sites whose pages can use the API.
pub struct Trusted(Vec<String>);

impl Trusted {
    pub fn of(origins: &[String]) -> Self {
        Self(origins.into())
    }

    pub fn includes(&self, headers: &HeaderMap) -> bool {
        headers
            .get(header::ORIGIN)
            .is_some_and(|origin| self.0.iter().any(|trusted| trusted.as_bytes() == origin.as_bytes()))
    }
}

/// The headers that let a page of a trusted site read the response to one request.
///
/// The `CorsLayer` of tower-http takes every `OPTIONS` request for a preflight. With it, callers without a token would
/// get 200 instead of 401, and the `OPTIONS` routes of an app would get no request.
pub struct Cors {
    headers: Vec<(HeaderName, HeaderValue)>,
    /// A browser asks whether it may send a change or a token. The request is not for a route.
    pub is_preflight: bool,
}

impl Cors {
    /// `None` if no site is trusted.
    pub fn of(trusted: &Trusted, request: &Request) -> Option<Self> {
        if trusted.0.is_empty() {
            return None;
        }
        let given = |name| request.headers().get(name).cloned();
        let Some(origin) = given(header::ORIGIN).filter(|_| trusted.includes(request.headers())) else {
            return Some(Self { headers: Vec::new(), is_preflight: false });
        };
        let mut headers = vec![
            (header::ACCESS_CONTROL_ALLOW_ORIGIN, origin),
            (header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(EXPOSED_HEADERS)),
        ];
        let asked = given(header::ACCESS_CONTROL_REQUEST_METHOD).filter(|_| request.method() == Method::OPTIONS);
        let is_preflight = asked.is_some();
        if let Some(method) = asked {
            headers.push((header::ACCESS_CONTROL_ALLOW_METHODS, method));
            let asked_headers = given(header::ACCESS_CONTROL_REQUEST_HEADERS);
            headers.extend(asked_headers.map(|asked| (header::ACCESS_CONTROL_ALLOW_HEADERS, asked)));
            headers.push((header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static(PREFLIGHT_SECONDS)));
        }
        Some(Self { headers, is_preflight })
    }

    pub fn add_to(self, response: &mut Response) {
        let headers = response.headers_mut();
        headers.append(header::VARY, HeaderValue::from_static("origin"));
        for (name, value) in self.headers {
            headers.insert(name, value);
        }
    }
}

/// Returns the response that refuses a change from a page of another site, or `None` if the request may pass.
pub fn cross_site_refusal(trusted: &Trusted, request: &Request) -> Option<Response> {
    let is_read = [Method::GET, Method::HEAD, Method::OPTIONS].contains(request.method());
    let (headers, authority) = (request.headers(), request.uri().authority().map(Authority::as_str));
    let detail = "the request comes from a page of another web site; send it from a page that this node serves, or from a program other than a browser";
    // A browser lets a page of any site read from a WebSocket, and write to it.
    let is_harmless = is_read && !headers.contains_key(header::UPGRADE);
    let may_pass = is_harmless || trusted.includes(headers) || is_from_here(headers, authority);
    (!may_pass).then(|| Problem::new(Code::CrossSite, detail).into_response())
}

fn is_from_here(headers: &HeaderMap, authority: Option<&str>) -> bool {
    if let Some(site) = headers.get(FETCH_SITE) {
        return [&b"same-origin"[..], b"none"].contains(&site.as_bytes());
    }
    let Some(origin) = headers.get(header::ORIGIN) else { return true };
    let host = authority.map(str::as_bytes).or(headers.get(header::HOST).map(|host| host.as_bytes()));
    let after_scheme = origin.to_str().ok().and_then(|origin| origin.split_once("://"));
    after_scheme.zip(host).is_some_and(|((_, from), host)| from.as_bytes().eq_ignore_ascii_case(host))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::wrong_origins;

    fn sent(pairs: &[(&'static str, &'static str)]) -> bool {
        let pair = |(name, value): &(&'static str, &'static str)| {
            (HeaderName::from_static(name), HeaderValue::from_static(value))
        };
        is_from_here(&pairs.iter().map(pair).collect(), None)
    }

    #[test]
    fn a_browser_says_where_a_request_comes_from_and_others_say_nothing() {
        let host = ("host", "shop.example:8080");
        for good in [
            &[host][..],
            &[host, ("sec-fetch-site", "same-origin"), ("origin", "http://127.0.0.1")],
            &[host, ("sec-fetch-site", "none")],
            &[host, ("origin", "http://shop.example:8080")],
            &[host, ("origin", "https://SHOP.example:8080")],
        ] {
            assert!(sent(good), "{good:?}");
        }
        let wrong = ["shop.example", "https://", "https://shop.example/", "https://*.example", "https://Shop.example"];
        let right = ["https://shop.example", "http://127.0.0.1:3000"].map(str::to_owned);
        assert_eq!(wrong_origins(&wrong.map(str::to_owned)).count(), wrong.len());
        assert_eq!(wrong_origins(&right).count(), 0);
        let from = |origin: &'static str| [(header::ORIGIN, HeaderValue::from_static(origin))].into_iter().collect();
        assert!(Trusted::of(&right).includes(&from("https://shop.example")));
        assert!(!Trusted::of(&right).includes(&from("https://shop.example.evil")));
        for bad in [
            &[host, ("sec-fetch-site", "cross-site")][..],
            &[host, ("sec-fetch-site", "same-site")],
            &[host, ("sec-fetch-site", "")],
            &[host, ("origin", "http://evil.example")],
            &[host, ("origin", "http://shop.example")],
            &[host, ("origin", "null")],
            &[("origin", "http://shop.example:8080")],
        ] {
            assert!(!sent(bad), "{bad:?}");
        }
    }
}
