//! Writes the canonical form of a usual JSON body while it is parsed, so that its fingerprint needs no `Value`.
//!
//! The result must have exactly the bytes that [`super::canonical`] hashes. Everything whose meaning depends on the features
//! of serde_json is left to that function: numbers other than 64-bit integers, and the library's private member names.
//! So are repeated names.

use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use std::{cell::RefCell, fmt, io::Write as _, ops::Range};

/// Limits the buffers that a thread keeps, and the copying: each object moves its members once, to sort them.
const BODY_BYTES_MAX: usize = 4 << 10;
/// A text begins with its tag and its length.
const TEXT_HEAD: usize = 9;

#[derive(Default)]
struct Canonical {
    bytes: Vec<u8>,
    /// The members of the open objects: the place of each name, and the end of its value.
    members: Vec<(Range<usize>, usize)>,
}

/// Passes the canonical form of a body to `take`. Returns `None` if the body is unusual, or is not JSON.
pub(super) fn with_canonical<R>(body: &[u8], take: impl FnOnce(&[u8]) -> R) -> Option<R> {
    thread_local! {
        static BUFFERS: RefCell<Canonical> = RefCell::default();
    }
    if body.len() > BODY_BYTES_MAX {
        return None;
    }
    BUFFERS.with_borrow_mut(|form| {
        form.bytes.clear();
        form.members.clear();
        let mut json = serde_json::Deserializer::from_slice(body);
        form.deserialize(&mut json).and_then(|()| json.end()).ok()?;
        Some(take(&form.bytes))
    })
}

impl Canonical {
    /// Writes a tag, and leaves room for a length. Returns the end of that room.
    fn begin(&mut self, tag: u8) -> usize {
        self.bytes.extend_from_slice(&[tag, 0, 0, 0, 0, 0, 0, 0, 0]);
        self.bytes.len()
    }

    fn set_length(&mut self, begun: usize, length: usize) {
        self.bytes[begun - 8..begun].copy_from_slice(&(length as u64).to_le_bytes());
    }

    fn number<E: de::Error>(&mut self, number: impl fmt::Display) -> Result<(), E> {
        let begun = self.begin(b'd');
        write!(self.bytes, "{number}").map_err(E::custom)?;
        self.set_length(begun, self.bytes.len() - begun);
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for &mut Canonical {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Canonical {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON whose numbers are integers")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        self.bytes.push(b'n');
        Ok(())
    }

    fn visit_bool<E>(self, value: bool) -> Result<(), E> {
        self.bytes.push(if value { b't' } else { b'f' });
        Ok(())
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<(), E> {
        self.number(number)
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<(), E> {
        self.number(number)
    }

    fn visit_str<E>(self, text: &str) -> Result<(), E> {
        let begun = self.begin(b's');
        self.set_length(begun, text.len());
        self.bytes.extend_from_slice(text.as_bytes());
        Ok(())
    }

    fn visit_seq<S: SeqAccess<'de>>(self, mut items: S) -> Result<(), S::Error> {
        let (begun, mut count) = (self.begin(b'a'), 0);
        while items.next_element_seed(&mut *self)?.is_some() {
            count += 1;
        }
        self.set_length(begun, count);
        Ok(())
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<(), M::Error> {
        let (begun, first) = (self.begin(b'o'), self.members.len());
        let mut end = begun;
        while map.next_key_seed(&mut *self)?.is_some() {
            let name = end + TEXT_HEAD..self.bytes.len();
            if self.bytes[name.clone()].starts_with(b"$serde_json") {
                return Err(de::Error::custom("a private name of serde_json"));
            }
            map.next_value_seed(&mut *self)?;
            end = self.bytes.len();
            self.members.push((name, end));
        }
        self.set_length(begun, self.members.len() - first);
        let name = |(name, _): &(Range<usize>, usize)| &self.bytes[name.clone()];
        self.members[first..].sort_unstable_by_key(name);
        if self.members[first..].windows(2).any(|pair| name(&pair[0]) == name(&pair[1])) {
            return Err(de::Error::custom("a repeated name"));
        }
        for (name, value_end) in self.members.drain(first..) {
            // A name has a length, but no tag.
            self.bytes.extend_from_within(name.start - 8..value_end);
        }
        self.bytes.drain(begun..end);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::identity::{fingerprint, fingerprint_of_bytes};
    use proptest::{collection::vec, prelude::*, sample::select, test_runner::RngSeed};

    fn json() -> impl Strategy<Value = String> {
        let texts = || select(&[r#""""#, r#""a""#, r#""\u0061""#, r#""ab""#, r#""b""#, r#""é\n""#, r#""Z""#][..]);
        let others = select(&["null", "true", "false", "0", "-7", "18446744073709551615", "-9223372036854775808"][..]);
        prop_oneof![texts(), others].prop_map(String::from).prop_recursive(4, 30, 4, move |inner| {
            let member = (texts(), inner.clone()).prop_map(|(name, value)| format!("{name} :{value}"));
            prop_oneof![
                vec(inner, 0..4).prop_map(|items| format!("[{}]", items.join(", "))),
                vec(member, 0..4).prop_map(|members| format!("{{{}}}", members.join(","))),
            ]
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(1000) })]
        #[test]
        fn body_has_the_fingerprint_of_its_value(body in json()) {
            let value = serde_json::from_str(&body).unwrap();
            assert_eq!(fingerprint_of_bytes("POST", "/", body.as_bytes()), fingerprint("POST", "/", &value));
        }
    }

    #[test]
    fn only_usual_bodies_are_streamed() {
        let is_streamed = |body: &str| with_canonical(body.as_bytes(), |_| ()).is_some();
        let (large, deep) = (format!("{:?}", "x".repeat(BODY_BYTES_MAX)), "[".repeat(200) + &"]".repeat(200));
        let private = r#"{"$serde_json::private::RawValue":"1"}"#;
        for body in ["", "{} x", "1.0", "1e2", "18446744073709551616", r#"{"a":1,"a":2}"#, private, &large, &deep] {
            assert!(!is_streamed(body), "{body}");
        }
        assert!(is_streamed(r#"{"items":[{"sku":"mug","quantity":-2}],"backorder":true,"email":null}"#));
    }
}
