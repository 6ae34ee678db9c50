//! RELEASED-IS-FOREVER: requests that protocol 2 cannot express wait for the end of a rolling upgrade.

use crate::dispatcher::is_upgraded;
use quorate_http::{
    Api,
    problem::{Code, Problem},
};

const RETRY_SECONDS: u32 = 5;

/// Refuses a request while a member has an older version. `what` names the feature.
pub fn require(api: &Api, what: &str) -> Result<(), Problem> {
    match is_upgraded(&api.cluster) {
        true => Ok(()),
        false => Err(Problem::new(Code::Upgrading, format!("{what} needs the new version on all nodes"))
            .retry_after(RETRY_SECONDS)),
    }
}

/// Like [`require`], if a new task has a `key`.
pub fn require_for_key(api: &Api, key: Option<&str>) -> Result<(), Problem> {
    key.map_or(Ok(()), |_| require(api, "the `key` of a task"))
}
