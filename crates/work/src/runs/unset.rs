//! The member `$unset`, in which the Python client lists the fields of a model that have their default.
//!
//! A stored input may lack it, and so may that of another client. So it does not count when a start is compared with an
//! earlier one.

use crate::json::raw;

const MEMBER: &str = "$unset";
/// Deeper values stay as they are.
const DEPTH_MAX: usize = 16;

/// Returns the JSON without those members.
pub(super) fn removed(json: &str) -> String {
    removed_within(json, DEPTH_MAX)
}

fn removed_within(json: &str, depth: usize) -> String {
    if depth == 0 || !json.contains(MEMBER) {
        return json.to_owned();
    }
    if let Ok(elements) = raw::elements(json) {
        let elements: Vec<_> = elements.iter().map(|element| removed_within(element, depth - 1)).collect();
        return format!("[{}]", elements.join(","));
    }
    let Ok(fields) = raw::fields(json) else { return json.to_owned() };
    let kept = fields.iter().filter(|field| !(raw::is_named(field, MEMBER) && is_paths(field.1)));
    let kept: Vec<_> = kept.map(|(name, value)| format!("{name}:{}", removed_within(value, depth - 1))).collect();
    format!("{{{}}}", kept.join(","))
}

/// A program's own `$unset`, as in an update for MongoDB, has another form.
fn is_paths(json: &str) -> bool {
    raw::elements(json).is_ok_and(|paths| !paths.is_empty() && paths.iter().all(|path| path.starts_with('[')))
}
