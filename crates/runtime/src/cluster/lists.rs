//! Lists of entities over all shards. Each shard keeps its own sorted list; this module merges them.
//!
//! ```text
//! shard 0 ─ a few entries at a time ─┐
//! shard 1 ───────────────────────────┼─▶ the lowest first entry ─▶ page
//! shard 2 ───────────────────────────┘
//! ```
//!
//! A shard is asked again only when its entries are used up, so only a few entries of each are in memory. Every shard
//! must answer: a partial list is never returned as the whole list.

use super::handle::Cluster;
use crate::{
    admission::{Work, memory::count_read},
    caller::{OWNERS_ASKED, Page, Step, entity::failed},
    catalog::Layout,
    replica::lists::{ENTRIES_MAX, ListEntry, ListPart, ListQuery, ListRequest},
    request::{Consistency, Unavailable},
    routing::Router,
};
use futures::{StreamExt, TryStreamExt, future::BoxFuture, stream};
use quorate_entity::{Entity, Place, ShardId};
use quorate_net::__private::supervision::guard;
use std::{collections::VecDeque, ops::RangeInclusive};
use tokio::time::Instant;

/// Maximum number of entries in a page.
const LIMIT_MAX: usize = 100;
const LIMIT_DEFAULT: usize = 20;
/// Maximum bytes of states in one page. The first entry is always included.
const PAGE_BYTES_MAX: usize = 4 << 20;
pub(super) const TIME_LIMIT: &str = "the time for a list (shard.command_timeout)";

/// A query for a part of a list.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "a query does nothing until it is passed to `Cluster::list`"]
pub struct Listing {
    lists: Vec<(String, String)>,
    orders: RangeInclusive<u64>,
    after: Option<Place>,
    limit: usize,
    consistency: Consistency,
}

/// An entity in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed<S> {
    /// Its position. The next page starts with [`Listing::after`] this position.
    pub place: Place,
    /// The part of its state that is in the list ([`Entity::listed`]).
    pub state: S,
    /// The entity's version when its state was read.
    pub version: u64,
}

/// The result of `Cluster::search`.
#[derive(Debug)]
pub enum Searched<S> {
    /// A page. It has entries unless the list has ended.
    Found(Page<Listed<S>>),
    /// The time has ended, and no entry up to this position matches.
    NothingUpTo(Place),
}

impl Listing {
    /// The first entries of one list, named as in the entity's rows.
    pub fn of(list: impl Into<String>, of: impl Into<String>) -> Self {
        Self {
            lists: vec![(list.into(), of.into())],
            orders: 0..=u64::MAX,
            after: None,
            limit: LIMIT_DEFAULT,
            consistency: Consistency::default(),
        }
    }

    /// Keeps only entries that are in this list, too, with the same order. The cost of the query follows the
    /// shortest of its lists.
    pub fn and(mut self, list: impl Into<String>, of: impl Into<String>) -> Self {
        self.lists.push((list.into(), of.into()));
        self
    }

    /// Keeps only entries whose `order` is in this range.
    pub fn orders(mut self, orders: RangeInclusive<u64>) -> Self {
        self.orders = orders;
        self
    }

    /// Starts after this position. `None` starts at the beginning.
    pub fn after(mut self, place: Option<Place>) -> Self {
        self.after = place;
        self
    }

    /// Maximum number of entries: 20 by default, 100 at most.
    pub fn limit(mut self, limit: usize) -> Self {
        self.limit = limit.clamp(1, LIMIT_MAX);
        self
    }

    /// Sets the required freshness: linearizable by default.
    pub fn consistency(mut self, consistency: Consistency) -> Self {
        self.consistency = consistency;
        self
    }

    fn query(&self, entity_type: &str, shards: u16) -> ListQuery {
        // Twice a shard's average share of a page, plus a few, so that most pages need one round.
        let share = (2 * self.limit).div_ceil(usize::from(shards.max(1))) + 4;
        ListQuery {
            entity_type: entity_type.to_owned(),
            lists: self.lists.clone(),
            orders: (*self.orders.start(), *self.orders.end()),
            after: self.after.clone(),
            limit: u32::try_from(share.min(self.limit + 1)).unwrap_or(ENTRIES_MAX),
        }
    }

