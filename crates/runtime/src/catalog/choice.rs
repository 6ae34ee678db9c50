//! [`Choice`]: a shared setting with a few values, whose default must not change the value of an existing cluster.
//!
//! So a node decides the default while it runs. A node without the key reads the catalog first, and declares the
//! cluster's value. An upgrade or an added node then changes nothing.

use super::{SharedSettings, agreements::Fingerprints};

/// A node's value of a setting such as `gateway.kind`.
#[derive(Debug, Clone, Copy)]
pub struct Choice {
    /// The configured value, or else the default for a new cluster.
    pub value: &'static str,
    /// The values that the node takes over from its cluster. Empty if its own value is configured.
    pub inherited: &'static [&'static str],
    /// The default of the releases that had no shared settings.
    pub former: &'static str,
    /// The value that turns off the work which depends on the setting.
    pub off: &'static str,
    /// Values that no operator may overlook, each with its sentence for the log and the console.
    pub notices: &'static [(&'static str, &'static str)],
}

impl Choice {
    pub(super) fn fingerprints(&self) -> Fingerprints {
        fingerprints(self.value)
    }

    /// `agreed` is the cluster's value.
    pub(super) fn inherit(&mut self, agreed: Option<&Fingerprints>) {
        if let Some(value) = self.inherited.iter().copied().find(|value| agreed == Some(&fingerprints(value))) {
            self.value = value;
        }
    }

    pub(super) fn keep_former(&mut self) {
        if !self.inherited.is_empty() {
            self.value = self.former;
        }
    }

    pub(super) fn is_off(&self, agreed: Option<&Fingerprints>) -> bool {
        agreed.map_or(self.value == self.off, |agreed| *agreed == fingerprints(self.off))
    }

    pub(super) fn notice(&self) -> Option<&'static str> {
        self.notices.iter().find(|(value, _)| *value == self.value).map(|(_, text)| *text)
    }
}

fn fingerprints(value: &str) -> Fingerprints {
    [SharedSettings::fingerprint(value.as_bytes())].into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::{View, agreements::Declaration, restored_settings::shorten};
    use quorate_entity::NodeId;
    use std::sync::Arc;

    const KEY: &str = "gateway.kind";
    const DEFAULT: Choice =
        Choice { value: "none", inherited: &["none", "sandbox"], former: "sandbox", off: "none", notices: &[] };
    const CONFIGURED: Choice = Choice { inherited: &[], ..DEFAULT };

    fn cluster_with(key: &str, value: &str) -> View {
        let mut view = View::empty();
        let declaration = Declaration::from([(key.to_owned(), fingerprints(value))]);
        Arc::make_mut(&mut view.later.settings).declare(NodeId(1), &declaration, &[NodeId(1)].into());
        view
    }

    /// The value that a node declares on the data of an old release, and whether its work is off.
    fn restart(choice: Choice, stored: &View) -> (Fingerprints, bool) {
        let settings = SharedSettings::default();
        settings.add_choice(KEY, choice);
        settings.resume_old_release(stored);
        settings.compare_with(stored);
        (settings.declaration()[KEY].clone(), settings.is_off(KEY))
    }

    #[test]
    fn default_keeps_the_stored_choice_and_a_configured_value_does_not() {
        let sandbox = cluster_with(KEY, "sandbox");
        assert_eq!(restart(DEFAULT, &sandbox), (fingerprints("sandbox"), false));
        assert_eq!(restart(CONFIGURED, &sandbox), (fingerprints("none"), false));
        let on_loopback = Choice { value: "sandbox", ..DEFAULT };
        assert_eq!(restart(on_loopback, &cluster_with(KEY, "none")), (fingerprints("none"), true));
        assert_eq!(restart(DEFAULT, &cluster_with(KEY, "stripe")), (fingerprints("none"), false));
    }

    #[test]
    fn only_a_cluster_from_before_shared_settings_gets_the_former_default() {
        assert_eq!(restart(DEFAULT, &View::empty()), (fingerprints("sandbox"), false));
        assert_eq!(restart(CONFIGURED, &View::empty()), (fingerprints("none"), true));
        assert_eq!(restart(DEFAULT, &cluster_with("storage.purge_after", "1")), (fingerprints("none"), true));
    }

    #[test]
    fn jobs_wait_while_the_choice_is_off() {
        let settings = SharedSettings::default();
        settings.add_choice(KEY, DEFAULT);
        settings.guard_jobs("charge", &[KEY]);
        assert!(settings.stops_jobs("charge", &|| false) && !settings.stops_jobs("mail", &|| false));
        settings.compare_with(&cluster_with(KEY, "sandbox"));
        assert!(!settings.stops_jobs("charge", &|| false));
    }

    #[test]
    fn backup_tells_no_gateway_from_each_gateway() {
        for kind in ["sandbox", "http", "stripe", "own"] {
            assert_ne!(shorten(&fingerprints(kind)), shorten(&fingerprints("none")), "{kind}");
        }
    }
}
