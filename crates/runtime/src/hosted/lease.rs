//! The lease of an actor that always runs. Owning the shard is not enough, because a new owner can be elected before the
//! old one notices that it is cut off.
//!
//! ```text
//! holder:    sends a renewal ─── 60 % of the time: stop ─── 90 %: kill
//! successor:        sees that renewal ─────────────────────────────── 100 %: takes the lease
//! ```
//!
//! Both sides use only their own monotonic clocks.
//!
//! The lease is an ordinary entity, which resharding and backups already carry. Its fence is stored there, because a
//! Raft term starts again in a new shard. An actor that starts on demand has no lease, because each would cost a write
//! per second.

use super::HostedActors;
use crate::{
    replica::rows::keys::LEASE_TYPE,
    request::{CausalChain, Cause, CommandReply, CommandRequest},
};
use futures::{StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use quorate_entity::{Context, Decision, Effect, Entity, EntityKey, codec, encode_command};
use serde::{Deserialize, Serialize};
use std::{convert::Infallible, time::Duration};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, sleep_until, timeout};

const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The entity of one lease. Its id is the name of the actor's type, a colon, and the actor's id.
pub struct Lease;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct State {
    /// A random number for each instance of the actor; `None` after a release.
    holder: Option<u64>,
    /// The time that the holder has chosen. A successor may run a build with another one.
    time: Duration,
    fence: u64,
}

#[derive(Serialize, Deserialize)]
pub enum Command {
    /// Send it on the condition of the version that was seen to be free.
    Take {
        holder: u64,
        time: Duration,
    },
    Renew(u64),
    Release(u64),
}

/// Takes, renews and releases one lease.
pub struct Holder<'a> {
    hosted: &'a HostedActors,
    key: EntityKey,
    time: Duration,
    /// The number of the last attempt to take the lease, until its release is confirmed.
    own: Option<u64>,
    /// The moment at which the last confirmed command was sent.
    confirmed: Mutex<Instant>,
}

pub fn key(name: &str, id: &str) -> EntityKey {
    EntityKey::unchecked(LEASE_TYPE, format!("{name}:{id}"))
}

impl Entity for Lease {
    const TYPE: &'static str = LEASE_TYPE;
    const IS_BUILT_IN: bool = true;
    const SKIPS_UNDONE_VERSIONS: bool = true;
    type State = State;
    type Command = Command;
    type Event = State;
    /// The fence.
    type Reply = u64;
    type Rejection = String;

    fn placement(id: &str) -> &str {
        id.split_once(':').map_or(id, |(_, actor)| actor)
    }

    fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Self> {
        let next = match command {
            Command::Take { holder, time } => {
                // A new cluster runs its actors before it gets a backup, so the first fence is the time. A restore
                // then raises the version above all earlier fences.
                let fence = if state.fence == 0 { context.now_ms } else { state.fence };
                State { holder: Some(holder), time, fence: fence.max(context.version) + 1 }
            }
            Command::Renew(holder) if state.holder == Some(holder) => state.clone(),
            Command::Release(holder) if state.holder == Some(holder) => State { holder: None, ..*state },
            Command::Renew(_) | Command::Release(_) => return Decision::reject("the lease has another holder"),
        };
        let fence = next.fence;
        Decision::accept(vec![next], fence).with(Effect::forget_history())
    }

    fn evolve(state: &mut State, next: &State) {
        state.clone_from(next);
    }
}

impl<'a> Holder<'a> {
    pub fn new(hosted: &'a HostedActors, key: EntityKey, time: Duration) -> Self {
        Self { hosted, key, time, own: None, confirmed: Mutex::new(Instant::now()) }
    }

    /// Waits for the lease, and returns the fence. `None` if the shard leaves this node first.
    pub async fn take(&mut self) -> Option<u64> {
        loop {
            let version = tokio::select! {
                biased;
                () = self.hosted.until_leaving() => return None,
                version = self.until_free() => version,
            };
            let holder = *self.own.insert(rand::random());
            let sent = Instant::now();
            if let CommandReply::Done { reply, .. } =
                self.send(Command::Take { holder, time: self.time }, Some(version)).await
                && let Ok(fence) = codec::decode("fence", &reply)
            {
                *self.confirmed.lock() = sent;
                return Some(fence);
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// A renewal does not wait for the reply to the one before.
    pub async fn renew_forever(&self) -> Infallible {
        let first = *self.confirmed.lock() + self.time / 5;
        let mut tick = interval_at(first, self.time / 5);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut renewals = FuturesUnordered::new();
        loop {
            tokio::select! {
                _ = tick.tick() => renewals.push(self.renew()),
                Some(()) = renewals.next() => {}
            }
        }
    }

    pub async fn until_stop(&self) {
        self.until_unconfirmed_for(self.time * 6 / 10).await;
    }

    pub async fn until_kill(&self) {
        self.until_unconfirmed_for(self.time * 9 / 10).await;
    }

    /// Spares the successor its wait. It tries for the time of a lease, and through a hold.
    pub async fn release(&mut self) {
        let Some(holder) = self.own else { return };
        let began = Instant::now();
        loop {
            match self.send(Command::Release(holder), None).await {
                CommandReply::Done { .. } | CommandReply::Rejected(_) => {
                    self.own = None;
                    return;
                }
                CommandReply::Unavailable(why) if why.is_held() => {}
                _ if began.elapsed() >= self.time => return,
                _ => {}
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Returns a version at which no other instance can run any more.
    async fn until_free(&self) -> u64 {
        let machine = &self.hosted.session.machine;
        loop {
            let watch = machine.watch(&self.key);
            let Some((version, wait)) = self.time_to_wait() else {
                sleep(RETRY_PAUSE).await;
                continue;
            };
            if timeout(wait, watch.changed()).await.is_err() {
                machine.hold().until_off().await;
                return version;
            }
        }
    }

    /// The present version, and the time for which it must stay. `None` if the lease cannot be taken now.
    fn time_to_wait(&self) -> Option<(u64, Duration)> {
        let machine = &self.hosted.session.machine;
        if machine.is_stopped(&self.key) {
            return None;
        }
        let (version, _, state) = machine.entity(&self.key).ok()?;
        let state = state?.downcast::<State>().ok()?;
        let is_held = state.holder.is_some() && state.holder != self.own;
        // A restore replaces the lease, also while its holder runs.
        let is_restored = version < machine.look(|state| state.restores.version_floor());
        let wait = if is_held || is_restored { state.time.max(self.time) } else { Duration::ZERO };
        Some((version, wait))
    }

    async fn renew(&self) {
        let sent = Instant::now();
        if let Some(holder) = self.own
            && let CommandReply::Done { .. } = self.send(Command::Renew(holder), None).await
        {
            let mut confirmed = self.confirmed.lock();
            *confirmed = sent.max(*confirmed);
        }
    }

    async fn until_unconfirmed_for(&self, time: Duration) {
        loop {
            let end = *self.confirmed.lock() + time;
            if Instant::now() >= end {
                return;
            }
            sleep_until(end).await;
        }
    }

    async fn send(&self, command: Command, if_version: Option<u64>) -> CommandReply {
        let command = encode_command::<Lease>(&command).expect("a few numbers can be encoded");
        let request = CommandRequest::new(self.key.clone(), command, Cause::Client, CausalChain::default());
        self.hosted.session.others.command(CommandRequest { if_version, ..request }, self.time).await
    }
}
