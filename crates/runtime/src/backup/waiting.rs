//! A new cluster that waits for its restore, so that its app cannot write before it.
//!
//! The leader of a waiting shard begins no session. So no singleton, consumer or timer runs, and requests get the same
//! answer as during a restore. A shard that has ever had a session does not wait, so the variable cannot stop a cluster
//! that is in use.
//!
//! `QUORATE_AWAIT_RESTORE` is a variable and no configuration key, because it must reach apps that read no
//! configuration.

use crate::{caller::known_shards, inspection::hold::HoldAsk, routing::Router};
use quorate_entity::ShardId;
use std::{env, ffi::OsStr, time::Duration};

/// It is no configuration key, because it must also reach an app that reads no configuration.
pub(super) const VARIABLE: &str = "QUORATE_AWAIT_RESTORE";
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
pub const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A sentence for the operator, if a replica of this node waits for a restore.
pub fn warning(router: &Router) -> Option<String> {
    let is_waiting =
        router.registry().awaits_restore && router.serving_hosts().iter().any(|host| host.machine().awaits_restore());
    is_waiting.then(|| {
        format!(
            "the cluster serves nothing until a backup is restored; to use it without one, restart its nodes \
             without {VARIABLE}"
        )
    })
}

/// A restore opens the shards in their order.
pub async fn last_shard_serves(router: &Router) -> bool {
    let Ok(shards) = known_shards(router) else { return false };
    let last = ShardId(shards - 1);
    router.ask_shard(last, HoldAsk::Look, ANSWER_TIMEOUT).await.is_ok()
}

/// True if the environment asks this process to wait for a restore.
pub fn is_restore_awaited() -> Result<bool, String> {
    parse(&env::var_os(VARIABLE).unwrap_or_default())
}

fn parse(value: &OsStr) -> Result<bool, String> {
    match value.to_str() {
        Some("1" | "true") => Ok(true),
        Some("" | "0" | "false") => Ok(false),
        _ => Err(format!("{VARIABLE} is {value:?}; set it to 1 to wait for a restore, or unset it")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_value_of_the_variable_is_an_error() {
        let parsed = ["1", "true", "", "0", "false", "yes"].map(|value| parse(OsStr::new(value)).ok());
        assert_eq!(parsed, [Some(true), Some(true), Some(false), Some(false), Some(false), None]);
    }
}
