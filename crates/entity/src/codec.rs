//! Encodes the values of entity types: commands, events, states, replies and rejections.
//!
//! Each entity type chooses its [`Codec`]. [`encode`] and [`decode`] use the default one, MessagePack.
//!
//! MessagePack with field names is the default because it reads back the most serde types. bincode cannot read tagged,
//! untagged or flattened types, and the crates for CBOR fail on more types than MessagePack does. JSON is larger and
//! slower, and restricts the keys of maps.

mod checked;
mod message_pack;
mod tail;

pub use tail::Tail;

#[doc(hidden)]
pub use crate::stored::format_1;

use super::{
    Entity,
    wire::{self, Buffer},
};
use checked::{Checked, detect_too_deep};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// The largest encoded value that is accepted anywhere: command, event, state or reply.
pub const VALUE_BYTES_MAX: usize = 1 << 20;

/// The largest state that is stored and sent. It fits into one message, together with its key. A larger state is
/// rebuilt from its events whenever it is needed.
pub const STATE_STORED_BYTES_MAX: usize = VALUE_BYTES_MAX - (4 << 10);

/// The largest state that still takes commands. A state can grow before it is measured again; the margin normally keeps
/// it below [`STATE_STORED_BYTES_MAX`].
pub const STATE_BYTES_MAX: usize = 768 << 10;

/// Maximum nesting of a value in any codec. Each struct, collection, variant and option is a level. MessagePack also
/// reads fewer than 128 structs and collections inside each other.
pub const LEVELS_MAX: u16 = 512;

/// Every codec decodes a value with at most this number of levels.
const LEVELS_DECODED: u16 = 120;

/// The encoding of an entity type's values.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Codec {
    /// MessagePack with field names. All serde attributes work. Fields can be added with
    /// `#[serde(default)]`, removed and reordered without a new version.
    ///
    /// It writes `Some(None)`, `Some(())` and `Some(Value::Null)` as it writes `None`. So a command, an event or a
    /// reply that would be read back changed is refused, and so is a job's payload or result with any such value. A
    /// state with such a value is kept, but a node computes it from the events for each read.
    #[default]
    MessagePack,
    /// bincode 2: a third of the size and of the time, for types that manage their versions. It writes
    /// neither names nor types, so any change of a type's shape needs a new version, and the serde attributes
    /// `tag`, `untagged`, `flatten` and `skip_serializing_if` do not work. Neither does `serde_json::Value`.
    Bincode,
}

/// An encoding or decoding error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The value cannot be encoded, or the bytes cannot be decoded.
    #[error("malformed {what}: {detail}")]
    Malformed {
        /// The kind of value, such as `event`.
        what: &'static str,
        /// The reason for the failure.
        detail: String,
    },
    /// This build cannot read the version of the value.
    #[error("{what} is written in version {found}; this build reads up to version {known}")]
    UnknownVersion {
        /// The kind of value, such as `event`.
        what: &'static str,
        /// The version in which the value is written.
        found: u16,
        /// The newest version that this build reads.
        known: u16,
    },
    /// The encoded value exceeds a size limit.
    #[error("{what} takes {bytes} bytes; the limit is {limit}")]
    TooLarge {
        /// The kind of value, such as `event`.
        what: &'static str,
        /// Size of the encoded value.
        bytes: usize,
        /// Maximum size, in bytes.
        limit: usize,
    },
    /// The value is nested too deeply to be encoded, or to be decoded again.
    #[error("malformed {what}: it is nested too deeply")]
    TooDeep {
        /// The kind of value, such as `event`.
        what: &'static str,
    },
    /// The value has a `Some` that MessagePack would read back as `None`.
    #[error(
        "the {what} has a `Some(None)`, `Some(())` or `Some(Value::Null)`, which MessagePack would read back as `None`; \
         use an enum in its place, or give an entity type `const CODEC: Codec = Codec::Bincode`"
    )]
    Ambiguous {
        /// The kind of value, such as `event`.
        what: &'static str,
    },
}

