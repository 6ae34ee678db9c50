//! Commands to runs with an idempotency key.

use crate::runs::{
    Run,
    messages::{Command, Rejection, Reply},
};
use quorate_http::identity::derived_id;
use quorate_runtime::cluster::{Answer, AskError, AskOptions, Cluster, Idempotency};

/// Maximum number of refusals that one key outlasts.
const REFUSALS_MAX: usize = 1000;

/// Sends a command that takes effect once per key. The runtime keeps a rejection under its key, but one for which
/// `may_pass` holds must not be final. So the key begins a chain of keys, and the first one without such a rejection counts.
pub async fn ask_once(
    cluster: &Cluster,
    id: &str,
    command: Command,
    mut options: AskOptions,
    may_pass: fn(&Rejection) -> bool,
) -> Result<Answer<Reply>, AskError<Rejection>> {
    let (run, mut refusals) = (cluster.entity::<Run>(id), 0);
    loop {
        match Box::pin(run.ask_with(command.clone(), options.clone())).await {
            Err(AskError::RejectedBefore(rejection)) if may_pass(&rejection) && refusals < REFUSALS_MAX => {
                refusals += 1
            }
            answer => return answer,
        }
        let next = |used: Idempotency| Idempotency { key: derived_id("", "again", &used.key), ..used };
        options.idempotency = options.idempotency.map(next);
    }
}
