//! Sends a [`Request`] to the owner of a shard, or to one node.

use super::{
    request::{Receiver, Refusal, Request, decode_response, encode_request},
    router::{Router, SendFailure, Target, pause},
};
use crate::{admission, catalog::Layout, clock::deadline_after, replication::Service, request::Unavailable};
use futures::future::BoxFuture;
use quorate_entity::{GroupId, NodeId, ShardId};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Makes a request anew. `None` keeps the last one.
pub type Renew<'a, R> = &'a (dyn Fn() -> Option<R> + Sync);

type Responding<'a, R> = BoxFuture<'a, Result<<R as Request>::Response, Unavailable>>;

impl Router {
    /// Sends a request to a shard's owner. Tries as long as [`Router::command`].
    /// After a switch to more shards, the new shard with this number gets it.
    pub fn ask_shard<R: Request>(&self, shard: ShardId, request: R, timeout: Duration) -> Responding<'_, R> {
        self.ask_owner(Box::new(move |layout| layout.group(shard)), request, timeout)
    }

    /// Like [`Router::ask_shard`], for a group of any layout.
    pub fn ask_group<R: Request>(&self, group: GroupId, request: R, timeout: Duration) -> Responding<'_, R> {
        self.ask_owner(Box::new(move |_| group), request, timeout)
    }

    /// Like [`Router::ask_shard`]. Before each attempt, `choose` gets the layout that serves, and names the group.
    pub fn ask_owner<'a, R: Request>(
        &'a self,
        choose: Box<dyn Fn(Layout) -> GroupId + Send + 'a>,
        request: R,
        timeout: Duration,
    ) -> Responding<'a, R> {
        self.ask_owner_renewing(choose, request, None, timeout)
    }

    /// Like [`Router::ask_owner`]. `renew` may replace the request before each further attempt.
    pub fn ask_owner_renewing<'a, R: Request>(
        &'a self,
        choose: Box<dyn Fn(Layout) -> GroupId + Send + 'a>,
        mut request: R,
        renew: Option<Renew<'a, R>>,
        timeout: Duration,
    ) -> Responding<'a, R> {
        Box::pin(async move {
            let deadline = deadline_after(timeout);
            let until = |group| if R::WAITS_FOR_SWITCH { self.deadline_at(group, deadline) } else { deadline };
            let mut attempt = 0;
            let mut may_have_changed = false;
            loop {
                let group = choose(self.layout());
                let unknown = || Unavailable::OutcomeUnknown { shard: group.shard() };
                match self.try_owner(group, &request, attempt, until(group)).await {
                    Ok(response) => {
                        // The reply of a service can contain a refusal, which is true only of the last attempt.
                        if may_have_changed {
                            admission::add_change();
                        }
                        return Ok(response);
                    }
                    Err(Refusal::NotOwner { hint }) => self.learn(group, hint),
                    Err(Refusal::Unknown) if request.may_repeat() => may_have_changed = R::IS_CHANGE,
                    Err(Refusal::Unavailable(why)) if !may_have_changed => return Err(why),
                    Err(Refusal::Unknown | Refusal::Unavailable(_)) => return Err(unknown()),
                }
                attempt += 1;
                if !pause(attempt, until(group)).await {
                    return Err(if may_have_changed {
                        unknown()
                    } else {
                        Unavailable::NoQuorum { shard: group.shard() }
                    });
                }
                if let Some(renewed) = renew.and_then(|renew| renew()) {
                    request = renewed;
                }
            }
        })
    }

    /// Sends a request once, to the node that seems to own the group.
    pub async fn try_owner<R: Request>(
        &self,
        group: GroupId,
        request: &R,
        attempt: u32,
        deadline: Instant,
    ) -> Result<R::Response, Refusal> {
        match self.target(group, attempt) {
            Target::Nobody => Err(Refusal::ASK_AGAIN),
            Target::Here(host) => {
                let at = Receiver { router: self, group, host: Some(host) };
                timeout_at(deadline, request.answer(&at)).await.unwrap_or(Err(Refusal::Unknown))
            }
            Target::Node(node) => self.ask_peer(node, group, request, deadline).await.unwrap_or_else(|failure| {
                if matches!(failure, SendFailure::Lost) {
                    self.learn(group, None);
                    Err(Refusal::Unknown)
                } else {
                    Err(Refusal::ASK_AGAIN)
                }
            }),
        }
    }

    /// Sends a request once to a node, which may be this one. The error is [`Refusal::Unknown`] if it does not answer
    /// before `deadline`.
    pub fn ask_node<R: Request>(
        &self,
        node: NodeId,
        group: GroupId,
        request: R,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<R::Response, Refusal>> {
        Box::pin(async move {
            if node != self.me() {
                return self.ask_peer(node, group, &request, deadline).await.unwrap_or(Err(Refusal::Unknown));
            }
            let at = Receiver { router: self, group, host: self.host(group) };
            timeout_at(deadline, request.answer(&at)).await.unwrap_or(Err(Refusal::Unknown))
        })
    }

    async fn ask_peer<R: Request>(
        &self,
        peer: NodeId,
        group: GroupId,
        request: &R,
        deadline: Instant,
    ) -> Result<Result<R::Response, Refusal>, SendFailure> {
        let body = encode_request(group, request).map_err(|_| SendFailure::NotSent)?;
        Ok(decode_response::<R>(&self.send_bytes(peer, Service::Shard, body, deadline).await?))
    }
}
