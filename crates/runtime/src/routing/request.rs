//! [`Request`]: a request to a shard that names its response, and the bytes of both on a link.
//!
//! ```text
//! request:   group ─ tag ─ fields
//! response:  tag ─ fields, or one of the refusals that every request can get
//! ```

use super::router::Router;
use crate::{
    features::Feature,
    owner::{Owner, ShardHost},
    replication::Machine as _,
    request::Unavailable,
};
use futures::future::BoxFuture;
use quorate_entity::{GroupId, NodeId, codec, wire};
use serde::{Serialize, Serializer, de::DeserializeOwned, ser::SerializeTuple};
use std::{borrow::Cow, sync::Arc};

// The tags of refusals.
const NOT_OWNER: u8 = 6;
const UNKNOWN: u8 = 7;
/// Only a node of release 0.1.5 sends this.
const NO_SUCH_SERVICE: u8 = 12;
const UNAVAILABLE: u8 = 14;

/// A request to a shard. A node answers it for a peer only if `shard::HANDLERS` lists it.
pub trait Request: Serialize + DeserializeOwned + Send + Sync + 'static {
    type Response: Serialize + DeserializeOwned + Send + 'static;

    const TAGS: Tags;
    /// True if its caller must be told that an attempt may have taken effect.
    const IS_CHANGE: bool = false;
    /// True if it can wait for a long time. It then ends when the link with its caller is lost.
    const MAY_WAIT: bool = false;
    /// False if it keeps its deadline during a switch to more shards.
    const WAITS_FOR_SWITCH: bool = true;

    /// False if it must not be sent again after an attempt with an unknown outcome.
    fn may_repeat(&self) -> bool {
        true
    }

    /// Runs on the node that has got the request.
    fn answer(&self, at: &Receiver<'_>) -> impl Future<Output = Result<Self::Response, Refusal>> + Send;
}

/// The bytes that begin a request and its response on a link. docs/internals/protocol.md lists them.
#[derive(Clone, Copy)]
pub struct Tags {
    pub request: &'static [u8],
    pub response: &'static [u8],
    pub first_variant: u8,
}

/// The reason why a request has no response.
#[derive(Debug, Clone, PartialEq)]
pub enum Refusal {
    /// Nothing happened. The caller asks again, and `hint` may be the owner.
    NotOwner { hint: Option<NodeId> },
    /// The request may have taken effect, or may still do so.
    Unknown,
    /// Nothing happened, unless [`Unavailable::is_outcome_unknown`] is true.
    Unavailable(Unavailable),
}

/// The node that has got a request, with its replica of the request's group.
pub struct Receiver<'a> {
    pub router: &'a Router,
    pub group: GroupId,
    pub(super) host: Option<Arc<ShardHost>>,
}

/// Answers the encoded requests of one type.
pub struct Handler {
    pub tags: Tags,
    answer: AnswerPeer,
}

type AnswerPeer = for<'a> fn(&'a Receiver<'a>, NodeId, &'a [u8]) -> BoxFuture<'a, Result<Vec<u8>, codec::Error>>;

impl Tags {
    pub const fn new(request: &'static [u8], response: &'static [u8]) -> Self {
        Self { request, response, first_variant: 0 }
    }

    /// For a response that is an enum whose variants are numbered from `first_variant` on a link, and not from 0.
    pub const fn numbered_from(self, first_variant: u8) -> Self {
        Self { first_variant, ..self }
    }
}

impl Refusal {
    /// Nothing has happened, and this node knows no other owner.
    pub const ASK_AGAIN: Self = Self::NotOwner { hint: None };

    pub fn not_owner(host: &ShardHost) -> Self {
        Self::NotOwner { hint: host.not_owner() }
    }
}

impl From<Unavailable> for Refusal {
    fn from(why: Unavailable) -> Self {
        Self::Unavailable(why)
    }
}

impl Receiver<'_> {
    /// The replica, even if it is barred.
    pub fn any_host(&self) -> Result<&Arc<ShardHost>, Refusal> {
        self.host.as_ref().ok_or(Refusal::ASK_AGAIN)
    }

    /// WRONG-REPLICA-NEVER-SERVES: the replica, unless it is barred.
    pub fn host(&self) -> Result<&Arc<ShardHost>, Refusal> {
        let host = self.any_host()?;
        if host.machine().is_barred() { Err(Refusal::not_owner(host)) } else { Ok(host) }
    }

    /// Fails while a backup is being restored into the shard.
    pub fn check_not_restoring(&self) -> Result<(), Refusal> {
        let host = self.host()?;
        if host.machine().is_restoring() { Err(host.restoring().into()) } else { Ok(()) }
    }

    /// The owner, after a quorum has confirmed that this node still leads.
    pub async fn leading(&self) -> Result<Arc<Owner>, Refusal> {
        self.host()?.leading().await.map_err(|hint| Refusal::NotOwner { hint })
    }

    /// The owner, unless this node is cut off. It may have lost the shard without knowing it yet.
    pub fn owner(&self) -> Result<Arc<Owner>, Refusal> {
        let host = self.any_host()?;
        host.owner_with_quorum().ok_or_else(|| Refusal::not_owner(host))
    }

    /// Logs an error of the store. The caller asks again.
    pub fn unreadable(&self, error: &quorate_storage::Error) -> Refusal {
        tracing::error!(shard = %self.group.shard(), %error, "a shard cannot be read for a request");
        Refusal::ASK_AGAIN
    }
}