impl Error {
    /// True for [`Error::TooDeep`].
    pub fn is_too_deep(&self) -> bool {
        matches!(self, Self::TooDeep { .. })
    }
}

/// Bytes and the version of the encoding they are written in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versioned {
    /// The version at the time of encoding, such as `Entity::EVENT_VERSION`.
    pub version: u16,
    /// The encoded value.
    #[serde(with = "serde_bytes")]
    pub bytes: Vec<u8>,
}

/// Encodes a value in the default codec, MessagePack. Refuses `Some(None)` and its like: see [`Error::Ambiguous`].
pub fn encode<T: Serialize + ?Sized>(what: &'static str, value: &T) -> Result<Vec<u8>, Error> {
    check_size(VALUE_BYTES_MAX, what, message_pack::encode_unambiguous(what, value, LEVELS_MAX)?.to_vec())
}

/// Like [`encode`], but accepts `Some(None)` and its like if the type reads them back.
#[doc(hidden)]
pub fn encode_lossless<T: Serialize + DeserializeOwned>(what: &'static str, value: &T) -> Result<Vec<u8>, Error> {
    check_size(VALUE_BYTES_MAX, what, message_pack::encode_lossless(what, value, LEVELS_MAX)?.to_vec())
}

/// Decodes a value that is written in the default codec, MessagePack.
pub fn decode<T: DeserializeOwned>(what: &'static str, bytes: &[u8]) -> Result<T, Error> {
    if format_1::is_upcasting() { wire::decode(what, bytes) } else { message_pack::decode(what, bytes) }
}

impl Codec {
    /// Encodes a value of at most [`VALUE_BYTES_MAX`]; `what` names it in errors.
    pub fn encode<T: Serialize + ?Sized>(self, what: &'static str, value: &T) -> Result<Vec<u8>, Error> {
        match self {
            Self::MessagePack => encode(what, value),
            Self::Bincode => check_size(VALUE_BYTES_MAX, what, bincode(what, value, LEVELS_MAX)?.to_vec()),
        }
    }

    /// Decodes a value and refuses left-over bytes.
    pub fn decode<T: DeserializeOwned>(self, what: &'static str, bytes: &[u8]) -> Result<T, Error> {
        match self {
            Self::MessagePack => message_pack::decode(what, bytes),
            Self::Bincode => wire::decode(what, bytes),
        }
    }

    const fn has_names(self) -> bool {
        matches!(self, Self::MessagePack)
    }
}

fn bincode<T: Serialize + ?Sized>(what: &'static str, value: &T, levels: u16) -> Result<Buffer, Error> {
    detect_too_deep(what, || Buffer::encode(what, &Checked::<T, false>(value, levels)))
}

/// Encodes a value of an entity type, like [`Codec::encode`]. The codec is known at compile time, so the compiler
/// generates no code for the other one. This halves the code of the shop.
pub fn encode_as<E: Entity, T: Serialize + ?Sized>(what: &'static str, value: &T) -> Result<Vec<u8>, Error> {
    if const { E::CODEC.has_names() } {
        encode(what, value)
    } else {
        check_size(VALUE_BYTES_MAX, what, bincode(what, value, LEVELS_MAX)?.to_vec())
    }
}

/// Like [`encode_as`], without an allocation. It accepts `Some(None)` and its like if the type reads them back.
#[doc(hidden)]
pub fn encode_in_buffer<E: Entity, T: Serialize + DeserializeOwned>(
    what: &'static str,
    value: &T,
) -> Result<Buffer, Error> {
    check_size(VALUE_BYTES_MAX, what, encode_levels::<E, T>(what, value, LEVELS_MAX)?)
}

/// Encodes a state of at most [`STATE_STORED_BYTES_MAX`]. Refuses one that is nested too deeply to be decoded again.
pub fn encode_state<E: Entity>(state: &E::State) -> Result<Vec<u8>, Error> {
    encode_state_in_buffer::<E>(state).map(|buffer| buffer.to_vec())
}

