//! The *annex* has the books in the bytes of a state.
//!
//! It is one more entry of [`Extras::names`], after those of the lines: a control character, with which no name can
//! begin, and JSON. Events have the same data in ordinary fields.

use crate::order::{Extras, model::Books};
use std::sync::Arc;

const MARK: u8 = 1;
/// The size of the books of an order without receipts and credits, rounded up.
const USUAL_BYTES: usize = 256;

/// An annex cannot be decoded.
#[derive(Debug, thiserror::Error)]
#[error("the entry after the names of the order's lines is damaged: {0}")]
pub(super) struct Damaged(#[from] serde_json::Error);

/// Removes the annex from stored extras, and decodes it.
pub(super) fn take(extras: &mut Arc<Extras>) -> Result<Option<Box<Books>>, Damaged> {
    let last = extras.names.last().and_then(Option::as_deref);
    let Some(json) = last.and_then(|name| name.strip_prefix(char::from(MARK))) else { return Ok(None) };
    let books = serde_json::from_str(json)?;
    Arc::make_mut(extras).names.pop();
    Ok(Some(books))
}

/// The stored extras of an order with books. `lines` is the number of its lines.
#[expect(clippy::expect_used, reason = "books have only numbers, texts and lists")]
pub(super) fn append(extras: Option<&Extras>, lines: usize, books: &Books) -> Extras {
    let mut annex = Vec::with_capacity(USUAL_BYTES);
    annex.push(MARK);
    serde_json::to_writer(&mut annex, books).expect("books are JSON");
    let mut extras = extras.cloned().unwrap_or_default();
    extras.names.resize(lines, None);
    extras.names.push(Some(String::from_utf8(annex).expect("JSON is UTF-8")));
    extras
}
