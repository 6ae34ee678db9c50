//! Traces: which pieces of work belong together, also on different nodes.
//!
//! A piece of work is a `tracing` span. Its W3C trace context (Trace Context, level 1) goes along with every request that
//! it makes, in the header `traceparent` or in a message between nodes. The next piece of work begins with
//! [`Traceparent::run`].
//!
//! Without the feature `otlp`, spans have no ids of their own. The context is then passed on as it came, so that logs
//! still show the trace id.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use std::{
    fmt::{self, Write as _},
    future::Future,
    io,
    str::FromStr,
};
use tokio::task::futures::TaskLocalFuture;
use tracing::{Instrument, Span, instrument::Instrumented};

const HEADER_BYTES: usize = 55;

tokio::task_local! {
    static CURRENT: Option<Traceparent>;
}

/// 128 bits, never zero, shown as 32 lower-case hex digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TraceId(pub(crate) u128);

/// The header `traceparent: 00-<trace id>-<parent span>-<flags>`. It is serialized as that text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Traceparent {
    /// The trace that the work belongs to, the same on every node.
    pub trace_id: TraceId,
    /// The caller's span; never zero.
    pub parent: u64,
    /// The caller records this trace.
    pub sampled: bool,
}

/// Text that is not a valid trace id or `traceparent`. The standard asks to start a new trace in this case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not a W3C trace context")]
pub struct Invalid;

impl TraceId {
    /// A new trace.
    pub fn random() -> Self {
        Self(rand::random::<u128>().max(1))
    }
}

impl Traceparent {
    /// A new trace with a new root span.
    pub fn random() -> Self {
        Self { trace_id: TraceId::random(), parent: rand::random::<u64>().max(1), sampled: true }
    }

    /// The context of the present work, for the requests that it makes.
    pub fn current() -> Option<Self> {
        CURRENT.try_with(|current| *current).ok().flatten()
    }

    /// Does `work` in `span`. If another node or earlier work has caused it, `cause` is the context of that; otherwise it
    /// is a part of the present work.
    pub fn run<F: Future>(cause: Option<Self>, span: Span, work: F) -> TaskLocalFuture<Option<Self>, Instrumented<F>> {
        let context = Self::join(cause, &span);
        CURRENT.scope(context, work.instrument(span))
    }

    /// Like [`Traceparent::run`], for work that needs no future. Returns the context for what the span causes.
    pub fn join(cause: Option<Self>, span: &Span) -> Option<Self> {
        #[cfg(feature = "otlp")]
        let exported = crate::otlp::join(cause, span);
        #[cfg(not(feature = "otlp"))]
        let exported = {
            let _ = span;
            None
        };
        exported.or(cause).or_else(Self::current)
    }

    /// Parses a header. Later versions are parsed like version 00, as the standard demands.
    pub fn parse(header: &str) -> Result<Self, Invalid> {
        let header = header.trim();
        let mut fields = header.splitn(5, '-');
        let mut field = |digits| fields.next().and_then(|text| hex(text, digits)).ok_or(Invalid);
        let (version, trace_id, parent, flags) = (field(2)?, field(32)?, field(16)?, field(2)?);
        let more = fields.next().is_some();
        if version == 0xff || (version == 0 && more) || trace_id == 0 || parent == 0 {
            return Err(Invalid);
        }
        let parent = u64::try_from(parent).map_err(|_| Invalid)?;
        Ok(Self { trace_id: TraceId(trace_id), parent, sampled: flags & 1 == 1 })
    }
}

/// Exactly `digits` lower-case hex digits; the standard allows no others.
fn hex(text: &str, digits: usize) -> Option<u128> {
    let valid = text.len() == digits && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
    valid.then(|| u128::from_str_radix(text, 16).ok()).flatten()
}

impl fmt::Display for TraceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Display for Traceparent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "00-{}-{:016x}-{:02x}", self.trace_id, self.parent, u8::from(self.sampled))
    }
}

impl From<Traceparent> for String {
    fn from(context: Traceparent) -> Self {
        // `to_string` would grow the text three times.
        let mut text = String::with_capacity(HEADER_BYTES);
        let _ = write!(text, "{context}");
        text
    }
}

impl TryFrom<String> for Traceparent {
    type Error = Invalid;

    fn try_from(text: String) -> Result<Self, Invalid> {
        Self::parse(&text)
    }
}

impl Serialize for Traceparent {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut text = [0; HEADER_BYTES];
        io::Write::write_fmt(&mut &mut text[..], format_args!("{self}")).map_err(ser::Error::custom)?;
        to.serialize_str(str::from_utf8(&text).map_err(ser::Error::custom)?)
    }
}

impl<'de> Deserialize<'de> for Traceparent {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_str(Header)
    }
}

/// Reads a [`Traceparent`] without a `String` in between.
struct Header;

impl de::Visitor<'_> for Header {
    type Value = Traceparent;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Traceparent, E> {
        Traceparent::parse(text).map_err(E::custom)
    }
}

impl FromStr for Traceparent {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        Self::parse(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

    #[test]
    fn the_standards_example_is_read_and_written() {
        let parsed = Traceparent::parse(EXAMPLE).expect("valid");
        assert_eq!(parsed.trace_id.to_string(), "4bf92f3577b34da6a3ce929d0e0e4736");
        assert_eq!((parsed.parent, parsed.sampled), (0x00f0_67aa_0ba9_02b7, true));
        assert_eq!(parsed.to_string(), EXAMPLE);
    }

    /// The text is the form in messages between nodes.
    #[test]
    fn a_context_is_serialized_as_its_header() {
        let (text, parsed) = (toml::Value::from(EXAMPLE), Traceparent::parse(EXAMPLE).expect("valid"));
        assert_eq!(toml::Value::try_from(parsed).as_ref(), Ok(&text));
        assert_eq!(text.try_into(), Ok(parsed));
    }

    #[test]
    fn a_later_version_is_read_as_far_as_it_is_known() {
        let later = EXAMPLE.replacen("00-", "cc-", 1) + "-what-comes-later";
        let parsed = Traceparent::parse(&later).expect("valid");
        assert_eq!(parsed, Traceparent::parse(EXAMPLE).expect("valid"));
    }

    #[test]
    fn what_the_standard_forbids_is_refused() {
        let wrong = [
            String::new(),
            "00".into(),
            EXAMPLE.replacen("00-", "ff-", 1),
            EXAMPLE.to_uppercase(),
            format!("{EXAMPLE}-more"),
            format!("{EXAMPLE}0"),
            EXAMPLE.replace("4bf92f3577b34da6a3ce929d0e0e4736", &"0".repeat(32)),
            EXAMPLE.replace("00f067aa0ba902b7", &"0".repeat(16)),
            EXAMPLE.replace("4bf9", "4bg9"),
            EXAMPLE.replace("4bf92", "+bf92"),
            EXAMPLE.replace("4bf92f", "äbf92"),
        ];
        for header in wrong {
            assert_eq!(Traceparent::parse(&header), Err(Invalid), "{header:?}");
        }
    }

    #[tokio::test]
    async fn work_without_a_cause_is_part_of_the_present_work_also_in_a_task_of_its_own() {
        let cause = Traceparent::parse(EXAMPLE).ok();
        assert_eq!(Traceparent::current(), None);
        let part = || Traceparent::run(None, Span::none(), async { Traceparent::current() });
        let seen = Traceparent::run(cause, Span::none(), async { tokio::spawn(part()).await.expect("no panic") });
        assert_eq!(seen.await, cause);
        assert_eq!(part().await, None);
    }
}
