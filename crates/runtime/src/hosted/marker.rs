//! [`Marker`]: shows how far an actor has got in its mailbox.
//!
//! ractor shows neither a mailbox nor the sender of a message, and only the app can make a message of the actor's type.
//! But ractor drops a serialized call that the actor cannot decode, in the order of the mailbox. That closes its port.

use ractor::{ActorCell, message::SerializedMessage};
use tokio::sync::oneshot::{self, error::TryRecvError};

pub struct Marker(oneshot::Receiver<Vec<u8>>);

impl Marker {
    /// `None` if the actor takes no more messages.
    pub fn send(actor: &ActorCell) -> Option<Self> {
        let (port, passed) = oneshot::channel();
        // No variant of an enum has the empty name.
        let call =
            SerializedMessage::Call { variant: String::new(), args: Vec::new(), reply: port.into(), metadata: None };
        actor.send_serialized(call).ok().map(|()| Self(passed))
    }

    /// True if the actor has handled all earlier messages, or has ended.
    pub fn is_passed(&mut self) -> bool {
        self.0.try_recv() != Err(TryRecvError::Empty)
    }

    pub async fn until_passed(self) {
        _ = self.0.await;
    }
}
