//! [`Repetition`]: the erasure that a restored cluster begins in place of one that its backup lacks.
//!
//! Invariant: no erasure takes effect twice, because a document may have been written again since. The restored cluster
//! knows the erasures that its backup had, and a repetition has the same id whoever requests it.

use crate::{
    Kinds, Record,
    entity::{Command, Erasure, Rejection},
    routes::ROUTE,
};
use quorate_entity::ClusterId;
use quorate_http::{identity, problem::Problem};
use quorate_runtime::{
    __private::Feature,
    Cluster,
    cluster::{AskError, Consistency},
};
use serde_json::{Value, json};

/// The backup lacks the shipments that came after it, so a repetition cannot wait for them.
const UNSHIPPED: bool = true;

/// The repetition of one record. A node calls [`Repetition::begin`], and a client sends [`Repetition::request`].
#[derive(Debug, Clone)]
pub struct Repetition {
    /// The cluster that has written the record.
    pub cluster: ClusterId,
    /// The entities, and the id of their first erasure.
    pub record: Record,
}

impl Repetition {
    /// The idempotency key of the request. A record can be replaced by one with more entities.
    pub fn key(&self) -> String {
        let Record { erasure, part, entities } = &self.record;
        format!("restore-{}-{erasure}-{part}-{}", self.cluster, entities.len())
    }

    /// The id of the new erasure.
    pub fn id(&self) -> String {
        identity::derived_id("era_", ROUTE, &self.key())
    }

    /// The body for `POST /admin/v1/erasures`. The response is `idempotency-key-reused` if a node has begun the repetition.
    pub fn request(&self) -> Value {
        let entities: Vec<Value> =
            self.record.entities.iter().map(|key| json!({"type": &*key.entity_type, "id": &*key.id})).collect();
        json!({"entities": entities, "unshipped": UNSHIPPED})
    }

    /// Begins the new erasure, unless the cluster has that or the first one.
    ///
    /// # Errors
    /// A shard cannot answer, or a member runs an older release.
    pub async fn begin(&self, cluster: &Cluster, kinds: &Kinds) -> Result<(), Problem> {
        let first = cluster.entity::<Erasure>(self.record.erasure.as_str()).state(Consistency::Linearizable).await?;
        if first.state.created_at_ms.is_some() {
            return Ok(());
        }
        cluster.require(Feature::UnshippedErasure)?;
        let mut entities = self.record.entities.clone();
        // This program cannot have restored entities of a type that it lacks.
        entities.retain(|key| kinds.get(&key.entity_type).is_some());
        let begin = Command::Begin { customer_id: None, entities, checksum: 0, email: None, unshipped: UNSHIPPED };
        match cluster.entity::<Erasure>(self.id().as_str()).ask(begin).await {
            Ok(()) | Err(AskError::Rejected(Rejection::OtherRequest)) => Ok(()),
            Err(error) => Err(Problem::of_ask(error, |_: Rejection| Problem::key_reused())),
        }
    }
}
