//! Counts the entries of a message's lists and maps before it is decoded.
//!
//! An empty entry has two bytes in a message, and hundreds in memory. The descriptors of `proto/` say which fields are
//! lists, so a new field needs no code here.

use crate::gateway::invalid;
use prost::{
    Message as _,
    encoding::{WireType, decode_key, decode_varint},
};
use prost_types::{
    DescriptorProto, FileDescriptorSet,
    field_descriptor_proto::{Label, Type},
};
use std::{collections::HashMap, sync::LazyLock};
use tonic::Status;

/// Maximum number of entries in all lists and maps of a call. The routes accept far fewer.
const ENTRIES_MAX: usize = 10_000;
/// The decoder has the same limit.
const DEPTH_MAX: usize = 100;
/// A message begins with its flag of compression and its length.
const PREFIX_BYTES: usize = 5;

static SCHEMA: LazyLock<Schema> = LazyLock::new(Schema::of_services);

#[derive(Default)]
struct Schema {
    /// The type of the request for each path.
    requests: HashMap<String, String>,
    types: HashMap<String, DescriptorProto>,
}

enum Refusal {
    TooMany,
    /// The decoder would notice some errors only after it has decoded what follows them.
    Malformed,
}

/// Checks the body of a call to `path`.
///
/// # Errors
/// It has too many entries, or is no valid encoding.
pub fn check(path: &str, body: &[u8]) -> Result<(), Status> {
    let Some(name) = SCHEMA.requests.get(path) else { return Ok(()) };
    let mut left = ENTRIES_MAX;
    messages(body).try_for_each(|message| SCHEMA.count(name, message, 0, &mut left)).map_err(|refusal| match refusal {
        Refusal::TooMany => invalid(&format!("the lists and maps of the message have more than {ENTRIES_MAX} entries")),
        Refusal::Malformed => Status::internal("failed to decode Protobuf message"),
    })
}

/// The complete messages without compression. The service decodes no others.
fn messages(mut body: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let ([0, length @ ..], rest) = body.split_first_chunk::<PREFIX_BYTES>()? else { return None };
        let (message, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        body = rest;
        Some(message)
    })
}

impl Schema {
    fn of_services() -> Self {
        let descriptors: &[u8] = tonic::include_file_descriptor_set!("quorate");
        let mut schema = Self::default();
        for file in FileDescriptorSet::decode(descriptors).expect("protoc wrote the descriptors").file {
            for service in &file.service {
                for method in &service.method {
                    let path = format!("/{}.{}/{}", file.package(), service.name(), method.name());
                    schema.requests.insert(path, method.input_type().to_owned());
                }
            }
            schema.add_types(&format!(".{}", file.package()), &file.message_type);
        }
        schema
    }

    fn add_types(&mut self, parent: &str, types: &[DescriptorProto]) {
        for message in types {
            let name = format!("{parent}.{}", message.name());
            self.add_types(&name, &message.nested_type);
            self.types.insert(name, message.clone());
        }
    }

    /// Subtracts the entries of a message from `left`. A map is a list of pairs.
    fn count(&self, name: &str, mut message: &[u8], depth: usize, left: &mut usize) -> Result<(), Refusal> {
        let fields = &self.types.get(name).filter(|_| depth <= DEPTH_MAX).ok_or(Refusal::Malformed)?.field;
        while !message.is_empty() {
            let (number, content) = next_field(&mut message).ok_or(Refusal::Malformed)?;
            let Some(field) = fields.iter().find(|field| field.number().cast_unsigned() == number) else { continue };
            if field.label() == Label::Repeated {
                // Numbers can be packed into one field, with a byte for each.
                let is_number = !matches!(field.r#type(), Type::Message | Type::String | Type::Bytes);
                let entries = if is_number { content.len().max(1) } else { 1 };
                *left = left.checked_sub(entries).ok_or(Refusal::TooMany)?;
            }
            if field.r#type() == Type::Message {
                self.count(field.type_name(), content, depth + 1, left)?;
            }
        }
        Ok(())
    }
}

/// Takes the next field. Returns its number, and its content if it has a length.
fn next_field<'a>(message: &mut &'a [u8]) -> Option<(u32, &'a [u8])> {
    let (number, wire_type) = decode_key(message).ok()?;
    let length = match wire_type {
        WireType::Varint => decode_varint(message).map(|_| 0).ok()?,
        WireType::ThirtyTwoBit => 4,
        WireType::SixtyFourBit => 8,
        WireType::LengthDelimited => usize::try_from(decode_varint(message).ok()?).ok()?,
        // The fields of a group count as those of its message.
        WireType::StartGroup | WireType::EndGroup => 0,
    };
    let content = message.split_off(..length)?;
    Some((number, if wire_type == WireType::LengthDelimited { content } else { &[] }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::encoding::encode_key;
    use tonic::Code;

    fn code_of(path: &str, messages: &[&[u8]]) -> Code {
        let framed =
            |message: &&[u8]| [&[0][..], &u32::try_from(message.len()).expect("short").to_be_bytes(), message].concat();
        let body: Vec<u8> = messages.iter().flat_map(framed).collect();
        check(path, &body).map_or_else(|status| status.code(), |()| Code::Ok)
    }

    #[test]
    fn every_list_and_map_of_every_request_is_limited() {
        let mut lists = 0;
        for (path, name) in &SCHEMA.requests {
            for field in SCHEMA.types[name].field.iter().filter(|field| field.label() == Label::Repeated) {
                let mut entry = Vec::new();
                encode_key(field.number().cast_unsigned(), WireType::LengthDelimited, &mut entry);
                entry.push(0);
                let most = entry.repeat(ENTRIES_MAX);
                assert_eq!(code_of(path, &[&most]), Code::Ok, "{path}");
                assert_eq!(code_of(path, &[&entry.repeat(ENTRIES_MAX + 1)]), Code::InvalidArgument, "{path}");
                assert_eq!(code_of(path, &[&entry, &most]), Code::InvalidArgument, "a second message to {path}");
                lists += 1;
            }
        }
        assert!(lists >= 8, "{lists}");
    }

    #[test]
    fn groups_and_wrong_lengths_hide_no_entries() {
        let path = "/quorate.v1.TaskService/EnqueueTasks";
        let tasks = b"\x0a\x00".repeat(ENTRIES_MAX + 1);
        assert_eq!(code_of(path, &[&[b"\x7b\x7c", &tasks[..]].concat()]), Code::InvalidArgument);
        assert_eq!(code_of(path, &[&[b"\x0a\x02\x0a\x7f", &tasks[..]].concat()]), Code::Internal);
    }
}