    /// The reason why this query can find no entity of an app's type.
    fn mistake<E: Entity>(&self) -> Option<String> {
        let (name, (start, end)) = (E::TYPE, (self.orders.start(), self.orders.end()));
        let is_unknown = |list: &&str| !E::LISTS.is_empty() && !E::LISTS.contains(list);
        if E::LISTS_VERSION == 0 {
            Some(format!("the type `{name}` has no lists; implement `rows`, and set `LISTS_VERSION` to 1"))
        } else if let Some(list) = self.lists.iter().map(|(list, _)| list.as_str()).find(is_unknown) {
            Some(format!("the type `{name}` has no list `{list}`; its `LISTS` are {}", E::LISTS.join(", ")))
        } else if start > end {
            Some(format!("the range {start}..={end} is empty; with `newest_first`, the later time comes first"))
        } else {
            None
        }
    }

    pub(super) async fn search<E: Entity, F: Fn(&E::State) -> bool>(
        &self,
        cluster: &Cluster,
        mut keep: F,
    ) -> Result<Searched<E::State>, Unavailable> {
        if !E::IS_BUILT_IN
            && let Some(detail) = self.mistake::<E>()
        {
            return Err(Unavailable::Invalid { detail });
        }
        let (router, timeout) = cluster.way().await?;
        let work = Work { verb: "list", name: E::TYPE, group: None };
        let _step = Step::begin(&cluster.node().door, cluster.is_client, &router, work, timeout).await?;
        loop {
            let layout = router.layout();
            let fan = PageRequest {
                query: self.query(E::TYPE, layout.shards),
                lists_version: E::LIST_QUERY_VERSION,
                consistency: self.consistency,
                deadline: Instant::now() + timeout,
                router: router.clone(),
                layout,
            };
            match self.merge_page::<E, _>(cluster, fan, &mut keep).await {
                // The cluster has switched to more shards.
                Err(_) if router.layout() != layout => {}
                page => return page,
            }
        }
    }

    async fn merge_page<E: Entity, F: Fn(&E::State) -> bool>(
        &self,
        cluster: &Cluster,
        mut fan: PageRequest,
        keep: &mut F,
    ) -> Result<Searched<E::State>, Unavailable> {
        let mut merge = Merge::of(fan.layout.shards, self.after.as_ref());
        let (mut data, mut bytes, now_ms) = (Vec::new(), 0, cluster.now_ms());
        loop {
            let ListEntry { place, state } = match fan.next(&mut merge).await {
                Ok(Some(entry)) => entry,
                Ok(None) => return Ok(Searched::Found(Page { data, has_more: false })),
                Err(error) if fan.is_out_of_time(&error, &merge) => return merge.end_early(data).ok_or(error),
                Err(error) => return Err(error),
            };
            let (entity, size) = (cluster.entity::<E>(place.id.clone()), state.bytes());
            let found = entity.call(&fan.router).snapshot(state, self.consistency).await?;
            let exists = guard("exists", E::TYPE, || E::exists(&found.state, now_ms));
            if !(exists.map_err(|_| failed::<E>(entity.id()))? && keep(&found.state)) {
                // Many more may follow, for example all that expired while the cluster was down.
                fan.query.limit = (fan.query.limit + 1).min(ENTRIES_MAX);
                continue;
            }
            bytes += size;
            if data.len() == self.limit || (bytes > PAGE_BYTES_MAX && !data.is_empty()) {
                return Ok(Searched::Found(Page { data, has_more: true }));
            }
            data.push(Listed { place, state: found.state, version: found.version });
        }
    }
}

/// Asks the shards for their parts of one page.
struct PageRequest {
    query: ListQuery,
    lists_version: u16,
    consistency: Consistency,
    deadline: Instant,
    router: Router,
    layout: Layout,
}

impl PageRequest {
    /// The next entry of all shards.
    async fn next(&self, merge: &mut Merge) -> Result<Option<ListEntry>, Unavailable> {
        while !merge.knows_next() {
            self.fill(merge).await?;
        }
        Ok(merge.pop())
    }

