//! The requests about the owner of a shard, and about its tells.

use super::request::{Receiver, Refusal, Request, Tags};
use quorate_entity::NodeId;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A later build that has taken a shard for a command keeps it for this time.
const KEPT_FOR_LATER_BUILD: Duration = Duration::from_secs(60);

/// Asks the owner to hand the shard to another replica. It is always refused, with the next owner as the hint.
#[derive(Serialize, Deserialize)]
pub struct HandOver {
    pub to: NodeId,
}

impl Request for HandOver {
    type Response = ();
    const TAGS: Tags = Tags::new(&[12], &[]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<(), Refusal> {
        at.host()?.hand_over(self.to).await;
        Err(Refusal::NotOwner { hint: Some(self.to) })
    }
}

/// Makes a replica, which need not be the owner yet, keep the shard for a while. It is always refused, too.
#[derive(Serialize, Deserialize)]
pub struct KeepForLaterBuild;

impl Request for KeepForLaterBuild {
    type Response = ();
    const TAGS: Tags = Tags::new(&[23], &[]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<(), Refusal> {
        let host = at.host()?;
        host.keep_for(KEPT_FOR_LATER_BUILD);
        Err(Refusal::not_owner(host))
    }
}

/// Asks for the number below which the shard has settled all its tells.
#[derive(Serialize, Deserialize)]
pub struct TellsDoneBelow;

impl Request for TellsDoneBelow {
    type Response = u64;
    const TAGS: Tags = Tags::new(&[17], &[20]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<u64, Refusal> {
        Ok(at.leading().await?.session.machine.look(|state| state.first_waiting_tell()))
    }
}
