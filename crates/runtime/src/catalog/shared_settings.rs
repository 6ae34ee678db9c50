//! [`SharedSettings`]: a node's own values of the settings that must be equal on all nodes.
//!
//! SETTINGS-AGREE: a node does nothing that depends on a setting in which it differs from its cluster.

use super::{
    View,
    agreements::{Agreements, Declaration, Fingerprints},
};
use parking_lot::RwLock;
use quorate_entity::NodeId;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// The catalog stores fingerprints, so this never changes.
const CONTEXT: &str = "quorate setting fingerprint 1";
/// The settings of this section concern only the requests that come to a node, and not the shards that it owns.
const HTTP_SECTION: &str = "http.";

/// The settings that a node shares with its cluster. Cheap to clone.
#[derive(Clone, Default)]
pub struct SharedSettings(Arc<RwLock<Inner>>);

#[derive(Default)]
struct Inner {
    sources: BTreeMap<&'static str, Box<dyn Fn() -> Fingerprints + Send + Sync>>,
    /// The settings on which each job handler depends.
    jobs: BTreeMap<&'static str, &'static [&'static str]>,
    /// The version of the catalog from which `agreements` are.
    version: u64,
    agreements: Arc<Agreements>,
    differing: Vec<&'static str>,
}

impl SharedSettings {
    /// Only this hash of a value leaves the node.
    pub fn fingerprint(value: &[u8]) -> u64 {
        let hash = blake3::derive_key(CONTEXT, value);
        u64::from_le_bytes(std::array::from_fn(|at| hash[at]))
    }

    /// Adds a setting; `None` if it is unset. Its text must be the same in all releases.
    pub fn add(&self, key: &'static str, value: Option<&str>) {
        let fingerprint = value.map(|text| Self::fingerprint(text.as_bytes()));
        self.add_list(key, move || fingerprint.into_iter().collect());
    }

    /// Like [`SharedSettings::add`], for a duration.
    pub fn add_duration(&self, key: &'static str, value: Option<Duration>) {
        self.add(key, value.map(|time| time.as_millis().to_string()).as_deref());
    }

    /// Adds a list, which may change while the node runs. `read` returns the fingerprints of its items.
    pub fn add_list(&self, key: &'static str, read: impl Fn() -> Fingerprints + Send + Sync + 'static) {
        self.0.write().sources.insert(key, Box::new(read));
    }

    /// Makes the jobs of a handler wait while this node differs in one of these settings.
    pub fn guard_jobs(&self, handler: &'static str, keys: &'static [&'static str]) {
        self.0.write().jobs.insert(handler, keys);
    }

    /// The first of these settings in which this node differs from its cluster.
    pub fn difference(&self, keys: &[&str]) -> Option<&'static str> {
        self.0.read().differing.iter().copied().find(|key| keys.contains(key))
    }

    /// True if the cluster's value of a list passes the test, or if the cluster has no value yet.
    pub fn allows(&self, key: &str, test: impl FnOnce(&Fingerprints) -> bool) -> bool {
        self.0.read().agreements.value(key).is_none_or(test)
    }

    pub(crate) fn stops_jobs(&self, handler: &str) -> bool {
        let inner = self.0.read();
        inner.differing.iter().any(|key| inner.jobs.get(handler).is_some_and(|keys| keys.contains(key)))
    }

    /// False if the member should leave its shards to others.
    pub(crate) fn may_own(&self, member: NodeId) -> bool {
        self.0.read().agreements.differences(member).all(|key| key.starts_with(HTTP_SECTION))
    }

    pub(crate) fn differing(&self) -> Vec<&'static str> {
        self.0.read().differing.clone()
    }

    pub(crate) fn declaration(&self) -> Declaration {
        self.0.read().sources.iter().map(|(key, read)| ((*key).to_owned(), read())).collect()
    }

    pub(crate) fn agreements(&self) -> Arc<Agreements> {
        self.0.read().agreements.clone()
    }

    pub(crate) fn version(&self) -> u64 {
        self.0.read().version
    }

    /// Takes the cluster's values from a view, unless that is older than the last one, and compares them with this node's.
    pub(crate) fn compare_with(&self, view: &View) {
        let inner = &mut *self.0.write();
        if view.version >= inner.version {
            inner.version = view.version;
            inner.agreements = view.later.settings.clone();
        }
        inner.differing.clear();
        for (key, read) in &inner.sources {
            if inner.agreements.value(key).is_some_and(|agreed| *agreed != read()) {
                inner.differing.push(*key);
            }
        }
    }
}
