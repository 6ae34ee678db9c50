//! The messages of protocol 3 for queries: one value for each leading field, and one range of numbers or times.
//!
//! RELEASED-IS-FOREVER: a query that fits them is always sent in them, so it works throughout a rolling upgrade.

use crate::documents::collections::{
    finder::{Finder, Positions, Search},
    query::Plan,
    value::Value,
};
use quorate_runtime::cluster::{Consistency, OwnerService};
use serde::{Deserialize, Serialize};
use std::{ops::Range, sync::Arc};

pub struct SimplePositions(pub Positions);

pub struct SimpleFinder(pub Finder);

/// A [`Search`] with the fields of its [`Plan`]. The order of the fields is the format.
#[derive(Debug, Serialize, Deserialize)]
pub struct SimpleSearch {
    collection: String,
    fields: Vec<String>,
    equal: Vec<Value>,
    descending: bool,
    low: Vec<u8>,
    high: Vec<u8>,
    from: Vec<u8>,
    until: Option<Vec<u8>>,
    limit: usize,
    consistency: Consistency,
}

impl Plan {
    /// True if owners with protocol 3 can carry it out.
    pub fn is_simple(&self) -> bool {
        self.texts.is_none() && self.ranges.len() == 1 && self.equal.iter().all(|values| values.len() == 1)
    }
}

impl SimpleSearch {
    pub fn of(search: &Search) -> Option<Self> {
        let Search { collection, plan, from, until, limit, consistency } =
            search.plan.is_simple().then(|| search.clone())?;
        let Plan { fields, equal, descending, mut ranges, texts: _ } = plan;
        let (equal, Range { start: low, end: high }) = (equal.concat(), ranges.pop()?);
        Some(Self { collection, fields, equal, descending, low, high, from, until, limit, consistency })
    }

    fn into_search(self) -> Search {
        let Self { collection, fields, equal, descending, low, high, from, until, limit, consistency } = self;
        let equal = equal.into_iter().map(|value| vec![value]).collect();
        let plan = Plan { fields, equal, descending, ranges: vec![Range { start: low, end: high }], texts: None };
        Search { collection, plan, from, until, limit, consistency }
    }
}

impl OwnerService for SimplePositions {
    const NAME: &'static str = "quorate:index-positions";
    type Request = SimpleSearch;
    type Reply = <Positions as OwnerService>::Reply;

    async fn answer(self: Arc<Self>, search: SimpleSearch) -> Self::Reply {
        self.0.read(&search.into_search())
    }
}

impl OwnerService for SimpleFinder {
    const NAME: &'static str = "quorate:finder";
    type Request = SimpleSearch;
    type Reply = <Finder as OwnerService>::Reply;

    async fn answer(self: Arc<Self>, search: SimpleSearch) -> Self::Reply {
        self.0.part(&search.into_search()).await
    }
}
