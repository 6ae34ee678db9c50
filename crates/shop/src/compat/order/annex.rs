//! The *annex* carries the data that a state or a view has no field for.
//!
//! Both have [`Extras`], and an annex is one more entry of its `names`, after those of the lines: a control character,
//! which no name can have, and JSON. Only this file knows that form. Events have the same data in ordinary fields.

use crate::order::{Extras, OrderView, additions::Additions, books::Books};
use serde::{Deserialize, Deserializer, Serialize, de, de::DeserializeOwned};
use std::sync::Arc;

const MARK: char = '\u{1}';

/// An annex cannot be decoded.
#[derive(Debug, thiserror::Error)]
#[error("the entry after the names of the order's lines is damaged: {0}")]
pub(crate) struct Damaged(#[from] serde_json::Error);

impl Extras {
    /// True if the last name would be read as an annex.
    pub(crate) fn has_reserved_name(&self) -> bool {
        text(self).is_some()
    }
}

impl OrderView {
    pub(crate) fn additions(&self) -> Result<Option<Additions>, Damaged> {
        read(self.extras.as_deref())
    }

    pub(crate) fn set_additions(&mut self, additions: &Additions) {
        append(&mut self.extras, self.items.len(), additions);
    }
}

/// Removes the annex from the extras of a state, and decodes it.
pub(super) fn take_books(extras: &mut Option<Arc<Extras>>) -> Result<Option<Box<Books>>, Damaged> {
    let books = read(extras.as_deref())?;
    if books.is_some()
        && let Some(extras) = extras
    {
        Arc::make_mut(extras).names.pop();
    }
    Ok(books)
}

/// `lines` is the number of the order's lines.
#[expect(clippy::expect_used, reason = "an annex has only numbers, texts and lists")]
pub(super) fn append(extras: &mut Option<Arc<Extras>>, lines: usize, annex: &impl Serialize) {
    let json = serde_json::to_string(annex).expect("an annex is JSON");
    let names = &mut Arc::make_mut(extras.get_or_insert_default()).names;
    names.resize(lines, None);
    names.push(Some(format!("{MARK}{json}")));
}

/// Reads the extras of a state. A damaged annex is an error, so the node rebuilds the state from its events.
pub(super) fn checked<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Arc<Extras>>, D::Error> {
    let extras = Option::<Arc<Extras>>::deserialize(from)?;
    read::<Books>(extras.as_deref()).map_err(de::Error::custom)?;
    Ok(extras)
}

fn read<T: DeserializeOwned>(extras: Option<&Extras>) -> Result<Option<T>, Damaged> {
    Ok(extras.and_then(text).map(serde_json::from_str).transpose()?)
}

fn text(extras: &Extras) -> Option<&str> {
    extras.names.last()?.as_deref()?.strip_prefix(MARK)
}
