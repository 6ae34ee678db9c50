//! Sends list queries to shards.

use super::{
    forwarding,
    router::{Router, SendFailure, Target, pause},
};
use crate::{
    replica::lists::{ListPart, ListReply, ListRequest},
    replication::Service,
    request::Unavailable,
};
use bytes::Bytes;
use quorate_entity::wire;
use tokio::time::Instant;

impl Router {
    /// Reads a part of a list from one shard, until `deadline`. `version` is the caller's `LIST_QUERY_VERSION`.
    pub async fn list(&self, request: &ListRequest, version: u16, deadline: Instant) -> Result<ListPart, Unavailable> {
        let (group, mut attempt) = (request.group, 0);
        loop {
            match self.try_list(request, version, attempt, self.deadline_at(group, deadline)).await {
                ListReply::Part(part) => return Ok(part),
                ListReply::NotOwner { hint } => self.learn(group, hint),
                ListReply::Unavailable(unavailable) => return Err(unavailable),
            }
            attempt += 1;
            // After a switch to more shards, the caller begins again.
            if !self.layout().has(group) || !pause(attempt, self.deadline_at(group, deadline)).await {
                return Err(Unavailable::NoQuorum { shard: group.shard() });
            }
        }
    }

    async fn try_list(&self, request: &ListRequest, version: u16, attempt: u32, deadline: Instant) -> ListReply {
        let nobody = ListReply::NotOwner { hint: None };
        match self.reader(request.group, request.consistency, attempt) {
            Target::Nobody => nobody,
            Target::Here(host) => {
                let answer = host.list(&request.asked, request.consistency, version, None);
                tokio::time::timeout_at(deadline, answer).await.unwrap_or(nobody)
            }
            Target::Node(node) => {
                let confirmed = self.confirmed(request.group, (request, version));
                match self.send(node, Service::List, &confirmed, deadline).await {
                    Ok(reply) => reply,
                    Err(SendFailure::Overloaded) => nobody,
                    Err(SendFailure::NotSent | SendFailure::Lost) => {
                        self.learn(request.group, None);
                        nobody
                    }
                }
            }
        }
    }

    /// Handles a peer's request. Never forwards it.
    pub async fn handle_list(&self, body: Bytes) -> Result<Bytes, String> {
        let ((request, version), confirmation) =
            forwarding::decode::<(ListRequest, u16), _>(&body).map_err(|e| e.to_string())?;
        let reply = match self.host(request.group) {
            Some(host) => host.list(&request.asked, request.consistency, version, confirmation).await,
            None => ListReply::NotOwner { hint: None },
        };
        wire::encode("reply", &reply).map(Bytes::from).map_err(|e| e.to_string())
    }
}
