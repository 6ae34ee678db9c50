//! Encodes and decodes the values of rows.
//!
//! A *wrong row* is one that the store has read as it was written, but that makes no sense. It bars one replica, while
//! other damage stops the node. [`Error`] is released and gets no variant, so only this file knows the form of that reason.

use quorate_entity::wire::{self, Buffer};
use quorate_storage::Error;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::fmt::Display;

const PLACE: &str = "applied state";

pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, Error> {
    wire::encode_any_size(PLACE, value).map_err(wrong_row)
}

/// Like [`encode`], for a value that the overlay copies at once.
pub fn encode_in_buffer<T: Serialize>(value: &T) -> Result<Buffer, Error> {
    Buffer::encode(PLACE, value).map_err(wrong_row)
}

pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
    wire::decode(PLACE, bytes).map_err(wrong_row)
}

pub fn decode_borrowed<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Error> {
    wire::decode_borrowed(PLACE, bytes).map_err(wrong_row)
}

pub fn wrong_row(detail: impl Display) -> Error {
    Error::Corrupt { place: PLACE.into(), detail: detail.to_string() }
}

pub fn wrong_row_at(key: &[u8], detail: &str) -> Error {
    Error::Corrupt { place: format!("row {} of {PLACE}", key.escape_ascii()), detail: detail.to_owned() }
}

pub fn is_wrong_row(error: &Error) -> bool {
    matches!(error, Error::Corrupt { place, .. } if place.ends_with(PLACE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_rows_are_told_from_other_damage() {
        assert!(is_wrong_row(&decode::<String>(&[9]).unwrap_err()));
        assert!(is_wrong_row(&wrong_row_at(b"e", "it is incomplete")));
        assert!(!is_wrong_row(&Error::Corrupt { place: "log entry 7 of group 1".into(), detail: PLACE.into() }));
    }
}
