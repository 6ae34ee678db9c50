//! Encodes the cluster's own structures for node links and disks, in bincode 2 with its standard configuration (little
//! endian, variable-length integers).
//!
//! Bincode writes no field names and is not self-describing: the order of the fields *is* the
//! format. Values that belong to an entity type go through its [`Codec`](super::Codec) instead.

use super::codec::{Error, VALUE_BYTES_MAX, check_end, check_size};
use bincode::{
    config::{Configuration, standard},
    error::{DecodeError, EncodeError},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{cell::RefCell, fmt, io::Write as _};

const CONFIG: Configuration = standard();

/// Encodes a value of at most [`VALUE_BYTES_MAX`].
pub fn encode<T: Serialize + ?Sized>(what: &'static str, value: &T) -> Result<Vec<u8>, Error> {
    encode_in_buffer(what, value).map(|buffer| buffer.to_vec())
}

/// Like [`encode`], without an allocation.
#[doc(hidden)]
pub fn encode_in_buffer<T: Serialize + ?Sized>(what: &'static str, value: &T) -> Result<Buffer, Error> {
    check_size(VALUE_BYTES_MAX, what, Buffer::encode(what, value)?)
}

/// Like `encode`, without the size limit.
pub fn encode_any_size<T: Serialize + ?Sized>(what: &'static str, value: &T) -> Result<Vec<u8>, Error> {
    Buffer::encode(what, value).map(|buffer| buffer.to_vec())
}

/// Decodes a value and refuses left-over bytes.
pub fn decode<T: DeserializeOwned>(what: &'static str, bytes: &[u8]) -> Result<T, Error> {
    decode_borrowed(what, bytes)
}

/// Like [`decode`], for a value that refers to `bytes`.
pub fn decode_borrowed<'a, T: Deserialize<'a>>(what: &'static str, bytes: &'a [u8]) -> Result<T, Error> {
    let (value, rest) = decode_start(what, bytes)?;
    check_end(what, rest.len())?;
    Ok(value)
}

/// Decodes the value at the start of `bytes`. Also returns the bytes after it.
#[inline]
pub fn decode_start<'a, T: Deserialize<'a>>(what: &'static str, bytes: &'a [u8]) -> Result<(T, &'a [u8]), Error> {
    let config = CONFIG.with_limit::<{ 16 * VALUE_BYTES_MAX }>();
    let (value, read) = bincode::serde::borrow_decode_from_slice(bytes, config)
        .map_err(|error| Error::Malformed { what, detail: explain_decode(&error) })?;
    Ok((value, &bytes[read..]))
}

/// Like `format!`, with one allocation. `format!` grows a text that begins with an argument several times.
pub fn text<T: for<'a> From<&'a str>>(arguments: fmt::Arguments<'_>) -> T {
    let mut buffer = Buffer::take();
    // A vector takes every write.
    let _ = buffer.0.write_fmt(arguments);
    T::from(&String::from_utf8_lossy(&buffer.0))
}

const NOT_SELF_DESCRIBING: &str = "bincode can read neither `serde_json::Value` nor types with the serde attributes \
                                   `tag`, `untagged` or `flatten`; `Codec::MessagePack` can";

fn explain_encode(error: EncodeError) -> String {
    match error {
        EncodeError::Serde(_) => NOT_SELF_DESCRIBING.to_owned(),
        EncodeError::OtherString(detail) => detail,
        other => other.to_string(),
    }
}

fn explain_decode(error: &DecodeError) -> String {
    match error {
        DecodeError::Serde(_) => NOT_SELF_DESCRIBING.to_owned(),
        other => other.to_string(),
    }
}

/// The largest buffer that a thread keeps for its next value, in bytes.
const BUFFER_BYTES_KEPT: usize = 64 << 10;
/// A decision holds its events and its reply while it encodes a state, which contains its tail.
const BUFFERS_KEPT: usize = 4;

thread_local! {
    static BUFFERS: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

/// Encoded bytes in a buffer of the thread, which is used again after the drop.
#[doc(hidden)]
pub struct Buffer(pub(super) Vec<u8>);

impl Buffer {
    /// Like [`encode_any_size`], without an allocation.
    pub fn encode<T: Serialize + ?Sized>(what: &'static str, value: &T) -> Result<Self, Error> {
        let mut buffer = Self::take();
        match bincode::serde::encode_into_std_write(value, &mut buffer.0, CONFIG) {
            Ok(_) => Ok(buffer),
            Err(error) => Err(Error::Malformed { what, detail: explain_encode(error) }),
        }
    }

    /// Adds bytes at the end.
    pub fn append(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    /// An empty buffer.
    pub fn take() -> Self {
        Self(BUFFERS.with_borrow_mut(Vec::pop).unwrap_or_default())
    }

    /// A copy of the bytes, without spare room.
    pub fn to_vec(&self) -> Vec<u8> {
        self.0.clone()
    }
}

impl AsMut<Vec<u8>> for Buffer {
    fn as_mut(&mut self) -> &mut Vec<u8> {
        &mut self.0
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if self.0.capacity() <= BUFFER_BYTES_KEPT {
            self.0.clear();
            BUFFERS.with_borrow_mut(|kept| {
                if kept.len() < BUFFERS_KEPT {
                    kept.push(std::mem::take(&mut self.0));
                }
            });
        }
    }
}
