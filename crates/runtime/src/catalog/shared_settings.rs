//! [`SharedSettings`]: a node's own values of the settings that must be equal on all nodes.
//!
//! SETTINGS-AGREE: a node does nothing that depends on a setting in which it differs from its cluster.
//!
//! A *pinned* setting must also equal that of the backup from which the cluster was restored. Otherwise no node does
//! anything that depends on it, until an operator accepts the difference.

use super::{
    View,
    agreements::{Agreements, Declaration, Fingerprints},
    choice::Choice,
    restored_settings::{ShortFingerprint, ShortFingerprints, shorten, suspension_key},
};
use parking_lot::RwLock;
use quorate_entity::NodeId;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::sync::Notify;

/// The catalog stores fingerprints, so this never changes.
const CONTEXT: &str = "quorate setting fingerprint 1";
/// The settings of this section concern only the requests that come to a node, and not the shards that it owns.
const HTTP_SECTION: &str = "http.";

/// The settings that a node shares with its cluster. Cheap to clone.
#[derive(Clone, Default)]
pub struct SharedSettings(Arc<RwLock<Inner>>);

/// A setting in which a cluster differs from the cluster of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingDifference {
    /// The key of the setting.
    pub key: String,
    /// The rest of a sentence that begins with the key. It names the values only if the setting is pinned.
    pub detail: String,
    /// For a pinned setting: the work that waits, such as `payments`.
    pub blocks: Option<&'static str>,
}

#[derive(Default)]
struct Inner {
    sources: BTreeMap<&'static str, Box<dyn Fn() -> Fingerprints + Send + Sync>>,
    /// The settings on which each job handler depends.
    jobs: BTreeMap<&'static str, &'static [&'static str]>,
    /// The version of the catalog from which `agreements` are.
    version: u64,
    agreements: Arc<Agreements>,
    differing: Vec<&'static str>,
    choices: BTreeMap<&'static str, Choice>,
    /// The choices that turn their work off.
    off: Vec<&'static str>,
    pinned: BTreeMap<&'static str, Pinned>,
    /// The pinned settings that differ from those of the restored backup.
    unaccepted: Vec<&'static str>,
    /// The job handlers that a restore suspends, each with `true` while it is suspended.
    suspendable: BTreeMap<String, bool>,
    restore_check: RestoreCheck,
    check_wanted: Arc<Notify>,
}

struct Pinned {
    values: &'static [&'static str],
    blocks: &'static str,
}

/// A restore stores its differences in the catalog before it opens a shard, but this node's copy of the catalog may be
/// older. So the first job that a restore may stop waits until the node has read the catalog. One read is
/// enough, because a cluster with a job has data, and cannot be restored again.
#[derive(Default, PartialEq, Eq)]
enum RestoreCheck {
    #[default]
    NotWanted,
    Wanted,
    Done,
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

    /// Adds a setting that has one of a few values.
    pub fn add_choice(&self, key: &'static str, choice: Choice) {
        let inner = &mut *self.0.write();
        inner.choices.insert(key, choice);
        inner.follow_choices();
    }

    /// True if the cluster's value of a choice turns its work off. Until the cluster has a value, this node's counts.
    pub fn is_off(&self, key: &str) -> bool {
        self.0.read().off.contains(&key)
    }

    /// True if this node takes the value of a choice from its cluster.
    pub(crate) fn inherits(&self) -> bool {
        self.0.read().choices.values().any(|choice| !choice.inherited.is_empty())
    }

    /// Takes the view that a release before 0.1.5 has stored. One without values is older than shared settings.
    pub(crate) fn resume_old_release(&self, stored: &View) {
        if stored.later.settings.values().next().is_none() {
            self.0.write().choices.values_mut().for_each(Choice::keep_former);
        }
    }

