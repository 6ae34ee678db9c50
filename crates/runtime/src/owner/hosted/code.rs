//! [`Hosted`], and an app's actor behind a uniform interface.

use futures::future::BoxFuture;
use quorate_entity::codec;
use quorate_net::__private::supervision::guard;
use ractor::{Actor, ActorCell, RpcReplyPort, SpawnErr};
use serde::{Serialize, de::DeserializeOwned};
use std::time::Duration;
use tokio::{sync::oneshot, task::JoinHandle};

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

    /// Makes the actor's own message from a request.
    fn message(request: Self::Request, reply: RpcReplyPort<Self::Reply>) -> Self::Msg;
}

/// Gets an id and a fence. `None` if the node does not run.
type Make<A> = dyn Fn(&str, u64) -> Option<(A, <A as Actor>::Arguments)> + Send + Sync;

pub struct Typed<A: Hosted>(pub Box<Make<A>>);

/// An actor, and the task that runs it.
pub type Started = (ActorCell, JoinHandle<()>);
/// The encoded reply; `None` if the actor has sent none that can be encoded.
pub type Reply = BoxFuture<'static, Option<Vec<u8>>>;

pub trait Code: Send + Sync {
    /// The error is a text for operators.
    fn start<'a>(&'a self, id: &'a str, fence: u64, supervisor: ActorCell) -> BoxFuture<'a, Result<Started, String>>;

    fn send(&self, actor: &ActorCell, request: &[u8], time_left: Duration) -> Result<Reply, NotSent>;
}

/// The reason why a request has not reached the mailbox.
pub enum NotSent {
    Ended,
    Unreadable(codec::Error),
    Panicked,
}

impl<A: Hosted> Code for Typed<A> {
    fn start<'a>(&'a self, id: &'a str, fence: u64, supervisor: ActorCell) -> BoxFuture<'a, Result<Started, String>> {
        Box::pin(async move {
            let made = guard(KIND, A::NAME, || (self.0)(id, fence)).map_err(|panic| panic.message)?;
            let (actor, arguments) = made.ok_or("the node is not running")?;
            match Actor::spawn_linked(None, actor, arguments, supervisor).await {
                Ok((actor, task)) => Ok((actor.get_cell(), task)),
                Err(SpawnErr::StartupFailed(error)) => Err(format!("it cannot start: {error}")),
                Err(error) => Err(error.to_string()),
            }
        })
    }

    fn send(&self, actor: &ActorCell, request: &[u8], time_left: Duration) -> Result<Reply, NotSent> {
        let (port, reply) = oneshot::channel();
        let message = || codec::decode("request", request).map(|request| A::message(request, (port, time_left).into()));
        let message = guard(KIND, A::NAME, message).map_err(|_| NotSent::Panicked)?.map_err(NotSent::Unreadable)?;
        actor.send_message(message).map_err(|_| NotSent::Ended)?;
        Ok(Box::pin(async move {
            let reply = reply.await.ok()?;
            let encoded = guard(KIND, A::NAME, || encode("reply", &reply)).ok()?;
            encoded.inspect_err(|error| tracing::error!(actor = A::NAME, %error, "a reply cannot be sent")).ok()
        }))
    }
}

/// Encodes a request or a reply.
pub fn encode(what: &'static str, value: &impl Serialize) -> Result<Vec<u8>, codec::Error> {
    let bytes = match codec::encode(what, value) {
        Ok(encoded) if encoded.len() > MESSAGE_BYTES_MAX => encoded.len(),
        Err(codec::Error::TooLarge { bytes, .. }) => bytes,
        other => return other,
    };
    Err(codec::Error::TooLarge { what, bytes, limit: MESSAGE_BYTES_MAX })
}