impl Handler {
    pub const fn of<R: Request>() -> Self {
        Self { tags: R::TAGS, answer: |at, peer, fields| Box::pin(answer_peer::<R>(at, peer, fields)) }
    }

    /// Answers the request of a peer. Never forwards it.
    pub async fn answer(handlers: &[Self], router: &Router, peer: NodeId, body: &[u8]) -> Result<Vec<u8>, String> {
        let (group, request) = wire::decode_start("request", body).map_err(|error| error.to_string())?;
        let handler = handlers.iter().find(|handler| request.starts_with(handler.tags.request));
        let handler = handler.ok_or("an unknown request to a shard")?;
        let at = Receiver { router, group, host: router.host(group) };
        (handler.answer)(&at, peer, &request[handler.tags.request.len()..]).await.map_err(|error| error.to_string())
    }
}

async fn answer_peer<R: Request>(at: &Receiver<'_>, peer: NodeId, fields: &[u8]) -> Result<Vec<u8>, codec::Error> {
    let request: R = wire::decode("request", fields)?;
    let answer = tokio::select! {
        biased;
        // A service must not give a task to a caller that no response can reach. Such a caller also frees its place at a
        // hosted actor.
        () = at.router.peers().link_lost(peer), if R::MAY_WAIT => Err(Refusal::Unknown),
        answer = request.answer(at) => answer,
    };
    match answer {
        Ok(response) => encode_response::<R>(&response),
        Err(refusal) => encode_refusal(&readable_by(at.router, peer, refusal)),
    }
}

/// Replaces the failure of an actor by an unknown outcome, for a peer that cannot read it.
fn readable_by(router: &Router, peer: NodeId, refusal: Refusal) -> Refusal {
    let is_failure = matches!(refusal, Refusal::Unavailable(Unavailable::ActorFailed { .. }));
    if is_failure && router.peers().version(peer) < Feature::ActorFailed.since() { Refusal::Unknown } else { refusal }
}

pub fn encode_request<R: Request>(group: GroupId, request: &R) -> Result<wire::Buffer, codec::Error> {
    wire::encode_in_buffer("request", &(group, Tag(R::TAGS.request), request))
}

pub fn encode_response<R: Request>(response: &R::Response) -> Result<Vec<u8>, codec::Error> {
    let mut bytes = wire::encode("reply", &(Tag(R::TAGS.response), response))?;
    if R::TAGS.first_variant > 0 {
        bytes[R::TAGS.response.len()] += R::TAGS.first_variant;
    }
    Ok(bytes)
}

fn encode_refusal(refusal: &Refusal) -> Result<Vec<u8>, codec::Error> {
    match refusal {
        Refusal::NotOwner { hint } => wire::encode("reply", &(NOT_OWNER, hint)),
        Refusal::Unknown => wire::encode("reply", &UNKNOWN),
        Refusal::Unavailable(why) => wire::encode("reply", &(UNAVAILABLE, why)),
    }
}

/// A reply that cannot be read says nothing about the outcome.
pub fn decode_response<R: Request>(reply: &[u8]) -> Result<R::Response, Refusal> {
    wire::decode("reply", &response_fields(R::TAGS, reply)?).map_err(|_| Refusal::Unknown)
}

fn response_fields(tags: Tags, reply: &[u8]) -> Result<Cow<'_, [u8]>, Refusal> {
    let refusal = match reply {
        [NOT_OWNER, hint @ ..] => wire::decode("reply", hint).map(|hint| Refusal::NotOwner { hint }),
        [UNKNOWN, ..] => Ok(Refusal::Unknown),
        [NO_SUCH_SERVICE, text @ ..] => {
            wire::decode("reply", text).map(|detail| Unavailable::Invalid { detail }.into())
        }
        [UNAVAILABLE, why @ ..] => wire::decode("reply", why).map(Refusal::Unavailable),
        _ => {
            let mut fields = Cow::Borrowed(reply.strip_prefix(tags.response).ok_or(Refusal::Unknown)?);
            if tags.first_variant > 0 {
                let variant = fields.to_mut().first_mut().ok_or(Refusal::Unknown)?;
                *variant = variant.checked_sub(tags.first_variant).ok_or(Refusal::Unknown)?;
            }
            return Ok(fields);
        }
    };
    Err(refusal.unwrap_or(Refusal::Unknown))
}

/// Encodes as its bytes, without a length.
struct Tag(&'static [u8]);

impl Serialize for Tag {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut bytes = serializer.serialize_tuple(self.0.len())?;
        self.0.iter().try_for_each(|byte| bytes.serialize_element(byte))?;
        bytes.end()
    }
}