    /// The sentences for operators about this node's choices.
    pub(crate) fn notices(&self) -> Vec<&'static str> {
        self.0.read().choices.values().filter_map(Choice::notice).collect()
    }

    /// Makes the jobs of a handler wait while this node differs in one of these settings, or while one of them is off.
    pub fn guard_jobs(&self, handler: &'static str, keys: &'static [&'static str]) {
        self.0.write().jobs.insert(handler, keys);
    }

    /// Pins a setting. `values` are all that it can have, and `blocks` names the work that depends on it.
    pub fn pin(&self, key: &'static str, values: &'static [&'static str], blocks: &'static str) {
        self.0.write().pinned.insert(key, Pinned { values, blocks });
    }

    /// Makes each restore suspend the jobs of a handler, until an operator resumes it.
    pub fn suspend_after_restore(&self, handler: &str) {
        self.0.write().suspendable.insert(handler.to_owned(), false);
    }

    /// True if the setting is pinned.
    pub fn is_pinned(&self, key: &str) -> bool {
        self.0.read().pinned.contains_key(key)
    }

    /// The first of these settings in which this node differs from its cluster, or the cluster from its backup.
    pub fn difference(&self, keys: &[&str]) -> Option<&'static str> {
        self.0.read().difference(keys)
    }

    /// True if the cluster's value of a list passes the test, or if the cluster has no value yet.
    pub fn allows(&self, key: &str, test: impl FnOnce(&Fingerprints) -> bool) -> bool {
        self.0.read().agreements.value(key).is_none_or(test)
    }

    /// True if the jobs of a handler must wait. `is_restored` says whether the job's shard is from a backup.
    pub(crate) fn stops_jobs(&self, handler: &str, is_restored: &dyn Fn() -> bool) -> bool {
        {
            let inner = self.0.read();
            let keys = inner.jobs.get(handler).copied().unwrap_or_default();
            let is_suspended = inner.suspendable.get(handler).copied();
            if is_suspended == Some(true)
                || inner.difference(keys).is_some()
                || inner.off.iter().any(|key| keys.contains(key))
            {
                return true;
            }
            let depends_on_restore = is_suspended.is_some() || keys.iter().any(|key| inner.pinned.contains_key(key));
            if inner.restore_check == RestoreCheck::Done || !depends_on_restore {
                return false;
            }
        }
        if !is_restored() {
            self.end_restore_check();
            return false;
        }
        let mut inner = self.0.write();
        if inner.restore_check == RestoreCheck::NotWanted {
            inner.restore_check = RestoreCheck::Wanted;
            inner.check_wanted.notify_one();
        }
        true
    }

    /// True if a job waits for a read of the catalog.
    pub(crate) fn wants_restore_check(&self) -> bool {
        self.0.read().restore_check == RestoreCheck::Wanted
    }

    pub(crate) async fn until_restore_check_is_wanted(&self) {
        let wanted = self.0.read().check_wanted.clone();
        wanted.notified().await;
    }

    pub(crate) fn end_restore_check(&self) {
        self.0.write().restore_check = RestoreCheck::Done;
    }

    /// Compares the settings of a backup with the cluster's. Leaves out those that this node's program does not have.
    pub(crate) fn differences_from(&self, backup: &ShortFingerprints, view: &View) -> Vec<SettingDifference> {
        let inner = self.0.read();
        let mut found = Vec::new();
        for (key, in_backup) in backup {
            let Some(read) = inner.sources.get(key.as_str()) else { continue };
            let in_cluster = view.later.settings.value(key).map_or_else(|| shorten(&read()), shorten);
            if in_cluster != *in_backup {
                let pinned = inner.pinned.get(key.as_str());
                let detail = describe(in_cluster, *in_backup, pinned.map(|pinned| pinned.values).unwrap_or_default());
                found.push(SettingDifference { key: key.clone(), detail, blocks: pinned.map(|pinned| pinned.blocks) });
            }
        }
        found
    }

    /// False if the member should leave its shards to others.
    pub(crate) fn may_own(&self, member: NodeId) -> bool {
        self.0.read().agreements.differences(member).all(|key| key.starts_with(HTTP_SECTION))
    }

    pub(crate) fn differing(&self) -> Vec<&'static str> {
        self.0.read().differing.clone()
    }

    pub(crate) fn unaccepted(&self) -> Vec<&'static str> {
        self.0.read().unaccepted.clone()
    }

    /// The entries with which a restore suspends job handlers in the catalog.
    pub(crate) fn suspensions(&self) -> ShortFingerprints {
        self.0.read().suspendable.keys().map(|handler| (suspension_key(handler), None)).collect()
    }

    pub(crate) fn suspended(&self) -> Vec<String> {
        let inner = self.0.read();
        inner.suspendable.iter().filter(|(_, is_suspended)| **is_suspended).map(|(name, _)| name.clone()).collect()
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
            let pinned = inner.pinned.keys().copied();
            inner.unaccepted = pinned.filter(|key| view.later.unaccepted.contains_key(*key)).collect();
            for (handler, is_suspended) in &mut inner.suspendable {
                *is_suspended = view.later.unaccepted.contains_key(&suspension_key(handler));
            }
        }
        inner.follow_choices();
        inner.differing.clear();
        for (key, read) in &inner.sources {
            if inner.agreements.value(key).is_some_and(|agreed| *agreed != read()) {
                inner.differing.push(*key);
            }
        }
    }
}

