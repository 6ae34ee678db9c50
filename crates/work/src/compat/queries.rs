//! The messages of protocol 3 for queries: one value for each leading field, and one range of numbers or times.
//!
//! A node of protocol 5 sends them for each query that fits. This build only answers them.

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

impl SimpleSearch {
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
