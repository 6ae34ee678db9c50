//! Visits the entities of one type in one shard as they reach an age.

use super::pass::Pass;
use crate::order::lists::ALL;
use futures::future::{BoxFuture, join_all};
use quorate_entity::{Entity, Place, newest_first};
use quorate_http::problem::Problem;
use quorate_runtime::cluster::Unavailable;

/// Number of entities that are visited at the same time.
const PAGE: usize = 64;
/// Maximum number of entities that are remembered for another visit. The next whole walk finds the others.
const LEFT_MAX: usize = 10_000;
/// Every so many walks go to the end of the list.
const WHOLE_EVERY: u32 = 1000;

/// Handles the entity with this id. Returns `false` if it must be visited again.
pub type Visit = for<'a> fn(&'a Pass, &'a str) -> BoxFuture<'a, Result<bool, Problem>>;

/// The progress of one owner. The next owner begins with a whole walk.
#[derive(Default)]
pub struct Walk {
    /// Entities that were created before this time have been visited.
    visited_before_ms: u64,
    left: Vec<String>,
    walks: u32,
}

impl Walk {
    /// Visits the entities that were left, and those created up to `up_to_ms` that have had no visit.
    pub async fn advance<E: Entity>(&mut self, pass: &Pass, up_to_ms: u64, visit: Visit) -> Result<(), Unavailable> {
        self.walks = (self.walks + 1) % WHOLE_EVERY;
        if self.walks == 0 {
            *self = Self::default();
        }
        let left = std::mem::take(&mut self.left);
        for ids in left.chunks(PAGE) {
            self.visit_all(pass, ids, visit).await;
        }
        // The list has the newest first.
        let end = newest_first(self.visited_before_ms);
        let mut after = Place { order: newest_first(up_to_ms), id: String::new() };
        loop {
            let places = pass.shard.places_up_to::<E>((ALL, ""), Some(&after), end, PAGE)?;
            let Some(last) = places.last().cloned() else { break };
            let ids: Vec<String> = places.into_iter().map(|place| place.id).collect();
            self.visit_all(pass, &ids, visit).await;
            after = last;
        }
        self.visited_before_ms = self.visited_before_ms.max(up_to_ms + 1);
        Ok(())
    }

    async fn visit_all(&mut self, pass: &Pass, ids: &[String], visit: Visit) {
        pass.shard.until_not_held().await;
        let visits: Vec<_> = ids.iter().map(|id| visit(pass, id)).collect();
        let results = join_all(visits).await;
        for (id, result) in ids.iter().zip(results) {
            if let Err(problem) = &result {
                tracing::debug!(%id, problem.detail, "the retention leaves an entity for later");
            }
            if result != Ok(true) && self.left.len() < LEFT_MAX {
                self.left.push(id.clone());
            }
        }
        // A visit that finds nothing to do never waits.
        tokio::task::yield_now().await;
    }
}
