//! The ractor supervisor of hosted actors. Only it learns why an actor has ended, so it keeps that for the keeper.

use quorate_net::__private::supervision::guard;
use ractor::{Actor, ActorCell, ActorId, ActorProcessingErr, ActorRef, SpawnErr, SupervisionEvent};
use std::collections::HashMap;
use tokio::sync::{OnceCell, oneshot};

/// It starts with its first actor, and stops when it is dropped.
#[derive(Default)]
pub struct Supervisor(OnceCell<ActorRef<TakeError>>);

struct Errors;

struct TakeError(ActorId, oneshot::Sender<String>);

impl ractor::Message for TakeError {}

impl Supervisor {
    pub async fn cell(&self) -> Result<ActorCell, SpawnErr> {
        let start = async || Box::pin(Actor::spawn(None, Errors, ())).await.map(|(actor, _)| actor);
        Ok(self.0.get_or_try_init(start).await?.get_cell())
    }

    /// The error of an actor whose task has ended, if it has failed. The actor's state is dropped before this returns,
    /// because ractor handles supervision events before messages.
    pub async fn take_error(&self, actor: ActorId) -> Option<String> {
        let (reply, error) = oneshot::channel();
        self.0.get()?.cast(TakeError(actor, reply)).ok()?;
        error.await.ok()
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        if let Some(actor) = self.0.get() {
            actor.stop(None);
        }
    }
}

impl Actor for Errors {
    type Msg = TakeError;
    type State = HashMap<ActorId, String>;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<TakeError>, (): ()) -> Result<Self::State, ActorProcessingErr> {
        Ok(HashMap::new())
    }

    async fn handle(
        &self,
        _: ActorRef<TakeError>,
        TakeError(actor, reply): TakeError,
        errors: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        if let Some(error) = errors.remove(&actor) {
            // The node may have stopped.
            _ = reply.send(error);
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<TakeError>,
        event: SupervisionEvent,
        errors: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        // The event has the app's error or state. A panic here would end the other actors.
        _ = guard("drop", "actor", move || {
            if let SupervisionEvent::ActorFailed(actor, error) = &event {
                errors.insert(actor.get_id(), error.to_string());
            }
            drop(event);
        });
        Ok(())
    }
}
