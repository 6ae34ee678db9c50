//! Reads request headers: idempotency keys, conditions, preferences, request ids and trace ids.
//!
//! These are pure functions of a header map. An invalid value gives a [`Problem`] that names the header,
//! except where a standard says that a bad value is ignored (`Prefer`, `traceparent`).

mod tags;

use self::tags::Comparison;
use super::problem::{Code, Problem};
use axum::{
    http::{HeaderMap, HeaderName, HeaderValue, header},
    response::Response,
};
use quorate_entity::{Condition, Versions, wire};
use quorate_telemetry::Traceparent;
use std::{fmt, io::Write as _, sync::Arc, time::Duration};

/// Request header: requests with the same key make their change only once.
pub const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
/// Response header: `true` if the response repeats the first one to its idempotency key.
pub const IDEMPOTENT_REPLAYED: HeaderName = HeaderName::from_static("idempotent-replayed");
/// Request header: `wait=N` asks to wait up to N seconds for the result (RFC 7240).
pub const PREFER: HeaderName = HeaderName::from_static("prefer");
/// Response header: the part of `Prefer` that the server has followed.
pub const PREFERENCE_APPLIED: HeaderName = HeaderName::from_static("preference-applied");
/// Request and response header: the id of the request. The node creates one if the client sends no valid one.
pub const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
/// Response header: the trace id, which identifies the request in the nodes' logs.
pub const TRACE_ID: HeaderName = HeaderName::from_static("x-trace-id");
/// Response header: the receipt that proves a write.
pub const RECEIPT: HeaderName = HeaderName::from_static("x-receipt");
/// Response header of a local read: the index of the last log entry that the replica has applied.
pub const APPLIED_INDEX: HeaderName = HeaderName::from_static("x-applied-index");
const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");

/// The longest idempotency key, in bytes.
pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;
/// The longest request id that is taken over from the client, in bytes.
const REQUEST_ID_BYTES_MAX: usize = 128;

/// The idempotency key: quoted (a structured-field string) and bare mean the same key.
pub fn idempotency_key(headers: &HeaderMap) -> Result<Option<String>, Problem> {
    let invalid = |why: &str| Problem::field(Code::IdempotencyKeyInvalid, IDEMPOTENCY_KEY.as_str(), why);
    let mut values = headers.get_all(IDEMPOTENCY_KEY).iter();
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(invalid("was sent more than once"));
    }
    let text = value.to_str().map_err(|_| invalid("has characters that are not visible ASCII"))?.trim();
    let key = match text.strip_prefix('"') {
        Some(rest) => unquote(rest).ok_or_else(|| invalid("is not a well-formed quoted string"))?,
        None => text.to_owned(),
    };
    if key.is_empty() {
        return Err(invalid("is empty"));
    }
    if key.len() > IDEMPOTENCY_KEY_BYTES_MAX {
        return Err(invalid("is longer than 255 characters"));
    }
    if !key.bytes().all(|b| b.is_ascii_graphic()) {
        return Err(invalid("has characters that are not visible ASCII"));
    }
    Ok(Some(key))
}

/// The content of a quoted string after its opening quote. Nothing can follow the closing quote.
fn unquote(rest: &str) -> Option<String> {
    let mut inside = String::with_capacity(rest.len());
    let mut chars = rest.chars();
    loop {
        match chars.next()? {
            '"' => return chars.as_str().is_empty().then_some(inside),
            '\\' => match chars.next()? {
                escaped @ ('"' | '\\') => inside.push(escaped),
                _ => return None,
            },
            plain => inside.push(plain),
        }
    }
}

/// The condition of a write: `If-Match` and `If-None-Match` (RFC 9110, 13.1). A resource that does not exist has the tag
/// `"0"`.
pub fn condition(headers: &HeaderMap) -> Result<Condition, Problem> {
    Ok(Condition { one_of: if_match(headers)?, none_of: if_none_match(headers)? })
}

/// The version that `If-Match` asks for, or 0 for `If-None-Match: *` (only if it does not exist). One version cannot
/// express every [`condition`]: see [`Condition::if_version`].
pub fn expected_version(headers: &HeaderMap) -> Result<Option<u64>, Problem> {
    Ok(condition(headers)?.if_version())
}

/// Checks `If-Match` of a read that has found this version.
pub fn check_read(headers: &HeaderMap, version: u64) -> Result<(), Problem> {
    match if_match(headers)? {
        Some(Versions::Listed(listed)) if !listed.contains(&version) => Err(Problem::version_mismatch(version)),
        _ => Ok(()),
    }
}