    /// Asks every shard whose entries are used up for more.
    fn fill<'a>(&'a self, merge: &'a mut Merge) -> BoxFuture<'a, Result<(), Unavailable>> {
        Box::pin(async move {
            let asked = merge.empty().map(|(shard, after)| {
                let asked = ListQuery { after, ..self.query.clone() };
                let request =
                    ListRequest { group: self.layout.group(ShardId(shard)), asked, consistency: self.consistency };
                async move {
                    let part = self.router.list(&request, self.lists_version, self.deadline).await?;
                    count_read(part.entries.iter().map(|entry| entry.state.bytes()).sum())?;
                    Ok((shard, part))
                }
            });
            let asked: Vec<_> = asked.collect();
            let parts = stream::iter(asked).buffer_unordered(OWNERS_ASKED).try_collect::<Vec<_>>().await;
            for (shard, part) in parts.map_err(|error| self.explain(error))? {
                merge.add(shard, part);
            }
            Ok(())
        })
    }

    /// Names the cause of a shard's error.
    fn explain(&self, error: Unavailable) -> Unavailable {
        match error {
            Unavailable::UnknownType { entity_type } if self.router.registry().entity_type(&entity_type).is_some() => {
                Unavailable::owner_too_old(format_args!("{entity_type}/*"), "it does not know the type")
            }
            other => other,
        }
    }

    /// A shard that has answered before has a quorum, so the cause of its error is the length of the list.
    fn is_out_of_time(&self, error: &Unavailable, merge: &Merge) -> bool {
        let has_answered = matches!(error, Unavailable::NoQuorum { shard } if merge.has_answered(shard.0));
        has_answered && Instant::now() >= self.deadline
    }
}

/// The parts of one page, as they arrive.
struct Merge(Vec<Branch>);

/// One shard's part.
#[derive(Default)]
struct Branch {
    ready: VecDeque<ListEntry>,
    rest_after: Option<Place>,
    has_answered: bool,
}

impl Branch {
    /// True if no more entries follow those in `ready`.
    fn is_whole(&self) -> bool {
        self.has_answered && self.rest_after.is_none()
    }

    fn is_empty(&self) -> bool {
        self.ready.is_empty() && !self.is_whole()
    }
}

impl Merge {
    fn of(shards: u16, after: Option<&Place>) -> Self {
        let branch = |_| Branch { rest_after: after.cloned(), ..Branch::default() };
        Self((0..shards).map(branch).collect())
    }

    /// The shards that must be asked before the next entry is known, each with its position.
    fn empty(&self) -> impl Iterator<Item = (u16, Option<Place>)> {
        let numbered = (0_u16..).zip(&self.0).filter(|(_, branch)| branch.is_empty());
        numbered.map(|(shard, branch)| (shard, branch.rest_after.clone()))
    }

    /// True if no shard can have an entry before the first one that has arrived, or if all shards have ended.
    fn knows_next(&self) -> bool {
        let first = self.0.iter().filter_map(|branch| branch.ready.front()).map(|entry| &entry.place).min();
        let has_passed = |branch: &Branch| first.is_some() && branch.rest_after.as_ref() >= first;
        self.0.iter().filter(|branch| branch.is_empty()).all(has_passed)
    }

    fn has_answered(&self, shard: u16) -> bool {
        self.0.get(usize::from(shard)).is_some_and(|branch| branch.has_answered)
    }

    fn add(&mut self, shard: u16, part: ListPart) {
        if let Some(branch) = self.0.get_mut(usize::from(shard)) {
            branch.has_answered = true;
            branch.ready.extend(part.entries);
            branch.rest_after = part.rest_after;
        }
    }

    /// Ends a page that has `data` so far. `None` if a shard that is waited for has not passed any row.
    fn end_early<S>(&self, data: Vec<Listed<S>>) -> Option<Searched<S>> {
        if !data.is_empty() {
            return Some(Searched::Found(Page { data, has_more: true }));
        }
        self.empty().map(|(_, after)| after).min()?.map(Searched::NothingUpTo)
    }

