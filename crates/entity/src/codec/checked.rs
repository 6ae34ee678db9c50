//! Refuses values that a codec would write, but could not read back.
//!
//! - Encoding and decoding are recursive, so a value that is nested too deeply would overflow the stack. An option and a
//!   variant count as levels, too.
//! - `#[serde(skip_serializing_if)]` leaves fields out. Bincode writes no names, so a reader takes the bytes of the next
//!   field for the missing one, often without an error. Serde reports each skipped field to the serializer. Bincode
//!   ignores that report; this wrapper returns an error.
//! - MessagePack writes `Some(None)`, `Some(())` and `Some(Value::Null)` as nil, like `None`. This wrapper only counts
//!   them, because a type can tell them apart by leaving out a field that is `None`.

use crate::codec;
use serde::ser::{
    Error, Serialize, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
    SerializeTupleStruct, SerializeTupleVariant, Serializer,
};
use std::{cell::Cell, fmt::Display};

thread_local! {
    /// Set when a value has too many levels. The error of a serializer can carry only a text.
    static IS_TOO_DEEP: Cell<bool> = const { Cell::new(false) };
    /// Counts the values that are written as nil inside a `Some`.
    static NILS_IN_SOME: Cell<u64> = const { Cell::new(0) };
}

/// Runs `encode`, which serializes a [`Checked`] value in MessagePack. Also returns whether that has a `Some` that is
/// written as nil.
#[inline]
pub fn detect_nil_in_some<T>(encode: impl FnOnce() -> Result<T, codec::Error>) -> Result<(T, bool), codec::Error> {
    let before = NILS_IN_SOME.get();
    let encoded = encode()?;
    Ok((encoded, NILS_IN_SOME.get() != before))
}

/// Runs `encode`, which serializes a [`Checked`] value. Returns [`codec::Error::TooDeep`] if it fails for the depth.
#[inline]
pub fn detect_too_deep<T>(
    what: &'static str,
    encode: impl FnOnce() -> Result<T, codec::Error>,
) -> Result<T, codec::Error> {
    IS_TOO_DEEP.set(false);
    encode().map_err(|error| if IS_TOO_DEEP.get() { codec::Error::TooDeep { what } } else { error })
}

#[cold]
fn too_deep<E: Error>() -> E {
    IS_TOO_DEEP.set(true);
    E::custom("it is nested too deeply")
}

/// Serializes like the inner value. Fails if that has more than this number of levels, or if it skips a field although
/// the codec has no `NAMES`. `IS_IN_SOME` is true if the value alone stands for a `Some` in the encoding.
pub struct Checked<'a, T: ?Sized, const NAMES: bool, const IS_IN_SOME: bool = false>(pub &'a T, pub u16);

impl<T: Serialize + ?Sized, const NAMES: bool, const IS_IN_SOME: bool> Serialize for Checked<'_, T, NAMES, IS_IN_SOME> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(Checker::<S, NAMES, IS_IN_SOME>(serializer, self.1))
    }
}

/// Wraps a serializer, or a part of one. Has the number of levels that are left.
struct Checker<S, const NAMES: bool, const IS_IN_SOME: bool = false>(S, u16);

impl<S, const NAMES: bool, const IS_IN_SOME: bool> Checker<S, NAMES, IS_IN_SOME> {
    #[inline]
    fn count_nil() {
        if IS_IN_SOME {
            NILS_IN_SOME.set(NILS_IN_SOME.get().wrapping_add(1));
        }
    }

    #[inline]
    fn below<E: Error>(&self, levels: u16) -> Result<u16, E> {
        self.1.checked_sub(levels).ok_or_else(too_deep)
    }
}

macro_rules! leaves {
    ($($method:ident($($name:ident: $type:ty),*);)*) => {$(
        fn $method(self, $($name: $type),*) -> Result<S::Ok, S::Error> {
            self.0.$method($($name),*)
        }
    )*};
}

macro_rules! containers {
    ($($method:ident($($name:ident: $type:ty),*) -> $part:ident, $levels:literal;)*) => {$(
        fn $method(self, $($name: $type),*) -> Result<Self::$part, S::Error> {
            let left = self.below($levels)?;
            self.0.$method($($name),*).map(|part| Checker(part, left))
        }
    )*};
}

