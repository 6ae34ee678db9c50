use super::*;
use futures::FutureExt;
use std::{ops::RangeInclusive, sync::Mutex};

const DAY_MS: u64 = 86_400_000;

/// Entities, each known by its time of creation.
struct Entities {
    all: BTreeSet<u64>,
    /// Those that stay left.
    busy: BTreeSet<u64>,
    age_ms: u64,
}

impl Entities {
    fn created(times: RangeInclusive<u64>) -> Self {
        Self { all: times.collect(), busy: BTreeSet::new(), age_ms: DAY_MS }
    }

    /// Returns the entities that the pass has visited.
    async fn pass(&self, walk: &mut Walk, up_to_ms: u64) -> BTreeSet<u64> {
        let visited = Mutex::new(BTreeSet::new());
        let read = |after: &Place, end: u64| {
            let older = self.all.range(..=newest_first(after.order)).rev();
            let places = older.map(|at_ms| Place { order: newest_first(*at_ms), id: "id".into() });
            Ok(places.filter(|place| place > after).take_while(|place| place.order <= end).take(PAGE).collect())
        };
        let visit = |mut places: Vec<Place>| {
            visited.lock().expect("no panic").extend(places.iter().map(|place| newest_first(place.order)));
            places.retain(|place| self.busy.contains(&newest_first(place.order)));
            std::future::ready(places).boxed()
        };
        walk.advance(List { read: &read, visit: &visit }, up_to_ms, up_to_ms + self.age_ms).await.expect("readable");
        visited.lock().expect("no panic").clone()
    }

    /// Makes enough passes for one return.
    async fn many_passes(&self, walk: &mut Walk, up_to_ms: u64) -> BTreeSet<u64> {
        let mut visited = BTreeSet::new();
        for _ in 0..RETURN_EVERY {
            visited.extend(self.pass(walk, up_to_ms).await);
        }
        visited
    }
}

#[tokio::test]
async fn later_passes_and_the_next_owner_visit_only_what_is_due_or_left() {
    let entities = Entities { busy: [7].into(), ..Entities::created(1..=2000) };
    let mut walk = Walk::default();
    assert_eq!(entities.pass(&mut walk, 100).await.len(), 100);
    assert_eq!(walk.progress_to_store(), None, "so few are quickly read again");
    assert_eq!(entities.pass(&mut walk, 1000).await.len(), 901);
    let progress = walk.progress_to_store().expect("it is worth storing");
    walk.mark_stored();
    assert_eq!(entities.many_passes(&mut walk, 1001).await, [7, 1001].into());
    assert_eq!(walk.progress_to_store(), None);
    assert_eq!(entities.pass(&mut Walk::resume(progress), 1002).await, [7, 1001, 1002].into());
}

#[tokio::test]
async fn entities_beyond_the_limit_of_left_ones_are_found_again() {
    let last = LEFT_MAX as u64 + 3;
    let mut entities = Entities { busy: (1..=last).collect(), ..Entities::created(1..=2 * last) };
    let mut walk = Walk::default();
    entities.pass(&mut walk, 2 * last).await;
    let progress = walk.progress_to_store().expect("it is worth storing");
    assert_eq!((progress.left.len(), progress.done_before_ms), (LEFT_MAX, last - 2));
    entities.busy.clear();
    assert_eq!(entities.pass(&mut Walk::resume(progress), 2 * last).await, entities.all);
    assert_eq!(entities.many_passes(&mut walk, 2 * last).await, entities.all);
}

#[tokio::test]
async fn entity_that_is_listed_after_its_short_age_is_found() {
    let mut entities = Entities { age_ms: 1000, ..Entities::created(1..=3) };
    let mut walk = Walk::default();
    entities.pass(&mut walk, DAY_MS).await;
    entities.all.insert(DAY_MS - 1);
    assert_eq!(entities.many_passes(&mut walk, 2 * DAY_MS).await, [DAY_MS - 1].into());
}

#[tokio::test]
async fn progress_from_a_clock_that_was_ahead_is_replaced() {
    let entities = Entities::created(11..=12);
    let mut walk = Walk::resume(Progress { done_before_ms: 1000 * DAY_MS, left: Vec::new() });
    entities.pass(&mut walk, 10).await;
    assert_eq!(walk.progress_to_store().map(|progress| progress.done_before_ms), Some(11));
    assert_eq!(entities.pass(&mut walk, 12).await, entities.all);
}
