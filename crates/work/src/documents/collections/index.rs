//! The keys of a document in an index.
//!
//! An *entry* is one value of each field; arrays give a document several. A key is a [`Section`] and an entry. The store
//! reads only forwards, so each entry has a key for each direction.

use super::value::Value;

/// Maximum number of fields of an index.
pub const FIELDS_MAX: usize = 4;
/// Maximum length of the name of a field, in bytes.
const NAME_BYTES_MAX: usize = 128;
/// Maximum number of names between the dots of a field.
const DEPTH_MAX: usize = 8;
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
}

/// The text that names an index in the runtime.
pub fn definition(fields: &[String]) -> String {
    fields.join(",")
}

/// Checks the name of a field, and returns the rule that it breaks.
pub fn check_field(field: &str) -> Result<(), String> {
    if field.len() > NAME_BYTES_MAX || field.split('.').any(str::is_empty) || field.split('.').count() > DEPTH_MAX {
        return Err(format!(
            "a field has at most {NAME_BYTES_MAX} bytes: 1 to {DEPTH_MAX} names with dots between them"
        ));
    }
    if field.starts_with('-') || field.contains(',') || field.contains(char::is_control) {
        return Err("a field has no `-` at its beginning, no comma and no control character".to_owned());
    }
    Ok(())
}

/// The keys of a document in the index with this [`definition`].
pub fn keys(definition: &str, document: &str) -> Vec<Vec<u8>> {
    let fields: Vec<Vec<Value>> = definition.split(',').map(|field| Value::all_at(document, field)).collect();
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
