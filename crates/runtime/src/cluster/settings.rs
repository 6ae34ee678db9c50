//! The settings that must be equal on all nodes, for the included apps and the HTTP interface.

use super::{Cluster, Extension};
use crate::{catalog::SharedSettings, request::Unavailable};

impl Extension<'_> {
    /// The settings that this node compares with its cluster.
    #[doc(hidden)]
    pub fn shared_settings(&self) -> &SharedSettings {
        &self.registry.settings
    }
}

impl Cluster {
    /// The settings that this node compares with its cluster.
    #[doc(hidden)]
    pub fn shared_settings(&self) -> &SharedSettings {
        &self.node().registry().settings
    }

    /// Checks the settings on which some work depends.
    ///
    /// # Errors
    /// This node differs from its cluster in one of them.
    #[doc(hidden)]
    pub fn check_settings(&self, keys: &[&str]) -> Result<(), Unavailable> {
        self.shared_settings()
            .difference(keys)
            .map_or(Ok(()), |key| Err(Unavailable::SettingDiffers { key: key.to_string() }))
    }

    /// The name of a member and the key of a setting, for each difference from the cluster.
    #[doc(hidden)]
    pub fn setting_differences(&self) -> Vec<(String, String)> {
        self.node().setting_differences()
    }

    /// The sentences about this node's settings that no operator may overlook.
    #[doc(hidden)]
    pub fn notices(&self) -> Vec<&'static str> {
        self.shared_settings().notices()
    }
}
