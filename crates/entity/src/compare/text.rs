//! Writes any serializable value as text, so that entities need neither `Debug` nor `PartialEq`.
//!
//! Equal values have equal texts: the entries of maps, hash sets and heaps are sorted.

use serde::{
    Serialize, Serializer,
    de::value::Error,
    ser::{
        SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple, SerializeTupleStruct,
        SerializeTupleVariant,
    },
};
use std::{any::type_name, cell::Cell};

/// The value, in a form like that of `Debug`.
pub fn text<T: Serialize + ?Sized>(value: &T) -> String {
    text_and_order(value).0
}

/// Like [`text`], and tells which parts of the value serde shows in an arbitrary order.
pub fn text_and_order<T: Serialize + ?Sized>(value: &T) -> (String, Unordered) {
    let unordered = Cell::default();
    let text = value.serialize(Text(&unordered)).unwrap_or_else(|error| format!("<{error}>"));
    (text, unordered.get())
}

/// The kinds of collections in a value that have several entries in an arbitrary order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unordered {
    /// Hash sets and heaps.
    pub sets: bool,
    /// Maps other than `BTreeMap`.
    pub maps: bool,
}

#[derive(Clone, Copy)]
struct Text<'a>(&'a Cell<Unordered>);

/// The order in which a collection shows its entries.
#[derive(PartialEq)]
enum Order {
    Fixed,
    /// Sorted by keys, which is not the order of their texts.
    Keys,
    AnySet,
    AnyMap,
}

/// The parts of a list, map, tuple or struct.
struct Parts<'a> {
    text: Text<'a>,
    open: String,
    parts: Vec<String>,
    close: &'static str,
    order: Order,
}

macro_rules! with_debug {
    ($($method:ident: $type:ty),*) => {
        $(fn $method(self, value: $type) -> Result<String, Error> {
            Ok(format!("{value:?}"))
        })*
    };
}

impl<'a> Serializer for Text<'a> {
    type Ok = String;
    type Error = Error;
    type SerializeSeq = Parts<'a>;
    type SerializeTuple = Parts<'a>;
    type SerializeTupleStruct = Parts<'a>;
    type SerializeTupleVariant = Parts<'a>;
    type SerializeMap = Parts<'a>;
    type SerializeStruct = Parts<'a>;
    type SerializeStructVariant = Parts<'a>;

    with_debug!(serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64, serialize_i128: i128);
    with_debug!(serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64, serialize_u128: u128);
    with_debug!(serialize_f32: f32, serialize_f64: f64, serialize_bool: bool);
    with_debug!(serialize_char: char, serialize_str: &str, serialize_bytes: &[u8]);