/// True if `If-None-Match` of a read names this version, so that the response is a 304. A malformed value is ignored,
/// unless it is the version without quotes.
pub fn not_modified(headers: &HeaderMap, version: u64) -> bool {
    match if_none_match(headers) {
        Ok(None) => false,
        Ok(Some(Versions::Any)) => true,
        Ok(Some(Versions::Listed(listed))) => listed.contains(&version),
        Err(_) => headers.get(header::IF_NONE_MATCH).is_some_and(|value| *value == version.to_string()),
    }
}

/// Strong comparison: a weak tag never matches.
fn if_match(headers: &HeaderMap) -> Result<Option<Versions>, Problem> {
    tags::versions(headers, &header::IF_MATCH, Comparison::Strong)
}

fn if_none_match(headers: &HeaderMap) -> Result<Option<Versions>, Problem> {
    tags::versions(headers, &header::IF_NONE_MATCH, Comparison::Weak)
}

/// `"<version>"`.
pub fn etag(version: u64) -> HeaderValue {
    formatted(format_args!("\"{version}\"")).unwrap_or_else(|| HeaderValue::from_static("\"0\""))
}

/// A header's value, with one allocation if it is short. `None` if the text has a control character.
pub(crate) fn formatted(text: fmt::Arguments<'_>) -> Option<HeaderValue> {
    let mut buffer = [0; 128];
    let mut free = &mut buffer[..];
    match free.write_fmt(text).map(|()| free.len()) {
        Ok(unused) => HeaderValue::from_bytes(&buffer[..buffer.len() - unused]).ok(),
        Err(_) => HeaderValue::from_bytes(text.to_string().as_bytes()).ok(),
    }
}

/// The time that `Prefer: wait=N` asks to wait, at most `longest`. Preferences that are not understood
/// are ignored (RFC 7240).
pub fn prefer_wait(headers: &HeaderMap, longest: Duration) -> Option<Duration> {
    let preferences = headers.get_all(PREFER).iter().filter_map(|value| value.to_str().ok());
    let seconds = preferences.flat_map(|value| value.split(',')).find_map(|preference| {
        let (name, value) = preference.split(';').next()?.split_once('=')?;
        if !name.trim().eq_ignore_ascii_case("wait") {
            return None;
        }
        value.trim().trim_matches('"').parse::<u32>().ok()
    })?;
    Some(Duration::from_secs(u64::from(seconds)).min(longest))
}

/// The ids of a request, for logs and for the response. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Trace {
    /// 32 lower-case hexadecimal digits.
    pub trace_id: Arc<str>,
    /// The client's `x-request-id` if it is valid, or else a new id that begins with `req_`.
    pub request_id: HeaderValue,
}

impl Trace {
    /// Uses the client's `x-request-id` and `traceparent` if they are valid, and creates what is missing.
    pub fn of(headers: &HeaderMap) -> Self {
        Self::within(traceparent(headers).unwrap_or_else(Traceparent::random), headers)
    }

    /// The ids of a request that is part of this trace.
    pub fn within(context: Traceparent, headers: &HeaderMap) -> Self {
        let request_id = headers.get(REQUEST_ID).filter(|id| is_sane_request_id(id)).cloned();
        let request_id = request_id.unwrap_or_else(|| {
            let fresh = formatted(format_args!("req_{:032x}", rand::random::<u128>()));
            fresh.unwrap_or_else(|| HeaderValue::from_static("req_0"))
        });
        Self { trace_id: wire::text(format_args!("{}", context.trace_id)), request_id }
    }
}

/// The context of the client's own work, if it is valid.
pub fn traceparent(headers: &HeaderMap) -> Option<Traceparent> {
    headers.get(TRACEPARENT).and_then(|value| Traceparent::parse(value.to_str().ok()?).ok())
}

/// The `traceparent` for work that the present request causes.
pub fn current_traceparent() -> Option<String> {
    Traceparent::current().map(String::from)
}

fn is_sane_request_id(id: &HeaderValue) -> bool {
    let id = id.as_bytes();
    !id.is_empty() && id.len() <= REQUEST_ID_BYTES_MAX && id.iter().all(u8::is_ascii_graphic)
}

