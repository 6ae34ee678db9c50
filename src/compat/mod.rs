//! The paths of release 4fdab28, and the conversion of its backups. Each old module is deprecated and names its successor;
//! docs/operate/upgrading.md has the table.
//!
//! The modules re-export today's items, so old and new paths can be mixed. Only functions whose signatures have
//! changed are wrapped. The lists have the names that a release has exported, and get no new ones.

#![allow(deprecated, reason = "these modules refer to each other")]

mod config;
pub(crate) mod format_1;
pub(crate) mod nested;
pub(crate) mod root;
#[cfg(all(test, feature = "shop"))]
mod tests;
