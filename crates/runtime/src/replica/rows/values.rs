//! Encodes and decodes the values of rows.
//!
//! A *wrong row* is one that the store has read as it was written, but that makes no sense. It bars one replica, while
//! other damage stops the node.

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

/// Decodes the value at the start of `bytes`. Also returns the bytes after it.
pub fn decode_start<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<(T, &'a [u8]), Error> {
    wire::decode_start(PLACE, bytes).map_err(wrong_row)
}

pub fn wrong_row(detail: impl Display) -> Error {
    Error::WrongRow { place: PLACE.into(), detail: detail.to_string() }
}

pub fn wrong_row_at(key: &[u8], detail: &str) -> Error {
    Error::WrongRow { place: format!("row {} of {PLACE}", key.escape_ascii()), detail: detail.to_owned() }
}

pub fn is_wrong_row(error: &Error) -> bool {
    matches!(error, Error::WrongRow { .. })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_rows_are_told_from_other_damage() {
        assert!(is_wrong_row(&decode::<String>(&[9]).unwrap_err()));
        let wrong = wrong_row_at(b"e", "it is incomplete");
        assert!(is_wrong_row(&wrong));
        assert_eq!(wrong.to_string(), "row e of applied state is corrupt: it is incomplete", "replicas hash this text");
        assert!(!is_wrong_row(&Error::Corrupt { place: PLACE.into(), detail: PLACE.into() }));
    }
}
