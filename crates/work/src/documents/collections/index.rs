//! The keys of a document in an index.
//!
//! An *entry* is one value of each field; arrays give a document several. A key is a [`Section`] and an entry. The store
//! reads only forwards, so each entry has a key for each direction.

use super::{
    field::{Entry, OwnField},
    value::Value,
};

/// Maximum number of fields of an index.
pub const FIELDS_MAX: usize = 4;
/// Maximum number of entries of one document. One with more has a single key, in [`Section::Oversized`].
pub const ENTRIES_MAX: usize = 256;

/// The first byte of a key.
#[derive(Debug, Clone, Copy)]
pub enum Section {
    Ascending,
    /// The last field is sorted from its highest value.
    Descending,
    /// The documents with too many entries. Each query examines all of them.
    Oversized,
    /// See [`usage_key`].
    Usage,
}

/// The text that names an index in the runtime.
pub fn definition(fields: &[String]) -> String {
    fields.join(",")
}

/// The keys of a document in the index with this [`definition`].
pub fn keys(definition: &str, entry: Entry<'_>) -> Vec<Vec<u8>> {
    let mut keys = value_keys(definition, entry);
    let own_fields = definition.split(',').filter_map(OwnField::of_either);
    keys.extend(own_fields.map(|own| usage_key(own, entry.document_has(own))));
    keys
}

/// The key of the documents that have, or that lack, a field with the name of `own`.
pub fn usage_key(own: OwnField, has_field: bool) -> Vec<u8> {
    vec![Section::Usage as u8, own as u8, u8::from(has_field)]
}

fn value_keys(definition: &str, entry: Entry<'_>) -> Vec<Vec<u8>> {
    let fields: Vec<Vec<Value>> = definition.split(',').map(|field| entry.values(field)).collect();
    if fields.iter().map(Vec::len).fold(1, usize::saturating_mul) > ENTRIES_MAX {
        return vec![vec![Section::Oversized as u8]];
    }
    let of_section = |section: Section| {
        let mut keys = vec![vec![section as u8]];
        for (number, values) in (1..).zip(&fields) {
            let descending = matches!(section, Section::Descending) && number == fields.len();
            let extended =
                |key: Vec<u8>| values.iter().map(move |value| [key.clone(), value.bytes(descending)].concat());
            keys = keys.into_iter().flat_map(extended).collect();
        }
        keys
    };
    [Section::Ascending, Section::Descending].into_iter().flat_map(of_section).collect()
}