    fn serialize_none(self) -> Result<String, Error> {
        Ok("None".into())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<String, Error> {
        self.serialize_newtype_struct("Some", value)
    }

    fn serialize_unit(self) -> Result<String, Error> {
        Ok("()".into())
    }

    fn serialize_unit_struct(self, name: &'static str) -> Result<String, Error> {
        Ok(name.into())
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<String, Error> {
        Ok(variant.into())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Result<String, Error> {
        Ok(format!("{name}({})", value.serialize(self)?))
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<String, Error> {
        self.serialize_newtype_struct(variant, value)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Parts<'a>, Error> {
        Ok(Parts::between(self, "[".into(), "]"))
    }

    /// Serde has no sets. Only the type of the collection shows that its order is arbitrary.
    fn collect_seq<I>(self, items: I) -> Result<String, Error>
    where
        I: IntoIterator,
        I::Item: Serialize,
    {
        let order = if is::<I>("HashSet") || is::<I>("BinaryHeap") { Order::AnySet } else { Order::Fixed };
        let mut parts = Parts { order, ..self.serialize_seq(None)? };
        items.into_iter().try_for_each(|item| parts.add("", &item))?;
        Ok(parts.join())
    }

    fn serialize_tuple(self, _: usize) -> Result<Parts<'a>, Error> {
        Ok(Parts::between(self, "(".into(), ")"))
    }

    fn serialize_tuple_struct(self, name: &'static str, _: usize) -> Result<Parts<'a>, Error> {
        Ok(Parts::between(self, format!("{name}("), ")"))
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Parts<'a>, Error> {
        self.serialize_tuple_struct(variant, 0)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Parts<'a>, Error> {
        Ok(Parts { order: Order::AnyMap, ..Parts::between(self, "{".into(), "}") })
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(self, all: I) -> Result<String, Error> {
        let order = if is::<I>("BTreeMap") { Order::Keys } else { Order::AnyMap };
        let mut parts = Parts { order, ..self.serialize_map(None)? };
        all.into_iter().try_for_each(|(key, value)| parts.serialize_entry(&key, &value))?;
        Ok(parts.join())
    }

    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Parts<'a>, Error> {
        Ok(Parts::between(self, format!("{name} {{ "), " }"))
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
        _: usize,
    ) -> Result<Parts<'a>, Error> {
        self.serialize_struct(name, 0)
    }
}

/// True if the name of a type ends with `name`, without its parameters.
fn is<T>(name: &str) -> bool {
    type_name::<T>().split('<').next().is_some_and(|path| path.ends_with(name))
}

impl<'a> Parts<'a> {
    fn between(text: Text<'a>, open: String, close: &'static str) -> Self {
        Self { text, open, parts: Vec::new(), close, order: Order::Fixed }
    }

    /// Adds a value, after the name of its field if it has one.
    fn add<T: Serialize + ?Sized>(&mut self, field: &str, value: &T) -> Result<(), Error> {
        let value = value.serialize(self.text)?;
        self.parts.push(if field.is_empty() { value } else { format!("{field}: {value}") });
        Ok(())
    }

    fn join(mut self) -> String {
        if self.order != Order::Fixed && self.parts.len() > 1 {
            self.parts.sort();
            let Unordered { sets, maps } = self.text.0.get();
            let (sets, maps) = (sets || self.order == Order::AnySet, maps || self.order == Order::AnyMap);
            self.text.0.set(Unordered { sets, maps });
        }
        self.open + &self.parts.join(", ") + self.close
    }
}

macro_rules! parts_of {
    ($($kind:ident::$method:ident($($field:ident)?)),*) => {
        $(impl $kind for Parts<'_> {
            type Ok = String;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($field: &'static str,)? value: &T) -> Result<(), Error> {
                self.add([$($field,)? ""][0], value)
            }

            fn end(self) -> Result<String, Error> {
                Ok(self.join())
            }
        })*
    };
}

parts_of!(SerializeSeq::serialize_element(), SerializeTuple::serialize_element());
parts_of!(SerializeTupleStruct::serialize_field(), SerializeTupleVariant::serialize_field());
parts_of!(SerializeStruct::serialize_field(field), SerializeStructVariant::serialize_field(field));

impl SerializeMap for Parts<'_> {
    type Ok = String;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.add("", key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let key = self.parts.pop().unwrap_or_default();
        self.add(&key, value)
    }

    fn end(self) -> Result<String, Error> {
        Ok(self.join())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::{HashMap, HashSet};

    #[derive(Debug, Serialize)]
    enum Shape {
        Point,
        Circle(f64),
        Line(i8, i8),
        Label { words: Vec<String>, size: Option<(u8, char)> },
    }

    #[test]
    fn values_look_as_with_debug() {
        let label = Shape::Label { words: vec!["b\n".into(), "a".into()], size: Some((1, 'x')) };
        let shapes = vec![Shape::Point, Shape::Circle(0.5), Shape::Line(-1, 1), label];
        assert_eq!(text(&shapes), format!("{shapes:?}"));
    }

    #[test]
    fn hash_maps_and_sets_are_sorted_and_lists_of_them_are_not() {
        let sets: Vec<HashSet<u8>> = vec![(5..10).collect(), (0..5).collect()];
        assert_eq!(text(&sets), "[[5, 6, 7, 8, 9], [0, 1, 2, 3, 4]]");
        let map: HashMap<u8, u8> = (0..5).map(|key| (key, 9 - key)).collect();
        assert_eq!(text(&map), "{0: 9, 1: 8, 2: 7, 3: 6, 4: 5}");
    }
}
