//! Sends queries for entities and for lists to shards.

use super::{
    forwarding::{self, Suffixed},
    router::{Router, SendFailure, Target, pause},
};
use crate::{
    clock::deadline_after,
    replica::lists::{ListPart, ListReply, ListRequest},
    replication::{Confirmation, Service},
    request::{Consistency, QueryReply, QueryRequest, Unavailable},
};
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_entity::{GroupId, NodeId, wire};
use std::time::Duration;
use tokio::time::Instant;

impl Router {
    /// Answers a query. Tries as long as [`Router::command`].
    pub fn query(&self, request: QueryRequest, timeout: Duration) -> BoxFuture<'_, Result<QueryReply, Unavailable>> {
        Box::pin(async move {
            let deadline = deadline_after(timeout);
            let mut attempt = 0;
            loop {
                let group = self.group_of(&request.key)?;
                let until = self.deadline_at(group, deadline);
                let reply = match request.consistency {
                    Consistency::Local => self.try_local(group, attempt, &request, until).await,
                    Consistency::Linearizable => self.try_query(group, attempt, &request, until).await,
                };
                match reply {
                    QueryReply::NotOwner { hint } => self.learn(group, hint),
                    QueryReply::Unavailable(unavailable) => return Err(unavailable),
                    answer => return Ok(answer),
                }
                attempt += 1;
                if !pause(attempt, self.deadline_at(group, deadline)).await {
                    return Err(Unavailable::NoQuorum { shard: group.shard() });
                }
            }
        })
    }

    async fn try_query(&self, group: GroupId, attempt: u32, request: &QueryRequest, deadline: Instant) -> QueryReply {
        match self.target(group, attempt) {
            Target::Nobody => QueryReply::NotOwner { hint: None },
            Target::Here(host) => {
                let answer = tokio::time::timeout_at(deadline, host.query(request.clone(), None)).await;
                answer.unwrap_or(QueryReply::NotOwner { hint: None })
            }
            Target::Node(node) => self.ask(node, group, request, deadline).await,
        }
    }

    /// Asks this node's replica, or any other if there is none here.
    async fn try_local(&self, group: GroupId, attempt: u32, request: &QueryRequest, deadline: Instant) -> QueryReply {
        if let Some(host) = self.showing(group) {
            return host.query(request.clone(), None).await;
        }
        match self.any_replica(group, attempt) {
            Some(node) => self.ask(node, group, request, deadline).await,
            None => QueryReply::NotOwner { hint: None },
        }
    }

    async fn ask(&self, node: NodeId, group: GroupId, request: &QueryRequest, deadline: Instant) -> QueryReply {
        match self.send(node, Service::Query, &self.confirmed(group, request), deadline).await {
            Ok(reply) => reply,
            Err(_) => {
                self.learn(group, None);
                QueryReply::NotOwner { hint: None }
            }
        }
    }

    /// Handles a peer's query. Never forwards it.
    pub async fn handle_query(&self, body: Bytes) -> Result<Bytes, String> {
        let (request, confirmation): (QueryRequest, _) = forwarding::decode(&body).map_err(|e| e.to_string())?;
        let reply = match self.group_of(&request.key).map(|group| self.host(group)) {
            Ok(Some(host)) => host.query(request, confirmation).await,
            Ok(None) => QueryReply::NotOwner { hint: None },
            Err(why) => QueryReply::Unavailable(why),
        };
        wire::encode("reply", &reply).map(Bytes::from).map_err(|e| e.to_string())
    }

    /// A read of `group`, with the confirmation of this node's replica if there is one.
    fn confirmed<A>(&self, group: GroupId, request: A) -> Suffixed<A, Confirmation> {
        Suffixed { request, suffix: self.host(group).map(|host| host.group().confirmation()) }
    }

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
