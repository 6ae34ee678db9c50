//! [`Kind`]: the way in which the entities of one type are erased.

use futures::future::BoxFuture;
use quorate_entity::{EntityKey, Place};
use quorate_http::problem::{Code, Problem};
use quorate_runtime::{
    Cluster,
    cluster::{AskOptions, DeadEffect, Idempotency, Page},
};
use serde_json::Value;
use std::{collections::BTreeMap, sync::Arc};
use utoipa::openapi::{RefOr, schema::Schema};

/// An entity type that erasures can reach.
pub trait Kind: Send + Sync + 'static {
    /// The `Entity::TYPE`.
    fn entity_type(&self) -> &'static str;

    /// Redacts or erases one entity, or says in a dry run what would happen. It is called again after an error, after a
    /// failover, and for as long as the entity must wait.
    fn erase<'a>(
        &'a self,
        cluster: &'a Cluster,
        id: &'a str,
        mode: Mode<'a>,
    ) -> BoxFuture<'a, Result<Outcome, Problem>>;

    /// The fields of a request that name entities of this type. The field `entities` can name those of every type.
    fn fields(&self) -> Vec<Field> {
        Vec::new()
    }

    /// A page of at most 100 of a customer's entities, after `after`.
    fn of_customer<'a>(
        &'a self,
        _cluster: &'a Cluster,
        _customer_id: &'a str,
        _after: Option<Place>,
    ) -> BoxFuture<'a, Result<Page<Place>, Problem>> {
        Box::pin(async { Ok(Page { data: Vec::new(), has_more: false }) })
    }

    /// A page of at most 100 entities that have this e-mail address, after `after`. Each comes with the id of its
    /// customer. `email` is in lower case.
    fn of_email<'a>(
        &'a self,
        _cluster: &'a Cluster,
        _email: &'a str,
        _after: Option<Place>,
    ) -> BoxFuture<'a, Result<Page<(Place, String)>, Problem>> {
        Box::pin(async { Ok(Page { data: Vec::new(), has_more: false }) })
    }

    /// Other entities that go with this one, such as the payment of an order. They need not exist.
    fn parts(&self, _id: &str) -> Vec<EntityKey> {
        Vec::new()
    }

    /// True if a dead letter of such an entity is discarded with it.
    fn discards(&self, _letter: &DeadEffect) -> bool {
        true
    }
}

/// Says if an entity is changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode<'a> {
    /// Change nothing.
    DryRun {
        /// See [`Mode::takes_unshipped`].
        unshipped: bool,
    },
    /// Change the entity.
    Apply {
        /// The id of the erasure.
        erasure: &'a str,
        /// See [`Mode::takes_unshipped`].
        unshipped: bool,
    },
}

/// The result for one entity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// There is no such entity.
    Absent,
    /// The entity stays, without personal data.
    Redacted,
    /// The entity is deleted.
    Erased {
        /// The entities that it has started. They are erased next, and so are their children. A repeated call must name
        /// them again, and so must a call in a cluster that was restored from an earlier backup.
        children: Vec<EntityKey>,
    },
    /// The entity cannot be changed yet, for this reason. The reason must not contain personal data.
    Waiting(String),
}

/// A list in the body of a request, whose items name entities of one type.
#[derive(Debug, Clone, Copy)]
pub struct Field {
    /// The name of the member, such as `documents`.
    pub name: &'static str,
    /// Its description in `/openapi.json`.
    pub description: &'static str,
    /// The schema of one item.
    pub schema: fn() -> RefOr<Schema>,
    /// The entity's id for one item. The error says what is wrong with the item.
    pub id_of: fn(&Value) -> Result<String, String>,
}