    /// The next entry of all shards. Call it when [`Merge::knows_next`] is true.
    fn pop(&mut self) -> Option<ListEntry> {
        let first = self.0.iter_mut().filter(|branch| !branch.ready.is_empty());
        first.min_by(|a, b| a.ready[0].place.cmp(&b.ready[0].place))?.ready.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::StoredState;
    use proptest::{collection::vec, prelude::*};

    fn entry(order: u64, id: usize) -> ListEntry {
        let state = StoredState { state: None, version: 1, applied_index: 0, stopped: false };
        ListEntry { place: Place { order, id: format!("{id:03}") }, state }
    }

    /// Merges lists that are read `step` entries at a time.
    fn merged(shards: &[Vec<ListEntry>], step: usize) -> Vec<Place> {
        let mut merge = Merge::of(u16::try_from(shards.len()).expect("few"), None);
        let mut found = Vec::new();
        loop {
            for (shard, after) in merge.empty().collect::<Vec<_>>() {
                let all = shards[usize::from(shard)].iter();
                let rest: Vec<_> =
                    all.filter(|entry| after.as_ref().is_none_or(|after| entry.place > *after)).collect();
                let entries: Vec<_> = rest.iter().take(step).map(|entry| (*entry).clone()).collect();
                let rest_after = (rest.len() > step).then(|| entries[step - 1].place.clone());
                merge.add(shard, ListPart { entries, rest_after });
            }
            while merge.knows_next() {
                match merge.pop() {
                    Some(entry) => found.push(entry.place),
                    None => return found,
                }
            }
        }
    }

    proptest! {
        #[test]
        fn parts_of_any_size_merge_into_one_order(orders in vec((0..4_usize, 0..9_u64), 0..60), step in 1..9_usize) {
            let mut shards = vec![Vec::new(); 4];
            for (id, (shard, order)) in orders.iter().enumerate() {
                shards[*shard].push(entry(*order, id));
            }
            shards.iter_mut().for_each(|shard: &mut Vec<ListEntry>| shard.sort_by(|a, b| a.place.cmp(&b.place)));
            let mut expected: Vec<_> = shards.iter().flatten().map(|entry| entry.place.clone()).collect();
            expected.sort();
            prop_assert_eq!(merged(&shards, step), expected);
        }
    }

    #[test]
    fn a_part_without_entries_is_not_the_end() {
        let mut merge = Merge::of(1, None);
        let rest_after = Some(Place { order: 7, id: "a".into() });
        merge.add(0, ListPart { entries: Vec::new(), rest_after: rest_after.clone() });
        assert_eq!(merge.empty().collect::<Vec<_>>(), [(0, rest_after)], "it looked, and found nothing so far");
        merge.add(0, ListPart { entries: vec![entry(9, 1)], rest_after: None });
        assert!(merge.knows_next() && merge.pop().is_some() && merge.pop().is_none());
    }

    #[test]
    fn page_that_runs_out_of_time_ends_with_its_entries_or_at_the_slowest_shard() {
        let mut merge = Merge::of(4, None);
        merge.add(0, ListPart { entries: Vec::new(), rest_after: Some(entry(7, 1).place) });
        merge.add(1, ListPart { entries: Vec::new(), rest_after: Some(entry(5, 2).place) });
        merge.add(2, ListPart { entries: vec![entry(9, 3)], rest_after: None });
        assert!(merge.end_early::<()>(Vec::new()).is_none(), "the last shard has not answered");
        merge.add(3, ListPart::default());
        assert!(matches!(merge.end_early::<()>(Vec::new()), Some(Searched::NothingUpTo(place)) if place.order == 5));
        let found = vec![Listed { place: entry(2, 4).place, state: (), version: 1 }];
        assert!(matches!(merge.end_early(found), Some(Searched::Found(page)) if page.has_more && page.data.len() == 1));
    }

    #[test]
    fn entry_is_known_once_a_slow_shard_has_passed_its_position() {
        let mut merge = Merge::of(2, None);
        merge.add(0, ListPart { entries: vec![entry(3, 1), entry(8, 2)], rest_after: None });
        assert!(!merge.knows_next(), "the other shard has not answered");
        merge.add(1, ListPart { entries: Vec::new(), rest_after: Some(entry(5, 3).place) });
        // If the time ends now, the caller continues after 5.
        assert!(merge.knows_next());
        assert_eq!(merge.pop().map(|entry| entry.place.order), Some(3));
        assert!(!merge.knows_next());
    }

    #[test]
    fn a_shard_is_asked_for_its_share_of_a_page() {
        let limit = |limit, shards| Listing::of("all", "").limit(limit).query("order", shards).limit;
        assert_eq!((limit(100, 1), limit(100, 16), limit(100, 4096), limit(1, 16)), (101, 17, 5, 2));
        assert_eq!(limit(1000, 1), 101, "a page has at most {LIMIT_MAX}");
    }
}
