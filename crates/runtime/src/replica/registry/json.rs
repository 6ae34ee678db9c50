//! Converts the events, commands and replies of an entity type to and from JSON, for operators.

use quorate_entity::{
    Entity, Versioned,
    codec::{Error, decode_as},
    decode_command, decode_event, encode_command,
};
use quorate_net::__private::supervision::guard;
use serde_json::{Value, to_value};

/// Maximum length of the name of a variant, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// The conversions of one entity type. Each returns a panic of the app's code as an error.
pub struct JsonForms {
    entity_type: &'static str,
    is_internal: bool,
    event: fn(&Versioned) -> Result<Value, Error>,
    command: fn(&Versioned) -> Result<Value, Error>,
    reply: fn(&[u8]) -> Result<Value, Error>,
    reason: fn(&[u8]) -> Result<String, Error>,
    parse_command: fn(&[u8]) -> Result<Versioned, Error>,
}

impl JsonForms {
    pub(super) fn of<E: Entity>() -> Self {
        Self {
            entity_type: E::TYPE,
            is_internal: E::IS_INTERNAL,
            event: |stored| to_value(decode_event::<E>(stored)?).map_err(|error| malformed("event", &error)),
            command: |stored| to_value(decode_command::<E>(stored)?).map_err(|error| malformed("command", &error)),
            reply: |bytes| {
                to_value(decode_as::<E, E::Reply>("reply", bytes)?).map_err(|error| malformed("reply", &error))
            },
            reason: |bytes| Ok(decode_as::<E, E::Rejection>("rejection", bytes)?.to_string()),
            parse_command: |json| {
                let command: E::Command = serde_json::from_slice(json).map_err(|error| malformed("command", &error))?;
                encode_command::<E>(&command)
            },
        }
    }

    /// False for the types on which the cluster itself depends. They trust their commands.
    pub(crate) fn takes_commands(&self) -> bool {
        !(self.is_internal || self.entity_type.starts_with('_') || self.entity_type.starts_with("quorate_"))
    }

    pub(crate) fn event(&self, stored: &Versioned) -> Result<Value, Error> {
        self.guarded(|| (self.event)(stored))
    }

    pub(crate) fn command(&self, stored: &Versioned) -> Result<Value, Error> {
        self.guarded(|| (self.command)(stored))
    }

    pub(crate) fn reply(&self, bytes: &[u8]) -> Result<Value, Error> {
        self.guarded(|| (self.reply)(bytes))
    }

    /// The text of an encoded rejection.
    pub(crate) fn reason(&self, bytes: &[u8]) -> String {
        self.guarded(|| (self.reason)(bytes)).unwrap_or_else(|error| format!("the reason cannot be read: {error}"))
    }

    /// Encodes a command. It refuses a field that serde would ignore, because that is probably misspelt.
    pub(crate) fn parse_command(&self, json: &[u8]) -> Result<Versioned, Error> {
        let command = self.guarded(|| (self.parse_command)(json))?;
        if let (Ok(given), Ok(understood)) = (serde_json::from_slice::<Value>(json), self.command(&command))
            && let Some(field) = ignored_field(&given, &understood)
        {
            return Err(malformed("command", &format_args!("unknown field `{field}`")));
        }
        Ok(command)
    }

    fn guarded<T>(&self, convert: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
        guard("decode", self.entity_type, convert).map_err(|panic| malformed("value", &panic))?
    }
}

/// The name of an enum's variant, without its data. `None` for other values.
pub(crate) fn variant_name(value: &Value) -> Option<String> {
    let name = match value {
        Value::String(name) => name.as_str(),
        Value::Object(members) if members.contains_key("type") => value["type"].as_str()?,
        Value::Object(members) if members.len() == 1 => members.keys().next()?.as_str(),
        _ => return None,
    };
    let is_name = name.len() <= NAME_BYTES_MAX && name.bytes().all(|b| b.is_ascii_alphabetic() || b"_-".contains(&b));
    is_name.then(|| name.to_owned())
}

/// The first field of `given` that `understood` lacks. An empty value does not count, because serde may leave it out.
fn ignored_field<'a>(given: &'a Value, understood: &Value) -> Option<&'a str> {
    match (given, understood) {
        (Value::Object(given), Value::Object(understood)) => {
            given.iter().find_map(|(name, value)| match understood.get(name) {
                Some(understood) => ignored_field(value, understood),
                None => (!is_empty(value)).then_some(name.as_str()),
            })
        }
        (Value::Array(given), Value::Array(understood)) => {
            given.iter().zip(understood).find_map(|(given, understood)| ignored_field(given, understood))
        }
        _ => None,
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(value) => !value,
        Value::Number(number) => number.as_u64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(members) => members.is_empty(),
    }
}

fn malformed(what: &'static str, detail: &dyn std::fmt::Display) -> Error {
    Error::Malformed { what, detail: detail.to_string() }
}
