//! [`Watched`]: an app's actor that tells its slot what it is doing, and that may block its thread.

use super::{Hosted, slot::Slot};
use crate::replica::registry::app_code::{AppCode, Code};
use ractor::{Actor, ActorProcessingErr, ActorRef, MessagingErr, SupervisionEvent};
use std::{pin::pin, sync::Arc, time::Duration};
use tokio::time::Instant;

/// The list of actors shows one that has blocked its thread for this long.
const BLOCKED_MIN: Duration = Duration::from_secs(1);

pub struct Watched<A> {
    pub actor: A,
    pub watcher: Watcher,
}

pub struct Watcher {
    pub slot: Arc<Slot>,
    pub app_code: AppCode,
}

#[cfg_attr(feature = "async-trait", ractor::async_trait)]
impl<A: Hosted> Actor for Watched<A> {
    type Msg = A::Msg;
    type State = A::State;
    type Arguments = A::Arguments;

    async fn pre_start(&self, me: ActorRef<A::Msg>, arguments: A::Arguments) -> Result<A::State, ActorProcessingErr> {
        self.watcher.run(pin!(self.actor.pre_start(me, arguments))).await
    }

    async fn post_start(&self, me: ActorRef<A::Msg>, state: &mut A::State) -> Result<(), ActorProcessingErr> {
        self.watcher.run(pin!(self.actor.post_start(me, state))).await
    }

    async fn post_stop(&self, me: ActorRef<A::Msg>, state: &mut A::State) -> Result<(), ActorProcessingErr> {
        self.watcher.run(pin!(self.actor.post_stop(me, state))).await
    }

    async fn handle(
        &self,
        me: ActorRef<A::Msg>,
        message: A::Msg,
        state: &mut A::State,
    ) -> Result<(), ActorProcessingErr> {
        self.watcher.slot.begin_message();
        let handled = self.watcher.run(pin!(self.actor.handle(me, message, state))).await;
        // Handlers may end with `reply.send(…)?`. A caller that has left must not cost them their state.
        handled.or_else(|error| if error.is::<MessagingErr<A::Reply>>() { Ok(()) } else { Err(error) })?;
        self.watcher.slot.finish_message();
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        me: ActorRef<A::Msg>,
        event: SupervisionEvent,
        state: &mut A::State,
    ) -> Result<(), ActorProcessingErr> {
        // By default, ractor stops the parent of a child that has ended, and gives no reason.
        if let Some(end) = describe_child_end(&event) {
            self.watcher.slot.lock().instance.child_end = Some(end);
        }
        self.watcher.run(pin!(self.actor.handle_supervisor_evt(me, event, state))).await
    }
}

impl Watcher {
    /// APP-CODE-NEVER-STALLS-RAFT
    async fn run<F: Future + Unpin>(&self, mut future: F) -> F::Output {
        let timed = std::future::poll_fn(|context| {
            let began = Instant::now();
            let polled = std::pin::Pin::new(&mut future).poll(context);
            let took = began.elapsed();
            if took >= BLOCKED_MIN {
                self.slot.lock().blocked = Some((began + took, took));
            }
            polled
        });
        let key = &self.slot.key;
        self.app_code.drive(&Code::Actor(key.entity_type.clone()), key, timed).await
    }
}

fn describe_child_end(event: &SupervisionEvent) -> Option<String> {
    match event {
        SupervisionEvent::ActorFailed(_, error) => Some(format!("its child has failed: {error}")),
        SupervisionEvent::ActorTerminated(_, _, Some(reason)) => Some(format!("its child has stopped: {reason}")),
        SupervisionEvent::ActorTerminated(_, _, None) => Some("its child has stopped".into()),
        _ => None,
    }
}
