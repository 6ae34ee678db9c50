//! A document as one line of a file.
//!
//! A line is usually the document itself, with its id in the field `_id`. A document that would not come back from that
//! form is wrapped: `{"_id": …, "$document": …, "$expires_at": …}`.

use super::{
    extended::{compact, id_type, plain, quoted},
    ids::IdType,
};
use quorate_entity::EntityKey;
use quorate_http::time::parse_rfc3339;
use quorate_work::{
    __private::raw::{self, Field},
    documents::DOCUMENT_BYTES_MAX,
    json::JsonText,
};
use serde::Deserialize;

pub const ID: &str = "_id";
const DOCUMENT: &str = "$document";
const EXPIRES_AT: &str = "$expires_at";
/// Maximum number of characters of an id in a message.
const SHOWN_CHARS_MAX: usize = 80;

/// A document, with the names of the API.
#[derive(Deserialize)]
pub struct Line {
    pub id: String,
    /// The type that the id has in a file.
    #[serde(skip)]
    pub id_type: IdType,
    document: JsonText,
    expires_at: Option<String>,
}

impl Line {
    /// The error says what is wrong with the line.
    pub fn read(bytes: &[u8], collection: &str, id_field: &str) -> Result<Self, String> {
        // Files that were joined have a byte order mark in their middle.
        let (text, has_errors) = encoding_rs::UTF_8.decode_with_bom_removal(bytes);
        if has_errors {
            return Err("is not in UTF-8; save the file as UTF-8".into());
        }
        let fields = raw::fields(&text).map_err(|error| malformed(&error))?;
        let is_of_wrapper =
            |field: &Field<'_>| [ID, DOCUMENT, EXPIRES_AT].iter().any(|name| raw::is_named(field, name));
        let (id, document, expires_at) = match raw::value_of(&fields, DOCUMENT) {
            Some(document) if fields.iter().all(is_of_wrapper) => {
                let own = raw::fields(document).unwrap_or_default();
                let id = value_at(if id_field == ID { &fields } else { &own }, id_field);
                (id, compact(document), raw::value_of(&fields, EXPIRES_AT).map(time).transpose()?)
            }
            _ => (value_at(&fields, id_field), object(&fields, id_field == ID), None),
        };
        let id = id.ok_or_else(|| format!("has no field `{id_field}`; --id-field names the field with the id"))?;
        if document.len() > DOCUMENT_BYTES_MAX {
            return Err(format!("the document takes {} bytes; the limit is {DOCUMENT_BYTES_MAX}", document.len()));
        }
        Ok(Self {
            id: checked_id(&plain(id), collection)?,
            id_type: id_type(id),
            document: JsonText::from_checked(document),
            expires_at,
        })
    }

    /// The line of an export, with its line break.
    pub fn write(&self) -> String {
        let (id, document) = (quoted(&self.id), compact(self.document.as_str()));
        let is_reserved = |field: &Field<'_>| raw::is_named(field, ID) || raw::is_named(field, DOCUMENT);
        let is_plain = self.expires_at.is_none()
            && raw::fields(&document).is_ok_and(|fields| !fields.iter().any(is_reserved))
            && plain(&document) == document;
        match is_plain {
            true if document == "{}" => format!("{{\"{ID}\":{id}}}\n"),
            true => format!("{{\"{ID}\":{id},{}\n", &document[1..]),
            false => format!("{{\"{ID}\":{id},\"{DOCUMENT}\":{document}{}}}\n", self.expiry(EXPIRES_AT)),
        }
    }

    /// The document as an entry of a batch.
    pub fn entry(&self) -> String {
        let (id, expiry) = (quoted(&self.id), self.expiry("expires_at"));
        [r#"{"id":"#, id.as_str(), r#","document":"#, self.document.as_str(), expiry.as_str(), "}"].concat()
    }

    /// A comma and the field with this name, if the document expires.
    fn expiry(&self, name: &str) -> String {
        self.expires_at.as_deref().map(|at| format!(r#","{name}":{}"#, quoted(at))).unwrap_or_default()
    }
}

fn malformed(error: &serde_json::Error) -> String {
    let message = error.to_string();
    match (error.is_data(), error.is_eof(), message.rsplit_once(" at line ")) {
        (true, ..) => "is no JSON object".to_owned(),
        (_, true, _) => "is not valid JSON: it ends too early".to_owned(),
        (.., Some((cause, _))) if error.line() == 1 => format!("is not valid JSON: {cause} at byte {}", error.column()),
        (.., cause) => format!("is not valid JSON: {}", cause.map_or(message.as_str(), |(cause, _)| cause)),
    }
}

fn object(fields: &[Field<'_>], drops_id: bool) -> String {
    let bytes: usize = fields.iter().map(|(name, value)| name.len() + value.len() + 2).sum();
    let mut object = String::with_capacity(bytes + 1);
    object.push('{');
    for (name, value) in fields.iter().filter(|field| !(drops_id && raw::is_named(field, ID))) {
        // Only objects and arrays can contain white space or wrappers.
        let rewritten = value.starts_with(['{', '[']).then(|| plain(value));
        object.extend([if object.len() > 1 { "," } else { "" }, name, ":", rewritten.as_deref().unwrap_or(value)]);
    }
    object + "}"
}

fn value_at<'a>(fields: &[Field<'a>], path: &str) -> Option<&'a str> {
    raw::value_of(fields, path).or_else(|| {
        let (name, nested) = path.split_once('.')?;
        value_at(&raw::fields(raw::value_of(fields, name)?).ok()?, nested)
    })
}

/// A text is the id itself, and a number is the id with its digits. MongoDB's shell stores 7 as 7.0.
fn checked_id(json: &str, collection: &str) -> Result<String, String> {
    let shown = || json.chars().take(SHOWN_CHARS_MAX).collect::<String>();
    let id = match json.as_bytes().first() {
        Some(b'"') => serde_json::from_str(json).unwrap_or_default(),
        Some(b'-' | b'0'..=b'9') => json.strip_suffix(".0").unwrap_or(json).to_owned(),
        _ => return Err(format!("the id {} is no text and no number; choose another field with --id-field", shown())),
    };
    match EntityKey::check_id(&id).and(EntityKey::check_id(&[collection, ":", &id].concat())) {
        Ok(()) => Ok(id),
        Err(rule) => Err(format!("the id {} cannot be used: with its collection's name, {rule}", shown())),
    }
}

fn time(json: &str) -> Result<String, String> {
    let text = serde_json::from_str::<String>(json).ok().filter(|text| parse_rfc3339(text).is_some());
    text.ok_or_else(|| format!("`{EXPIRES_AT}` must be an RFC 3339 time"))
}