/// Marks a response as a repetition of the first one.
pub fn mark_replayed(response: &mut Response) {
    response.headers_mut().insert(IDEMPOTENT_REPLAYED, HeaderValue::from_static("true"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_formatted_value_is_whole_at_any_length_and_has_no_line_break() {
        for length in [0, 127, 128, 5000] {
            let text = "x".repeat(length);
            assert_eq!(formatted(format_args!("/{text}")).expect("valid"), format!("/{text}"));
            assert_eq!(formatted(format_args!("{text}\n")), None);
        }
    }

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        let value = |text: &str| HeaderValue::from_bytes(text.as_bytes()).expect("a header value");
        pairs.iter().map(|(name, text)| (HeaderName::from_static(name), value(text))).collect()
    }

    fn key(text: &str) -> Result<Option<String>, Code> {
        idempotency_key(&headers(&[("idempotency-key", text)])).map_err(|problem| problem.code)
    }

    #[test]
    fn a_quoted_and_a_bare_key_are_the_same_key() {
        assert_eq!(key("abc-1"), Ok(Some("abc-1".into())));
        assert_eq!(key("\"abc-1\""), Ok(Some("abc-1".into())));
        assert_eq!(key("\"a\\\"b\\\\c\""), Ok(Some("a\"b\\c".into())));
        assert_eq!(idempotency_key(&HeaderMap::new()).expect("absent is fine"), None);
    }

    #[test]
    fn a_key_that_cannot_be_kept_is_refused() {
        for bad in ["", "\"\"", "a b", "\"a b\"", "\"abc", "\"abc\"x", "é", &"k".repeat(256), "\"a\\x\""] {
            assert_eq!(key(bad), Err(Code::IdempotencyKeyInvalid), "{bad:?}");
        }
        assert_eq!(key(&"k".repeat(255)), Ok(Some("k".repeat(255))));
        let mut twice = headers(&[("idempotency-key", "a")]);
        twice.append(IDEMPOTENCY_KEY, HeaderValue::from_static("a"));
        assert!(idempotency_key(&twice).is_err());
    }

    #[test]
    fn if_match_takes_a_star_or_a_list_of_tags() {
        let one_of =
            |text: &str| condition(&headers(&[("if-match", text)])).map(|read| read.one_of).map_err(|e| e.code);
        assert_eq!(one_of(" * "), Ok(Some(Versions::Any)));
        let lists: [(&str, &[u64]); 5] = [
            (r#""3""#, &[3]),
            (r#", "3" ,,"4","#, &[3, 4]),
            (r#"W/"3", "5""#, &[5]),
            (r#""03", "abc", "-1", "+1", "", "é""#, &[]),
            (r#""1,2", "6""#, &[6]),
        ];
        for (text, versions) in lists {
            assert_eq!(one_of(text), Ok(Some(Versions::Listed(versions.to_vec()))), "{text}");
        }
        for bad in ["", ",", "3", "\"3", r#"*, "3""#, r#""3" "4""#, r#"w/"3""#, r#""a b""#] {
            assert_eq!(one_of(bad), Err(Code::InvalidHeader), "{bad}");
        }
        assert_eq!(expected_version(&HeaderMap::new()).expect("absent is fine"), None);
    }

    #[test]
    fn if_none_match_of_anything_means_create_only() {
        assert_eq!(expected_version(&headers(&[("if-none-match", "*")])).expect("valid"), Some(0));
    }

    #[test]
    fn if_none_match_recognises_its_version_among_others() {
        let tags = headers(&[("if-none-match", "\"1\", W/\"7\"")]);
        assert!(not_modified(&tags, 7) && not_modified(&tags, 1) && !not_modified(&tags, 2));
        assert!(!not_modified(&HeaderMap::new(), 0));
    }

    #[test]
    fn a_wait_is_capped_and_nonsense_is_ignored() {
        let wait = |text: &str| prefer_wait(&headers(&[("prefer", text)]), Duration::from_secs(30));
        assert_eq!(wait("wait=5"), Some(Duration::from_secs(5)));
        assert_eq!(wait("respond-async, Wait=\"7\"; foo"), Some(Duration::from_secs(7)));
        assert_eq!(wait("wait=4000000000"), Some(Duration::from_secs(30)));
        for ignored in ["wait", "wait=-1", "wait=soon", "return=minimal", "wait=99999999999"] {
            assert_eq!(wait(ignored), None, "{ignored}");
        }
    }

    #[test]
    fn ids_of_the_caller_are_taken_over_when_they_are_sane() {
        let traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let trace = Trace::of(&headers(&[("x-request-id", "abc"), ("traceparent", traceparent)]));
        assert_eq!((&*trace.trace_id, trace.request_id.as_bytes()), ("4bf92f3577b34da6a3ce929d0e0e4736", &b"abc"[..]));
    }

    #[test]
    fn ids_that_are_not_sane_are_replaced() {
        let long = "x".repeat(129);
        for bad in ["", "a b", "é", &long] {
            let trace = Trace::of(&headers(&[("x-request-id", bad)]));
            assert!(trace.request_id.as_bytes().starts_with(b"req_"), "{bad:?}");
        }
        let bad = "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01";
        let trace = Trace::of(&headers(&[("traceparent", bad)]));
        assert_ne!(&*trace.trace_id, "4bf92f3577b34da6a3ce929d0e0e4736");
        let (a, b) = (Trace::of(&HeaderMap::new()), Trace::of(&HeaderMap::new()));
        assert_eq!(a.trace_id.len(), 32);
        assert!(a.trace_id != b.trace_id && a.request_id != b.request_id);
    }
}
