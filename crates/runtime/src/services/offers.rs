//! Gives many commands to the entities of an owned shard, without a search for the owner and a timer for each.

use super::{OwnedShard, key_of};
use crate::{
    replication::Machine as _,
    request::{CausalChain, Cause, CommandReply, CommandRequest, Idempotency},
};
use quorate_entity::{Entity, EntityKey, codec, encode_command};
use quorate_telemetry::names;
use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

impl OwnedShard {
    /// Offers each command once, and waits for all. A result is the entity's reply, and whether it is a replay.
    ///
    /// `None` stands for every other outcome, also an unknown one. So the commands must be safe to repeat.
    #[doc(hidden)]
    pub async fn offer_all<E: Entity<Command: Sync>>(
        &self,
        commands: &[(String, E::Command)],
        idempotency: Option<&Idempotency>,
        deadline: Instant,
    ) -> Vec<Option<(E::Reply, bool)>> {
        self.0.entities.wait_for_merges().await;
        let (began, mut replies) = (Instant::now(), Vec::with_capacity(commands.len()));
        if !self.session().group.is_stalled() && !self.session().machine.is_barred() {
            let keys: Vec<_> = commands.iter().map(|(id, _)| key_of::<E>(id).ok()).collect();
            let offered =
                keys.iter().zip(commands).map(|(key, (_, sent))| self.offer::<E>(key.clone()?, sent, idempotency));
            let offered: Vec<_> = offered.collect();
            let all = async {
                for answered in offered {
                    replies.push(reply_of::<E>(answered).await);
                }
            };
            _ = timeout_at(deadline, all).await;
            // These actors would otherwise displace those that are in use.
            self.0.entities.scheduler.passivate_now(keys.iter().flatten());
        }
        replies.resize_with(commands.len(), || None);
        let done = replies.iter().flatten().count();
        metrics::counter!(names::COMMANDS, "type" => E::TYPE, "outcome" => "done").increment(done as u64);
        metrics::histogram!(names::COMMAND_SECONDS, "type" => E::TYPE).record_many(began.elapsed().as_secs_f64(), done);
        replies
    }

    fn offer<E: Entity>(
        &self,
        key: EntityKey,
        command: &E::Command,
        idempotency: Option<&Idempotency>,
    ) -> Option<oneshot::Receiver<CommandReply>> {
        if self.session().others.group_of(&key) != Some(self.session().group_id) {
            return None;
        }
        let request =
            CommandRequest::new(key, encode_command::<E>(command).ok()?, Cause::Client, CausalChain::default());
        self.0.entities.offer(CommandRequest { idempotency: idempotency.cloned(), ..request })
    }
}

async fn reply_of<E: Entity>(answered: Option<oneshot::Receiver<CommandReply>>) -> Option<(E::Reply, bool)> {
    let CommandReply::Done { reply, replayed, .. } = answered?.await.ok()? else { return None };
    Some((codec::decode_as::<E, _>("reply", &reply).ok()?, replayed))
}
