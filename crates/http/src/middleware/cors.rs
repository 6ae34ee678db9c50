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
    extract::{Request, State},
    http::{HeaderMap, HeaderValue, Method, StatusCode, header, uri::Authority},
    middleware::Next,
    response::{IntoResponse, Response},
};
use std::sync::Arc;

const FETCH_SITE: &str = "sec-fetch-site";

/// The additional headers that pages of other sites can read.
const EXPOSED_HEADERS: &str = "etag, location, retry-after, idempotent-replayed, preference-applied, x-request-id, x-trace-id, x-receipt, x-applied-index";
/// Time for which a browser remembers that it can send changes.
const PREFLIGHT_SECONDS: &str = "600";

/// The other sites whose pages can use the API. Cheap to clone.
#[derive(Clone)]
pub struct Trusted(Arc<[String]>);

impl Trusted {
    pub fn of(origins: &[String]) -> Self {
        Self(origins.into())
    }

    fn includes(&self, headers: &HeaderMap) -> bool {
        headers
            .get(header::ORIGIN)
            .is_some_and(|origin| self.0.iter().any(|trusted| trusted.as_bytes() == origin.as_bytes()))
    }
}

/// The layer that lets pages of trusted sites read answers. It also answers a browser that asks before it sends a
/// change or a token (a preflight).
///
/// The `CorsLayer` of tower-http takes every `OPTIONS` request for a preflight. With it, callers without a token would
/// get 200 instead of 401, and the `OPTIONS` routes of an app would get no request.
pub async fn cors(State(trusted): State<Trusted>, request: Request, next: Next) -> Response {
    let origin = request.headers().get(header::ORIGIN).filter(|_| trusted.includes(request.headers())).cloned();
    let asked = request.headers().get(header::ACCESS_CONTROL_REQUEST_METHOD).cloned();
    let asked_headers = request.headers().get(header::ACCESS_CONTROL_REQUEST_HEADERS).cloned();
    let is_preflight = request.method() == Method::OPTIONS && asked.is_some() && origin.is_some();
    let mut response = if is_preflight { StatusCode::NO_CONTENT.into_response() } else { next.run(request).await };
    let headers = response.headers_mut();
    headers.append(header::VARY, HeaderValue::from_static("origin"));
    let Some(origin) = origin else { return response };
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(EXPOSED_HEADERS));
    if is_preflight {
        let allowed = [
            (header::ACCESS_CONTROL_ALLOW_METHODS, asked),
            (header::ACCESS_CONTROL_ALLOW_HEADERS, asked_headers),
            (header::ACCESS_CONTROL_MAX_AGE, Some(HeaderValue::from_static(PREFLIGHT_SECONDS))),
        ];
        headers.extend(allowed.into_iter().filter_map(|(name, value)| Some((name, value?))));
    }
    response
}

/// The layer around every route that refuses changes for other sites.
pub async fn refuse_cross_site(State(trusted): State<Trusted>, request: Request, next: Next) -> Response {
    let is_read = [Method::GET, Method::HEAD, Method::OPTIONS].contains(request.method());
    let (headers, authority) = (request.headers(), request.uri().authority().map(Authority::as_str));
    match is_read || trusted.includes(headers) || is_from_here(headers, authority) {
        true => next.run(request).await,
        false => {
            let detail = "the request comes from a page of another web site; send it from a page that this node serves, or from a program other than a browser";
            Problem::new(Code::CrossSite, detail).into_response()
        }
    }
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
    use axum::http::{HeaderName, HeaderValue};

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