/// The erasable entity types of a node. Cheap to clone.
#[derive(Clone)]
pub struct Kinds(Arc<BTreeMap<&'static str, Arc<dyn Kind>>>);

/// The position of a search: an entity type, and the last entry that was read of it.
pub(crate) type Cursor = (String, Place);

/// The value by which a search finds a person's entities.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Person<'a> {
    Customer(&'a str),
    Email(&'a str),
}

/// An entity that a search has found. A search by e-mail address also gives the id of its customer.
pub(crate) type Match = (EntityKey, Option<String>);

impl Person<'_> {
    async fn page(
        self,
        kind: &dyn Kind,
        cluster: &Cluster,
        after: Option<Place>,
    ) -> Result<Page<(Place, Option<String>)>, Problem> {
        Ok(match self {
            Self::Customer(id) => {
                let Page { data, has_more } = kind.of_customer(cluster, id, after).await?;
                Page { data: data.into_iter().map(|place| (place, None)).collect(), has_more }
            }
            Self::Email(email) => {
                let Page { data, has_more } = kind.of_email(cluster, email, after).await?;
                Page { data: data.into_iter().map(|(place, customer)| (place, Some(customer))).collect(), has_more }
            }
        })
    }
}

impl Outcome {
    pub(crate) fn children(&self) -> &[EntityKey] {
        match self {
            Self::Erased { children } => children.as_slice(),
            Self::Absent | Self::Redacted | Self::Waiting(_) => &[],
        }
    }
}

impl Mode<'_> {
    /// True if the erasure does not wait for goods that are still to ship.
    pub fn takes_unshipped(self) -> bool {
        let (Self::DryRun { unshipped } | Self::Apply { unshipped, .. }) = self;
        unshipped
    }

    /// Options with which a command takes effect once for each erasure. So a repeated job gets the first answer, and
    /// does not delete an entity that was created again meanwhile. `None` in a dry run.
    pub fn once(self) -> Option<AskOptions> {
        let Self::Apply { erasure, .. } = self else { return None };
        let idempotency = Idempotency { key: erasure.to_owned(), fingerprint: [0; 16] };
        Some(AskOptions { idempotency: Some(idempotency), ..AskOptions::default() })
    }
}

impl FromIterator<Arc<dyn Kind>> for Kinds {
    fn from_iter<I: IntoIterator<Item = Arc<dyn Kind>>>(kinds: I) -> Self {
        Self(Arc::new(kinds.into_iter().map(|kind| (kind.entity_type(), kind)).collect()))
    }
}

impl Kinds {
    /// True if nothing can be erased.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn get(&self, entity_type: &str) -> Option<&dyn Kind> {
        self.0.get(entity_type).map(|kind| &**kind)
    }

    pub(crate) fn types(&self) -> Vec<&'static str> {
        self.0.keys().copied().collect()
    }

    /// Each field with its entity type.
    pub(crate) fn fields(&self) -> Vec<(&'static str, Field)> {
        self.0
            .iter()
            .flat_map(|(entity_type, kind)| kind.fields().into_iter().map(|field| (*entity_type, field)))
            .collect()
    }

    /// The next entities of a person, and the position for the rest. `None`: the search has ended.
    pub(crate) async fn search(
        &self,
        cluster: &Cluster,
        person: Person<'_>,
        after: Option<&Cursor>,
    ) -> Result<(Vec<Match>, Option<Cursor>), Problem> {
        let mut found = Vec::new();
        for entity_type in self.types() {
            let place = match after {
                Some((begun, _)) if entity_type < begun.as_str() => continue,
                Some((begun, place)) if entity_type == begun.as_str() => Some(place.clone()),
                _ => None,
            };
            let page = person.page(self.known(entity_type)?, cluster, place).await?;
            found.extend(page.data.iter().filter_map(|(place, customer_id)| {
                Some((EntityKey::new(entity_type, place.id.as_str()).ok()?, customer_id.clone()))
            }));
            if let Some((last, _)) = page.data.last().filter(|_| page.has_more) {
                return Ok((found, Some((entity_type.to_owned(), last.clone()))));
            }
        }
        Ok((found, None))
    }

    /// The outcomes of an entity and of its parts, in that order.
    pub(crate) async fn erase(
        &self,
        cluster: &Cluster,
        key: &EntityKey,
        mode: Mode<'_>,
    ) -> Result<Vec<(EntityKey, Outcome)>, Problem> {
        let mut keys = vec![key.clone()];
        keys.extend(self.known(&key.entity_type)?.parts(&key.id));
        let mut outcomes = Vec::new();
        for key in keys {
            let outcome = match self.known(&key.entity_type)?.erase(cluster, &key.id, mode).await {
                // Only an operator can change that, so the other entities go on.
                Err(problem) if problem.code == Code::Stopped => Outcome::Waiting("an operator has stopped it".into()),
                Err(problem) if problem.code == Code::Frozen => Outcome::Waiting("it is frozen".into()),
                outcome => outcome?,
            };
            outcomes.push((key, outcome));
        }
        Ok(outcomes)
    }

    fn known(&self, entity_type: &str) -> Result<&dyn Kind, Problem> {
        let unknown = || Problem::new(Code::UnknownEntityType, format!("this node cannot erase a `{entity_type}`"));
        self.get(entity_type).ok_or_else(unknown)
    }
}