/// Like [`encode_state`], without an allocation.
#[doc(hidden)]
pub fn encode_state_in_buffer<E: Entity>(state: &E::State) -> Result<Buffer, Error> {
    let bytes = match encode_levels::<E, _>("state", state, LEVELS_DECODED) {
        Err(too_deep) if too_deep.is_too_deep() => {
            let bytes = encode_levels::<E, _>("state", state, LEVELS_MAX)?;
            decode_as::<E, E::State>("state", bytes.as_ref()).map_err(|_| too_deep)?;
            bytes
        }
        bytes => bytes?,
    };
    check_size(STATE_STORED_BYTES_MAX, "state", bytes)
}

/// True if a state has more than this number of levels.
#[doc(hidden)]
pub fn is_deeper<E: Entity>(state: &E::State, levels: u16) -> bool {
    encode_levels::<E, _>("state", state, levels).is_err_and(|error| error.is_too_deep())
}

/// The reason why a decision is refused that leads to a state with too many levels.
#[doc(hidden)]
pub fn too_deep(key: impl std::fmt::Display) -> String {
    format!(
        "the state of {key} would be nested too deeply; the limit is 128 levels of structs and collections in \
         MessagePack, and {LEVELS_MAX} levels with options and variants in any codec"
    )
}

fn encode_levels<E: Entity, T: Serialize + DeserializeOwned>(
    what: &'static str,
    value: &T,
    levels: u16,
) -> Result<Buffer, Error> {
    if const { E::CODEC.has_names() } {
        message_pack::encode_lossless(what, value, levels)
    } else {
        bincode(what, value, levels)
    }
}

/// Decodes a value of an entity type, like [`Codec::decode`].
pub fn decode_as<E: Entity, T: DeserializeOwned>(what: &'static str, bytes: &[u8]) -> Result<T, Error> {
    if const { E::CODEC.has_names() } { message_pack::decode(what, bytes) } else { wire::decode(what, bytes) }
}

pub(super) fn check_size<B: AsRef<[u8]>>(limit: usize, what: &'static str, encoded: B) -> Result<B, Error> {
    match encoded.as_ref().len() {
        bytes if bytes <= limit => Ok(encoded),
        bytes => Err(Error::TooLarge { what, bytes, limit }),
    }
}