impl Inner {
    fn follow_choices(&mut self) {
        self.off.clear();
        for (&key, choice) in &mut self.choices {
            let agreed = self.agreements.value(key);
            choice.inherit(agreed);
            if choice.is_off(agreed) {
                self.off.push(key);
            }
            let own = choice.fingerprints();
            self.sources.insert(key, Box::new(move || own.clone()));
        }
    }

    fn difference(&self, keys: &[&str]) -> Option<&'static str> {
        self.differing.iter().chain(&self.unaccepted).copied().find(|key| keys.contains(key))
    }
}

/// `values` are those that the text may name.
fn describe(in_cluster: ShortFingerprint, in_backup: ShortFingerprint, values: &[&str]) -> String {
    let name = |short| values.iter().find(|value| shorten_text(value) == short);
    if let (Some(in_cluster), Some(in_backup)) = (name(in_cluster), name(in_backup)) {
        return format!("is `{in_cluster}`, but was `{in_backup}` in the backup's cluster");
    }
    match (in_cluster, in_backup) {
        (None, _) => "is not set, but was set in the backup's cluster".into(),
        (_, None) => "is set, but was not set in the backup's cluster".into(),
        _ => "has another value than in the backup's cluster".into(),
    }
}

fn shorten_text(value: &str) -> ShortFingerprint {
    shorten(&[SharedSettings::fingerprint(value.as_bytes())].into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "gateway.kind";

    fn settings() -> SharedSettings {
        let settings = SharedSettings::default();
        settings.add(KEY, Some("sandbox"));
        settings.pin(KEY, &["sandbox", "http"], "payments");
        settings.guard_jobs("charge", &[KEY]);
        settings
    }

    #[test]
    fn first_job_of_a_restored_shard_waits_for_a_read_of_the_catalog() {
        let settings = settings();
        assert!(!settings.stops_jobs("mail", &|| true) && !settings.wants_restore_check());
        assert!(settings.stops_jobs("charge", &|| true) && settings.wants_restore_check());
        settings.end_restore_check();
        assert!(!settings.stops_jobs("charge", &|| true));
    }

    #[test]
    fn job_of_a_shard_that_was_not_restored_needs_no_catalog() {
        let settings = settings();
        assert!(!settings.stops_jobs("charge", &|| false) && !settings.wants_restore_check());
    }

    #[test]
    fn older_view_does_not_end_a_difference_from_the_backup() {
        let settings = settings();
        let mut restored = View { version: 2, ..View::empty() };
        restored.later.unaccepted.insert(KEY.into(), shorten_text("http"));
        for view in [restored, View { version: 1, ..View::empty() }] {
            settings.compare_with(&view);
            assert_eq!(settings.difference(&[KEY]), Some(KEY));
        }
        settings.compare_with(&View { version: 3, ..View::empty() });
        assert_eq!(settings.difference(&[KEY]), None);
    }
}
