//! [`Hosted`], and an app's actor behind a uniform interface.

use super::watched::{Watched, Watcher};
use futures::future::BoxFuture;
use quorate_entity::codec;
use quorate_net::__private::supervision::guard;
use ractor::{Actor, ActorCell, RpcReplyPort, SpawnErr};
use serde::{Serialize, de::DeserializeOwned};
use std::time::Duration;
use tokio::{
    sync::oneshot::{self, error::TryRecvError},
    task::JoinHandle,
};

/// Maximum size of an encoded request or reply. It fits into one message between nodes.
const MESSAGE_BYTES_MAX: usize = 1_000_000;
/// The label `kind` of the panics outside of the actor's own methods.
const KIND: &str = "actor";

/// A ractor actor that the cluster can place, find and restart. Register it with `Builder::actor`.
///
/// Requests and replies are encoded in MessagePack, also within a node. Each may take up to 1 MB.
pub trait Hosted: Actor {
    /// Names the type between nodes and for operators: 1 to 64 letters, digits, `_`, `.` and `-`.
    const NAME: &'static str;
    /// The value that a caller sends.
    type Request: Serialize + DeserializeOwned + Send + 'static;
    /// The actor's answer to a request.
    type Reply: Serialize + DeserializeOwned + Send + 'static;

    /// Makes the actor's own message from a request. It is called again if the request goes to another instance.
    fn message(request: Self::Request, reply: RpcReplyPort<Self::Reply>) -> Self::Msg;
}

/// Gets an id and a fence. `None` if the node does not run.
type Make<A> = dyn Fn(&str, u64) -> Option<(A, <A as Actor>::Arguments)> + Send + Sync;

pub struct Typed<A: Hosted>(pub Box<Make<A>>);

/// An actor, and the Tokio task that runs it.
pub type Started = (ActorCell, JoinHandle<()>);
/// The encoded reply; `None` if the actor has sent none that can be encoded. Dropping it closes the reply port.
pub type Reply = BoxFuture<'static, Option<Vec<u8>>>;

pub trait Code: Send + Sync {
    /// The error is a text for operators.
    fn start(&self, watcher: Watcher, fence: u64, supervisor: ActorCell) -> BoxFuture<'_, Result<Started, String>>;

    /// Makes the actor's message from an encoded request.
    fn prepare(&self, request: &[u8], time_left: Duration) -> Result<Prepared, NotPrepared>;
}

pub struct Prepared {
    pub message: Message,
    pub reply: Replying,
}

pub enum Replying {
    /// [`Hosted::message`] has used or dropped the reply port.
    Now(Option<Vec<u8>>),
    Later(Reply),
}

pub enum NotPrepared {
    Unreadable(codec::Error),
    Panicked,
}

/// A message of an app's actor.
pub struct Message(Option<Box<Deliver>>);

type Deliver = dyn FnOnce(&ActorCell) -> bool + Send;

impl<A: Hosted> Code for Typed<A> {
    fn start(&self, watcher: Watcher, fence: u64, supervisor: ActorCell) -> BoxFuture<'_, Result<Started, String>> {
        Box::pin(async move {
            let made = guard(KIND, A::NAME, || (self.0)(&watcher.slot.key.id, fence)).map_err(|panic| panic.message)?;
            let (actor, arguments) = made.ok_or("the node is not running")?;
            match Actor::spawn_linked(None, Watched { actor, watcher }, arguments, supervisor).await {
                Ok((actor, task)) => Ok((actor.get_cell(), task)),
                Err(SpawnErr::StartupFailed(error)) => Err(format!("it cannot start: {error}")),
                Err(error) => Err(error.to_string()),
            }
        })
    }

    fn prepare(&self, request: &[u8], time_left: Duration) -> Result<Prepared, NotPrepared> {
        let (port, mut reply) = oneshot::channel();
        let message = || codec::decode("request", request).map(|request| A::message(request, (port, time_left).into()));
        let message = guard(KIND, A::NAME, message).map_err(|_| NotPrepared::Panicked)?;
        let message = message.map_err(NotPrepared::Unreadable)?;
        let reply = match reply.try_recv() {
            Err(TryRecvError::Empty) => Replying::Later(Box::pin(async move { encode_reply::<A>(&reply.await.ok()?) })),
            replied => Replying::Now(replied.ok().and_then(|reply| encode_reply::<A>(&reply))),
        };
        Ok(Prepared { message: Message(Some(Box::new(|actor| actor.send_message(message).is_ok()))), reply })
    }
}

impl Replying {
    pub fn later(self) -> Option<Reply> {
        match self {
            Self::Now(_) => None,
            Self::Later(reply) => Some(reply),
        }
    }
}

impl Message {
    /// Returns `false` if the actor takes no more messages.
    pub fn send(mut self, actor: &ActorCell) -> bool {
        self.0.take().is_some_and(|send| guard("drop", KIND, || send(actor)).unwrap_or(false))
    }
}

impl Drop for Message {
    fn drop(&mut self) {
        _ = guard("drop", KIND, || drop(self.0.take()));
    }
}

fn encode_reply<A: Hosted>(reply: &A::Reply) -> Option<Vec<u8>> {
    let encoded = guard(KIND, A::NAME, || encode("reply", reply)).ok()?;
    encoded.inspect_err(|error| tracing::error!(actor = A::NAME, %error, "a reply cannot be sent")).ok()
}

/// Encodes a request or a reply.
pub fn encode<T: Serialize + DeserializeOwned>(what: &'static str, value: &T) -> Result<Vec<u8>, codec::Error> {
    let bytes = match codec::encode_lossless(what, value) {
        Ok(encoded) if encoded.len() > MESSAGE_BYTES_MAX => encoded.len(),
        Err(codec::Error::TooLarge { bytes, .. }) => bytes,
        other => return other,
    };
    Err(codec::Error::TooLarge { what, bytes, limit: MESSAGE_BYTES_MAX })
}
