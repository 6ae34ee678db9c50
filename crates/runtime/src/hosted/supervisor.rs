//! The ractor supervisor of hosted actors. Only it learns why an actor has ended, so it keeps that for the keeper.

use quorate_net::__private::supervision::guard;
use ractor::{Actor, ActorCell, ActorId, ActorProcessingErr, ActorRef, SpawnErr, SupervisionEvent};
use std::collections::HashMap;
use tokio::sync::{OnceCell, oneshot};

/// It starts with its first actor, and stops when it is dropped.
#[derive(Default)]
pub struct Supervisor(OnceCell<ActorRef<TakeEnd>>);

struct Ends;

/// The end of an actor that has given a reason.
pub enum Ended {
    Failed(String),
    Stopped(String),
}

struct TakeEnd(ActorId, oneshot::Sender<Ended>);

impl ractor::Message for TakeEnd {}

impl Supervisor {
    pub async fn cell(&self) -> Result<ActorCell, SpawnErr> {
        let start = async || Box::pin(Actor::spawn(None, Ends, ())).await.map(|(actor, _)| actor);
        Ok(self.0.get_or_try_init(start).await?.get_cell())
    }

    /// The reason of an actor whose Tokio task has ended, if it has one. The actor's state is dropped before this
    /// returns, because ractor handles supervision events before messages.
    pub async fn take_end(&self, actor: ActorId) -> Option<Ended> {
        let (reply, end) = oneshot::channel();
        self.0.get()?.cast(TakeEnd(actor, reply)).ok()?;
        end.await.ok()
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        if let Some(actor) = self.0.get() {
            actor.stop(None);
        }
    }
}

#[cfg_attr(feature = "async-trait", ractor::async_trait)]
impl Actor for Ends {
    type Msg = TakeEnd;
    type State = HashMap<ActorId, Ended>;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<TakeEnd>, (): ()) -> Result<Self::State, ActorProcessingErr> {
        Ok(HashMap::new())
    }

    async fn handle(
        &self,
        _: ActorRef<TakeEnd>,
        TakeEnd(actor, reply): TakeEnd,
        ends: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        if let Some(end) = ends.remove(&actor) {
            // The node may have stopped.
            _ = reply.send(end);
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<TakeEnd>,
        event: SupervisionEvent,
        ends: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        // The event has the app's error or state. A panic here would end the other actors.
        _ = guard("drop", "actor", move || {
            match &event {
                SupervisionEvent::ActorFailed(actor, error) => {
                    ends.insert(actor.get_id(), Ended::Failed(error.to_string()));
                }
                SupervisionEvent::ActorTerminated(actor, _, Some(reason)) => {
                    ends.insert(actor.get_id(), Ended::Stopped(reason.clone()));
                }
                _ => {}
            }
            drop(event);
        });
        Ok(())
    }
}
