//! Checks that have nothing left to refuse.

use crate::stock::change::Setting;
use quorate_http::problem::Problem;
use quorate_runtime::Cluster;

/// Always succeeds.
#[deprecated(note = "every member of a cluster reads all settings; remove the call")]
pub fn allow(_cluster: &Cluster, _sku: &str, _setting: &Setting) -> Result<(), Problem> {
    Ok(())
}

/// Always succeeds.
#[deprecated(note = "every member of a cluster reads all SKUs; remove the call")]
pub fn allow_skus<'a>(_cluster: &Cluster, _skus: impl IntoIterator<Item = &'a str>) -> Result<(), Problem> {
    Ok(())
}
