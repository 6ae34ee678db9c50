//! The place of a document in a result, and the cursor that tells it to a client.
//!
//! A cursor is a check and up to three parts in Base64, with [`CURSOR_MARK`] between them:
//!
//! 1. The position in the index, without its prefix. With a long value, it is the beginning of the document's group.
//! 2. With a long value, the rest of the whole position, up to [`TAIL_BYTES_MAX`].
//! 3. If that rest is cut, a hash of the whole position, and the id of the document. The document then supplies the rest.

use super::query::Plan;
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};

/// Separates the parts of a cursor. No id contains it.
pub const CURSOR_MARK: char = '/';
/// Length of the check in a cursor, in characters.
const CHECK_CHARS: usize = 12;
/// Maximum size of the second part of a cursor, which must fit into a URL.
const TAIL_BYTES_MAX: usize = 1024;
const HASH_BYTES: usize = 8;

/// The two positions of a document. They are equal unless a long value sorts it.
#[derive(Debug)]
pub struct Place {
    /// Its position in the index.
    pub key: Vec<u8>,
    /// The position that it would have if the index kept whole values. This one sorts the result.
    pub whole: Vec<u8>,
}

/// The beginning of a page.
#[derive(Debug, Default)]
pub struct Start {
    /// The first position in the index to read.
    pub key: Vec<u8>,
    /// The first whole position of the page; empty if the page begins at `key`.
    pub whole: Vec<u8>,
}

/// A client's cursor.
#[derive(Debug)]
pub struct Cursor {
    /// If the cursor is cut, this is too early: the page repeats documents that share all of its bytes, and misses none.
    pub start: Start,
    pub cut: Option<Cut>,
}

/// The document of a cursor that has only a part of its position.
#[derive(Debug)]
pub struct Cut {
    /// The id of the document.
    pub id: String,
    hash: [u8; HASH_BYTES],
}

impl Place {
    /// The common beginning of all positions that the index cannot tell from this one; `None` without a long value.
    pub fn group(&self) -> Option<&[u8]> {
        let length = self.key.iter().zip(&self.whole).position(|(key, whole)| key != whole)?;
        Some(&self.key[..length])
    }

    /// The beginning of the page after this place.
    pub fn next(&self) -> Start {
        match self.group() {
            Some(group) => Start { key: group.to_vec(), whole: after(&self.whole) },
            None => Start { key: after(&self.key), whole: Vec::new() },
        }
    }

    /// The cursor for the document with this `id`.
    pub fn cursor(&self, plan: &Plan, id: &str) -> String {
        let head = self.group().unwrap_or(&self.key);
        let tail = &self.whole[head.len()..];
        let mut parts = vec![head[plan.prefix().len()..].to_vec()];
        if !tail.is_empty() {
            parts.push(tail[..tail.len().min(TAIL_BYTES_MAX)].to_vec());
        }
        if tail.len() > TAIL_BYTES_MAX {
            parts.push([&hash(&self.whole)[..], id.as_bytes()].concat());
        }
        encode(plan, &parts)
    }
}

impl Cursor {
    /// `None` if the text is damaged, or of another index, direction or values.
    pub fn read(plan: &Plan, text: &str) -> Option<Self> {
        let parts = text.split(CURSOR_MARK).skip(1).map(|part| URL_SAFE_NO_PAD.decode(part).ok());
        let parts: Vec<Vec<u8>> = parts.collect::<Option<_>>()?;
        let (suffix, others) = parts.split_first().filter(|_| encode(plan, &parts) == text)?;
        let key = [&plan.prefix()[..], suffix].concat();
        let Some((tail, others)) = others.split_first() else {
            return Some(Self { start: Start { key: after(&key), whole: Vec::new() }, cut: None });
        };
        let whole = after(&[&key[..], tail].concat());
        let cut = match others.first() {
            Some(document) => {
                let (hash, id) = document.split_first_chunk()?;
                Some(Cut { id: String::from_utf8(id.to_vec()).ok()?, hash: *hash })
            }
            None => None,
        };
        Some(Self { start: Start { key, whole }, cut })
    }
}

impl Cut {
    /// True if the cursor was made for this place.
    pub fn is_at(&self, place: &Place) -> bool {
        hash(&place.whole) == self.hash
    }
}

fn encode(plan: &Plan, parts: &[Vec<u8>]) -> String {
    let mut hasher = blake3::Hasher::new();
    hasher.update(plan.fields.join(",").as_bytes()).update(&plan.prefix()).update(&parts.concat());
    let mut text = hasher.finalize().to_hex()[..CHECK_CHARS].to_owned();
    for part in parts {
        text.push(CURSOR_MARK);
        URL_SAFE_NO_PAD.encode_string(part, &mut text);
    }
    text
}

fn hash(position: &[u8]) -> [u8; HASH_BYTES] {
    let mut bytes = [0; HASH_BYTES];
    bytes.copy_from_slice(&blake3::hash(position).as_bytes()[..HASH_BYTES]);
    bytes
}

/// The lowest position above this one.
fn after(position: &[u8]) -> Vec<u8> {
    [position, &[0]].concat()
}
