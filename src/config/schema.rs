//! The known configuration keys. They are derived from the defaults, so there is no separate list to maintain.

use super::Config;
use serde_json::Value;
use std::collections::BTreeMap;

/// Every key (`section.key`, `section.sub.key`) with its value. An empty table is one value.
pub(super) fn leaves(config: &Config) -> BTreeMap<String, Value> {
    let mut found = BTreeMap::new();
    // Options are plain data, so serializing them cannot fail. If it did, the tests would notice, because all keys
    // would be refused as unknown.
    let tree = serde_json::to_value(config).unwrap_or_default();
    collect(String::new(), &tree, &mut found);
    found
}

fn collect(prefix: String, value: &Value, into: &mut BTreeMap<String, Value>) {
    match value {
        Value::Object(table) if !table.is_empty() || !prefix.contains('.') => {
            for (key, value) in table {
                let path = if prefix.is_empty() { key.clone() } else { format!("{prefix}.{key}") };
                collect(path, value, into);
            }
        }
        _ => {
            into.insert(prefix, value.clone());
        }
    }
}

/// All known keys and sections.
pub(super) struct Schema {
    leaves: BTreeMap<String, Value>,
    sections: Vec<String>,
}

/// The kind of a config path.
pub(super) enum Kind<'a> {
    /// A key, with its default.
    Leaf(&'a Value),
    Section,
    Unknown,
}

impl Schema {
    pub fn new() -> Self {
        let defaults = Config::default();
        let leaves = leaves(&defaults);
        let tree = serde_json::to_value(&defaults).unwrap_or_default();
        let mut sections: Vec<String> = tree.as_object().into_iter().flatten().map(|(name, _)| name.clone()).collect();
        for key in leaves.keys() {
            // Tables inside a section: `storage.cache` for `storage.cache.entries`.
            for (dot, _) in key.match_indices('.') {
                let parent = &key[..dot];
                if !sections.iter().any(|section| section == parent) {
                    sections.push(parent.to_owned());
                }
            }
        }
        Self { leaves, sections }
    }

    pub fn kind(&self, path: &str) -> Kind<'_> {
        if let Some(default) = self.leaves.get(path) {
            Kind::Leaf(default)
        } else if self.sections.iter().any(|section| section == path) {
            Kind::Section
        } else {
            Kind::Unknown
        }
    }

    /// The known key or section closest to `path`, if it is close enough to be a typing error.
    pub fn nearest(&self, path: &str) -> Option<&str> {
        let known = self.leaves.keys().chain(&self.sections).map(String::as_str);
        let (distance, name) = known.map(|name| (likeness(path, name), name)).min()?;
        (distance <= path.len().div_ceil(3).max(2)).then_some(name)
    }
}

/// Edit distance between two config paths. The right key in the wrong section counts as close.
fn likeness(given: &str, known: &str) -> usize {
    let leaf = |path: &str| path.rsplit('.').next().unwrap_or_default().to_owned();
    let whole = strsim::levenshtein(given, known);
    if given.contains('.') && known.contains('.') && leaf(given) == leaf(known) { whole.min(1) } else { whole }
}
