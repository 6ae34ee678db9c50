//! Declares this node's shared settings to the catalog, and reports those in which it differs from the cluster.

use super::{
    Node,
    every_second::{every_second, next_check},
};
use crate::{
    catalog::{Command, SharedSettings},
    config::Config,
    owner::RETENTION_KEY,
    request::Consistency,
    routing::InCluster,
};
use quorate_entity::NodeId;
use quorate_telemetry::names;
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The keys of the settings in which this node differs.
#[derive(Default, PartialEq, Eq)]
struct Differences {
    from_cluster: Vec<&'static str>,
    from_backup: Vec<&'static str>,
}

/// Adds the shared settings of the runtime.
pub(super) fn share(settings: &SharedSettings, config: &Config) {
    settings.add_duration(RETENTION_KEY, Some(config.shard.idempotency_retention));
    settings.add_duration("storage.purge_after", Some(config.storage.purge_after));
    // A lease is safe only if the other replicas refuse votes for as long.
    let lease = config.replication.leader_leases.then_some(config.replication.election_max);
    settings.add_duration("replication.leader_leases", lease);
}

impl Node {
    /// Runs until the node stops.
    pub(super) async fn follow_settings(self: Arc<Self>, member: InCluster) {
        let settings = &self.registry.settings;
        let mut tick = every_second();
        let mut links = member.watch_links();
        let mut reported = Differences::default();
        let mut logged = Vec::new();
        loop {
            let notices = settings.notices();
            notices.iter().filter(|notice| !logged.contains(*notice)).for_each(|notice| tracing::warn!("{notice}"));
            logged = notices;
            if settings.wants_restore_check()
                && let Some(view) = member.read_catalog(Consistency::Linearizable).await
            {
                settings.compare_with(&view);
                settings.end_restore_check();
            }
            let differences = Differences { from_cluster: settings.differing(), from_backup: settings.unaccepted() };
            report(&reported, &differences);
            reported = differences;
            if !self.awaits_settings(member.node) && reported == Differences::default() {
                tokio::select! {
                    biased;
                    () = settings.until_restore_check_is_wanted() => {}
                    is_open = next_check(&mut tick, &mut links) => if !is_open {
                        return;
                    }
                }
                continue;
            }
            // A default that is chosen on an old view could outvote the cluster's value.
            if settings.inherits() && !settings.agreements().has(member.node, &settings.declaration()) {
                let Some(view) = member.read_catalog(Consistency::Linearizable).await else {
                    sleep(RETRY_PAUSE).await;
                    continue;
                };
                self.tokens.update(&view);
                settings.compare_with(&view);
            }
            let declaration = settings.declaration();
            let is_declared = settings.agreements().has(member.node, &declaration);
            let version = settings.version();
            let view = if is_declared {
                member.changed_catalog(version).await
            } else {
                // The view shows whether this has succeeded.
                _ = member.ask_catalog(&Command::Declare { node: member.node, declaration }).await;
                member.read_catalog(Consistency::Linearizable).await
            };
            let view = view.unwrap_or_else(|| self.view());
            // A new node waits for the settings before it is ready, so it then has the tokens, too.
            self.tokens.update(&view);
            settings.compare_with(&view);
            if settings.version() == version {
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// True until the catalog has this node's settings, and a value of the cluster for each of them.
    pub(super) fn awaits_settings(&self, me: NodeId) -> bool {
        let declaration = self.registry.settings.declaration();
        let agreements = self.registry.settings.agreements();
        let has_values = declaration.keys().all(|key| agreements.value(key).is_some());
        !has_values || !agreements.has(me, &declaration)
    }

    /// The name of a member and the key of a setting, for each difference from the cluster.
    pub fn setting_differences(&self) -> Vec<(String, String)> {
        let settings = &self.registry.settings;
        let agreements = settings.agreements();
        let mut found = Vec::new();
        for member in self.known_members() {
            let is_me = member.name == self.config().node.name;
            let keys: Vec<&str> =
                if is_me { settings.differing() } else { agreements.differences(member.node).collect() };
            found.extend(keys.into_iter().map(|key| (member.name.clone(), key.to_owned())));
        }
        found
    }
}

fn report(before: &Differences, now: &Differences) {
    metrics::gauge!(names::SETTINGS_DIFFERING).set((now.from_cluster.len() + now.from_backup.len()) as f64);
    for key in now.from_backup.iter().filter(|key| !before.from_backup.contains(key)) {
        tracing::warn!(
            "`{key}` differs from the restored backup's value, so no node serves anything that depends on it; see \
             docs/operate/backup.md"
        );
    }
    for key in now.from_cluster.iter().filter(|key| !before.from_cluster.contains(key)) {
        tracing::warn!(
            "`{key}` differs from the cluster's value, so this node serves nothing that depends on it; see \
             docs/operate/settings.md"
        );
    }
    for key in before.from_cluster.iter().filter(|key| !now.from_cluster.contains(key)) {
        tracing::info!("`{key}` equals the cluster's value now");
    }
}