impl<S: Serializer, const NAMES: bool, const IS_IN_SOME: bool> Serializer for Checker<S, NAMES, IS_IN_SOME> {
    type Ok = S::Ok;
    type Error = S::Error;
    type SerializeSeq = Checker<S::SerializeSeq, NAMES>;
    type SerializeTuple = Checker<S::SerializeTuple, NAMES>;
    type SerializeTupleStruct = Checker<S::SerializeTupleStruct, NAMES>;
    type SerializeTupleVariant = Checker<S::SerializeTupleVariant, NAMES>;
    type SerializeMap = Checker<S::SerializeMap, NAMES>;
    type SerializeStruct = Checker<S::SerializeStruct, NAMES>;
    type SerializeStructVariant = Checker<S::SerializeStructVariant, NAMES>;

    leaves! {
        serialize_bool(v: bool);
        serialize_i8(v: i8);
        serialize_i16(v: i16);
        serialize_i32(v: i32);
        serialize_i64(v: i64);
        serialize_i128(v: i128);
        serialize_u8(v: u8);
        serialize_u16(v: u16);
        serialize_u32(v: u32);
        serialize_u64(v: u64);
        serialize_u128(v: u128);
        serialize_f32(v: f32);
        serialize_f64(v: f64);
        serialize_char(v: char);
        serialize_str(v: &str);
        serialize_bytes(v: &[u8]);
        serialize_unit_struct(name: &'static str);
        serialize_unit_variant(name: &'static str, index: u32, variant: &'static str);
    }

    containers! {
        serialize_seq(len: Option<usize>) -> SerializeSeq, 1;
        serialize_tuple(len: usize) -> SerializeTuple, 1;
        serialize_tuple_struct(name: &'static str, len: usize) -> SerializeTupleStruct, 1;
        serialize_tuple_variant(name: &'static str, index: u32, variant: &'static str, len: usize) -> SerializeTupleVariant, 2;
        serialize_map(len: Option<usize>) -> SerializeMap, 1;
        serialize_struct(name: &'static str, len: usize) -> SerializeStruct, 1;
        serialize_struct_variant(name: &'static str, index: u32, variant: &'static str, len: usize) -> SerializeStructVariant, 2;
    }

    fn serialize_none(self) -> Result<S::Ok, S::Error> {
        Self::count_nil();
        self.0.serialize_none()
    }

    fn serialize_unit(self) -> Result<S::Ok, S::Error> {
        Self::count_nil();
        self.0.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        // The codec without names writes a tag for `Some`.
        let value = Checked::<T, NAMES, NAMES>(value, self.below(1)?);
        self.0.serialize_some(&value)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Result<S::Ok, S::Error> {
        let value = Checked::<T, NAMES, IS_IN_SOME>(value, self.below(1)?);
        self.0.serialize_newtype_struct(name, &value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        let value = Checked::<T, NAMES>(value, self.below(1)?);
        self.0.serialize_newtype_variant(name, index, variant, &value)
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        self.0.collect_str(value)
    }

    fn is_human_readable(&self) -> bool {
        self.0.is_human_readable()
    }
}

/// Implements the serializer parts whose elements have no names.
macro_rules! elements {
    ($($part:ident $($method:ident)+;)*) => {$(
        impl<S: $part, const NAMES: bool> $part for Checker<S, NAMES> {
            type Ok = S::Ok;
            type Error = S::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), S::Error> {
                self.0.$method(&Checked::<T, NAMES>(value, self.1))
            })+

            fn end(self) -> Result<S::Ok, S::Error> {
                self.0.end()
            }
        }
    )*};
}

elements! {
    SerializeSeq serialize_element;
    SerializeTuple serialize_element;
    SerializeTupleStruct serialize_field;
    SerializeTupleVariant serialize_field;
    SerializeMap serialize_key serialize_value;
}

macro_rules! fields {
    ($($part:ident)*) => {$(
        impl<S: $part, const NAMES: bool> $part for Checker<S, NAMES> {
            type Ok = S::Ok;
            type Error = S::Error;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), S::Error> {
                self.0.serialize_field(name, &Checked::<T, NAMES>(value, self.1))
            }

            fn skip_field(&mut self, name: &'static str) -> Result<(), S::Error> {
                if NAMES {
                    return self.0.skip_field(name);
                }
                Err(S::Error::custom(format_args!(
                    "`skip_serializing_if` leaves out the field `{name}`, which bincode cannot note; \
                     `Codec::MessagePack` can"
                )))
            }

            fn end(self) -> Result<S::Ok, S::Error> {
                self.0.end()
            }
        }
    )*};
}

fields! { SerializeStruct SerializeStructVariant }
