//! Handles relayed requests: passes them on as the relay, and answers them as the receiver.

use crate::transport::{
    Error,
    frame::{Address, Envelope, Leg, Outcome},
    link::{self, Incoming, Link},
    links::Links,
};
use bytes::Bytes;
use std::{future::ready, sync::Arc};

impl Links {
    /// Handles a request with an envelope. It counts among the running handlers of the link that brought it.
    pub(in crate::transport) fn relayed(&self, link: &Arc<Link>, incoming: Incoming, envelope: Envelope, body: Bytes) {
        match envelope.leg {
            Leg::To => match self.link_with(envelope.address) {
                Some(onward) => {
                    let address = Address { node: link.slot.node, boot_id: link.process.boot_id };
                    let envelope = Envelope { leg: Leg::From, address, ..envelope };
                    let reply = onward.request(incoming.class, Some(envelope), body, incoming.timeout);
                    link.serve(incoming, async move { outcome_of(reply.await) });
                }
                None => link.serve(incoming, ready(Some(Outcome::Unreachable))),
            },
            Leg::From if !self.accepts(envelope) => link.serve(incoming, ready(Some(Outcome::Unreachable))),
            Leg::From if envelope.is_probe => link.serve(incoming, ready(Some(link::outcome_of(Ok(body))))),
            Leg::From => link.handle(incoming, envelope.address.node, body),
        }
    }

    /// The link with this very process.
    fn link_with(&self, receiver: Address) -> Option<Arc<Link>> {
        self.current(receiver.node).filter(|link| link.process.boot_id == receiver.boot_id)
    }

    /// Checks that the sender is a peer, and that no other process acts for it (ONE-INCARNATION).
    ///
    /// A request may be older than the sender's present process, so it never introduces a process. Only a link does
    /// that, or the answer to a probe of this node.
    fn accepts(&self, Envelope { address: sender, is_probe, .. }: Envelope) -> bool {
        let Some(slot) = self.slot(sender.node) else { return false };
        match slot.present() == Some(sender.boot_id) {
            true => true,
            false => is_probe && slot.link().is_none() && !slot.knows(sender.boot_id),
        }
    }
}

/// The relay's answer to the sender. There is none after a timeout, because the sender has the same deadline.
fn outcome_of(reply: Result<Bytes, Error>) -> Option<Outcome> {
    match reply {
        Ok(body) => Some(link::outcome_of(Ok(body))),
        Err(Error::Refused { detail, .. }) => Some(link::outcome_of(Err(detail))),
        Err(Error::Overloaded(_)) => Some(Outcome::Overloaded),
        Err(Error::NotConnected(_)) => Some(Outcome::Unreachable),
        Err(Error::Broken(_)) => Some(Outcome::Lost),
        Err(Error::TimedOut(_)) => None,
    }
}