/// Refuses bytes behind the end of a value.
pub(super) fn check_end(what: &'static str, left_over: usize) -> Result<(), Error> {
    match left_over {
        0 => Ok(()),
        _ => Err(Error::Malformed { what, detail: format!("{left_over} bytes left over") }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Reading {
        celsius: u64,
        at: u64,
    }

    /// The same type in a later build: fields reordered, and one added.
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct LaterReading {
        at: u64,
        #[serde(default)]
        unit: Option<String>,
        celsius: u64,
    }

    #[test]
    fn an_optional_field_needs_no_new_version_in_either_direction() {
        let old = encode("event", &Reading { celsius: 21, at: 7 }).expect("encodes");
        assert_eq!(decode("event", &old), Ok(LaterReading { at: 7, unit: None, celsius: 21 }));
        let new = encode("event", &LaterReading { at: 7, unit: Some("K".into()), celsius: 21 }).expect("encodes");
        assert_eq!(decode("event", &new), Ok(Reading { celsius: 21, at: 7 }));
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Note {
        #[serde(skip_serializing_if = "Option::is_none")]
        approved_by: Option<String>,
        text: String,
        author: String,
    }

    #[test]
    fn a_text_cannot_become_another_field() {
        let (text, author) = ("\u{1}".to_owned(), "\u{1}x\u{0}".to_owned());
        let note = Note { approved_by: None, text, author };
        let misread: Note = wire::decode("event", &wire::encode("event", &note).expect("encodes")).expect("decodes");
        assert_ne!(misread, note, "what bincode alone makes of it");
        let refused = Codec::Bincode.encode("event", &note).expect_err("a field is left out").to_string();
        assert!(refused.contains("`approved_by`"), "{refused}");
        let note = Note { approved_by: Some("ada".into()), ..note };
        assert_eq!(Codec::Bincode.encode("event", &note), wire::encode("event", &note), "all fields are there");
        let bytes = encode("event", &Note { approved_by: None, ..note }).expect("encodes");
        assert_eq!(decode::<Note>("event", &bytes).expect("decodes").approved_by, None);
    }

    #[test]
    fn some_that_would_be_read_as_none_is_refused() {
        #[derive(Serialize, Deserialize)]
        struct Wrapped(Option<u8>);
        #[derive(Serialize, Deserialize)]
        struct Marker;
        fn is_refused<T: Serialize + DeserializeOwned>(value: T) -> bool {
            let encoded = encode_lossless("event", &value);
            assert_eq!(encode("event", &value), encoded);
            encoded == Err(Error::Ambiguous { what: "event" })
        }
        assert!(is_refused(Some(None::<u8>)) && is_refused(Some(Some(None::<u8>))));
        assert!(is_refused(vec![None, Some(())]) && is_refused(Some(Wrapped(None))));
        assert!(is_refused(Some(serde_json::Value::Null)));
        assert!(!is_refused(None::<Option<u8>>) && !is_refused(Some(Some(1))) && !is_refused(Wrapped(None)));
        assert!(
            !is_refused(Some(vec![None::<u8>])) && !is_refused(Some(Ok::<(), ()>(()))) && !is_refused(Some(Marker))
        );
        let bytes = Codec::Bincode.encode("event", &Some(None::<u8>)).expect("encodes");
        assert_eq!(Codec::Bincode.decode("event", &bytes), Ok(Some(None::<u8>)));
    }

    #[test]
    fn left_over_bytes_are_refused() {
        for codec in [Codec::MessagePack, Codec::Bincode] {
            let mut bytes = codec.encode("event", &Reading { celsius: 21, at: 7 }).expect("encodes");
            bytes.push(0);
            assert!(codec.decode::<Reading>("event", &bytes).is_err(), "{codec:?}");
        }
    }

    #[test]
    fn deepest_value_that_is_encoded_is_decoded_on_a_small_stack() {
        #[derive(Serialize, Deserialize)]
        enum Chain {
            End,
            Link(Box<Chain>),
        }
        let chain = |links| (0..links).fold(Chain::End, |rest, _| Chain::Link(Box::new(rest)));
        for codec in [Codec::MessagePack, Codec::Bincode] {
            let bytes = codec.encode("event", &chain(LEVELS_MAX)).expect("encodes");
            assert!(codec.decode::<Chain>("event", &bytes).is_ok());
            assert_eq!(codec.encode("event", &chain(LEVELS_MAX + 1)), Err(Error::TooDeep { what: "event" }));
        }
    }

    #[test]
    fn only_the_depth_makes_a_value_too_deep() {
        #[derive(Default, PartialEq, Serialize)]
        struct Chain(Option<Box<Chain>>);
        struct Failing;
        impl Serialize for Failing {
            fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
                Err(serde::ser::Error::custom("it is nested too deeply"))
            }
        }
        let tail = Tail((0..=LEVELS_MAX).fold(Chain(None), |rest, _| Chain(Some(Box::new(rest)))));
        for codec in [Codec::MessagePack, Codec::Bincode] {
            assert_eq!(codec.encode("state", &tail), Err(Error::TooDeep { what: "state" }));
            assert!(matches!(codec.encode("state", &Failing), Err(Error::Malformed { .. })));
        }
    }

    #[test]
    fn values_that_are_nested_too_deeply_are_refused() {
        #[derive(Serialize, Deserialize)]
        struct Nested {
            inner: Option<Box<Nested>>,
        }
        let read = |depth| {
            let nested = (1..depth).fold(Nested { inner: None }, |inner, _| Nested { inner: Some(Box::new(inner)) });
            decode::<Nested>("event", &encode("event", &nested).expect("encodes")).map(drop)
        };
        assert_eq!(read(100), Ok(()));
        assert!(read(200).is_err());
    }
}
