//! Reads the entity tags of `If-Match` and `If-None-Match` (RFC 9110, 8.8.3 and 13.1).

use crate::api::problem::{Code, Problem};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use quorate_entity::Versions;

/// Says whether a weak tag (`W/"3"`) names its version.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    Strong,
    Weak,
}

/// The versions that all lines of a header name; `None` if it is absent. A tag that no resource can have names none.
pub fn versions(headers: &HeaderMap, name: &HeaderName, comparison: Comparison) -> Result<Option<Versions>, Problem> {
    let lines: Vec<_> = headers.get_all(name).iter().map(HeaderValue::as_bytes).collect();
    if lines.is_empty() {
        return Ok(None);
    }
    let value = lines.join(&b',');
    if value.trim_ascii() == b"*" {
        return Ok(Some(Versions::Any));
    }
    let why = "must be `*` or a list of quoted tags, for instance \"3\"";
    let tags = list(&value).ok_or_else(|| Problem::field(Code::InvalidHeader, name.as_str(), why))?;
    let compared = tags.into_iter().filter(|tag| !tag.is_weak || comparison == Comparison::Weak);
    Ok(Some(Versions::Listed(compared.filter_map(|tag| tag.version()).collect())))
}

struct Tag<'a> {
    is_weak: bool,
    /// The bytes between the quotes.
    opaque: &'a [u8],
}

impl Tag<'_> {
    /// A version has digits without sign or leading zeros.
    fn version(&self) -> Option<u64> {
        let text = std::str::from_utf8(self.opaque).ok()?;
        text.parse().ok().filter(|version: &u64| version.to_string() == text)
    }
}

/// The tags of a list, at least one. A tag can contain commas, and the list can have empty elements.
fn list(value: &[u8]) -> Option<Vec<Tag<'_>>> {
    let (mut tags, mut rest) = (Vec::new(), value.trim_ascii_start());
    while !rest.is_empty() {
        if let Some(after) = rest.strip_prefix(b",") {
            rest = after.trim_ascii_start();
            continue;
        }
        let weak = rest.strip_prefix(b"W/");
        let inside = weak.unwrap_or(rest).strip_prefix(b"\"")?;
        let (opaque, after) = inside.split_at(inside.iter().position(|byte| *byte == b'"')?);
        rest = after[1..].trim_ascii_start();
        if opaque.iter().any(u8::is_ascii_whitespace) || rest.first().is_some_and(|next| *next != b',') {
            return None;
        }
        tags.push(Tag { is_weak: weak.is_some(), opaque });
    }
    (!tags.is_empty()).then_some(tags)
}
