//! Carries out the steps of erasures.

use crate::{
    Kinds, Mode, Outcome, Record, Recorder,
    entity::{Report, Step, Waiting},
};
use futures::{StreamExt, TryStreamExt, stream};
use quorate_entity::{EntityKey, Retry};
use quorate_http::problem::Problem;
use quorate_runtime::{
    Cluster,
    cluster::{NodeHandle, ResolveError, TaskError, TaskQueue},
};
use std::collections::{BTreeMap, BTreeSet};

/// Number of entities of one step that are changed at the same time.
const ENTITIES_IN_PROGRESS: usize = 16;
/// Number of steps that one node runs at the same time.
const STEPS_IN_PROGRESS: usize = 4;
const LETTERS_PAGE: usize = 100;

/// The outcomes of an entity and of its parts, in that order.
pub type Group = Vec<(EntityKey, Outcome)>;

pub struct Eraser {
    pub kinds: Kinds,
    pub recorder: Option<Recorder>,
}

/// The attempts last for months. A dead letter would keep the customer's id or the e-mail address.
pub fn queue() -> TaskQueue {
    let retry =
        Retry { attempts_max: 1_000_000, backoff_min_ms: 200, backoff_max_ms: 30_000, attempt_timeout_ms: 300_000 };
    TaskQueue { concurrency: Some(STEPS_IN_PROGRESS), retry, ..TaskQueue::default() }
}

/// One group for each entity, and then one for each of their descendants.
pub async fn outcomes(
    kinds: &Kinds,
    cluster: &Cluster,
    entities: &[EntityKey],
    mode: Mode<'_>,
) -> Result<Vec<Group>, Problem> {
    let mut seen: BTreeSet<EntityKey> = entities.iter().cloned().collect();
    let (mut groups, mut next) = (Vec::new(), entities.to_vec());
    while !next.is_empty() {
        let each: Vec<_> = next.iter().map(|key| kinds.erase(cluster, key, mode)).collect();
        let found: Vec<Group> = stream::iter(each).buffered(ENTITIES_IN_PROGRESS).try_collect().await?;
        next = unseen_children(&found, &mut seen);
        groups.extend(found);
    }
    Ok(groups)
}

impl Eraser {
    pub async fn run(&self, node: &NodeHandle, erasure: &str, step: Step) -> Result<Report, TaskError> {
        let cluster = node.cluster().ok_or_else(|| TaskError::Retry("the node is not running".into()))?;
        match step {
            Step::Search(search) => {
                let (found, rest) =
                    self.kinds.search(&cluster, search.person(), search.after.as_ref()).await.map_err(again)?;
                Ok(Report::Found { entities: found.into_iter().map(|(key, _)| key).collect(), rest })
            }
            Step::Erase { entities, part, unshipped } => self.erase(&cluster, erasure, entities, part, unshipped).await,
        }
    }

    async fn erase(
        &self,
        cluster: &Cluster,
        erasure: &str,
        entities: Vec<EntityKey>,
        part: Option<u64>,
        unshipped: bool,
    ) -> Result<Report, TaskError> {
        let groups =
            outcomes(&self.kinds, cluster, &entities, Mode::Apply { erasure, unshipped }).await.map_err(again)?;
        // A restore finds the children through their parents, so a record stays small.
        let recorded: Vec<EntityKey> =
            groups.iter().take(entities.len()).flatten().map(|(key, _)| key.clone()).collect();
        let (mut waiting, mut finished) = (Vec::new(), BTreeMap::new());
        for group in groups {
            match waiting_entity(&group) {
                Some(entity) => waiting.push(entity),
                None => finished.extend(group),
            }
        }
        if !finished.is_empty() {
            self.discard_letters(cluster, &finished).await.map_err(|error| TaskError::Retry(error.to_string()))?;
        }
        if let (Some(recorder), Some(part)) = (&self.recorder, part) {
            let record = Record { erasure: erasure.to_owned(), part, entities: recorded };
            let stored = recorder(cluster.clone(), record).await;
            stored.map_err(|error| TaskError::Retry(format!("the erasure cannot be recorded: {error}")))?;
        }
        let redacted = finished.values().filter(|outcome| matches!(outcome, Outcome::Redacted)).count() as u64;
        let erased = finished.values().filter(|outcome| matches!(outcome, Outcome::Erased { .. })).count() as u64;
        Ok(Report::Handled { entities, waiting, redacted, erased })
    }

    /// A dead letter outlives its entity, so those of absent entities go, too.
    async fn discard_letters(&self, cluster: &Cluster, of: &BTreeMap<EntityKey, Outcome>) -> Result<(), ResolveError> {
        let mut after = None;
        loop {
            let page = cluster.dead_letters(after, LETTERS_PAGE).await?;
            after = page.data.last().map(|letter| letter.id);
            for letter in page.data {
                let is_discarded = of.contains_key(&letter.entity)
                    && self.kinds.get(&letter.entity.entity_type).is_some_and(|kind| kind.discards(&letter.what));
                if is_discarded {
                    match cluster.discard_dead_letter(letter.id, None).await {
                        Ok(_) | Err(ResolveError::NotFound(_)) => {}
                        Err(error) => return Err(error),
                    }
                }
            }
            if !page.has_more {
                return Ok(());
            }
        }
    }
}

fn unseen_children(groups: &[Group], seen: &mut BTreeSet<EntityKey>) -> Vec<EntityKey> {
    let children = groups.iter().flatten().flat_map(|(_, outcome)| outcome.children());
    children.filter(|&child| seen.insert(child.clone())).cloned().collect()
}

/// An entity waits while one of its parts does.
fn waiting_entity(group: &[(EntityKey, Outcome)]) -> Option<Waiting> {
    let (key, _) = group.first()?;
    group.iter().find_map(|(_, outcome)| match outcome {
        Outcome::Waiting(reason) => Some(Waiting { key: key.clone(), reason: reason.clone() }),
        _ => None,
    })
}

fn again(problem: Problem) -> TaskError {
    TaskError::Retry(problem.detail)
}
