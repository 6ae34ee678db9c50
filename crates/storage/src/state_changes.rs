//! Changes of the state store that stay in the memory of their writer until they are written.

use crate::{StateChange, Write};
use bytes::Bytes;

/// A key and its value, or `None` for a deletion.
pub(crate) type Pair<'a> = (&'a [u8], Option<&'a [u8]>);

/// The changes of one [`Write::State`], in any form. A checkpoint would otherwise copy each of its rows.
pub trait StateChanges: Send {
    /// Each key with its new value, or with `None` for a deletion. Every call must return the same pairs.
    fn pairs(&self) -> Box<dyn Iterator<Item = Pair<'_>> + '_>;
}

impl StateChanges for Vec<StateChange> {
    fn pairs(&self) -> Box<dyn Iterator<Item = Pair<'_>> + '_> {
        Box::new(borrowed(self))
    }
}

impl From<Box<dyn StateChanges>> for Write {
    fn from(changes: Box<dyn StateChanges>) -> Self {
        Self::State(changes.pairs().map(owned).collect())
    }
}

pub(crate) fn borrowed(changes: &[StateChange]) -> impl Iterator<Item = Pair<'_>> {
    changes.iter().map(|(key, value)| (key.as_slice(), value.as_deref()))
}

pub(crate) fn owned((key, value): Pair<'_>) -> StateChange {
    (key.to_vec(), value.map(Bytes::copy_from_slice))
}
