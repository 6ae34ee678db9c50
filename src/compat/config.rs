//! Converts between the released structs of a configuration, which cannot get fields, and all settings of a node.

use crate::{
    Builder, Cluster,
    config::{Config, Error, Loaded, Problem, error::Setting, schema},
};
use quorate_runtime::__private::AddedKeys;

impl Loaded {
    /// Like [`Cluster::builder`], also with the keys that have no field in [`Config`], such as `node.owner_priority`.
    pub fn into_builder(self) -> Builder {
        Cluster::builder(self.config).map(|runtime| runtime.added_keys(self.sources.added))
    }

    /// The value of `node.owner_priority`. [`Loaded::into_builder`] passes it to the node.
    #[must_use]
    pub fn owner_priority(&self) -> u32 {
        self.sources.added.node.owner_priority
    }

    /// Fails if a key that has no field in [`Config`] differs from its default.
    pub(crate) fn into_config(self) -> Result<Config, Error> {
        let defaults = schema::leaves(&AddedKeys::default());
        let mut problems = Vec::new();
        for (key, value) in schema::leaves(&self.sources.added) {
            if defaults.get(&key) != Some(&value) {
                let setting = Setting { source: self.sources.of(&key), key, value: None };
                let fix = "read the configuration with `Loaded::load`, and start the node with its `into_builder()`";
                problems.push(Problem::new(vec![setting], "this program would ignore it", fix));
            }
        }
        if problems.is_empty() { Ok(self.config) } else { Err(Error::Invalid(problems)) }
    }
}

impl Config {
    /// The part for the runtime.
    pub(crate) fn runtime(&self) -> quorate_runtime::Config {
        quorate_runtime::Config {
            node: self.node.clone(),
            cluster: self.cluster.clone(),
            transport: self.transport.clone(),
            membership: self.membership.clone(),
            storage: self.storage.clone(),
            replication: self.replication.clone(),
            shard: self.shard.clone(),
        }
    }

    /// Combines a runtime configuration with defaults for the other sections.
    #[cfg_attr(not(feature = "http"), expect(clippy::needless_update, reason = "features add the other fields"))]
    pub(crate) fn of(runtime: quorate_runtime::Config) -> Self {
        let quorate_runtime::Config { node, cluster, transport, membership, storage, replication, shard } = runtime;
        Self { node, cluster, transport, membership, storage, replication, shard, ..Self::default() }
    }
}
