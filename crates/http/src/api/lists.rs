//! Lists of entities: their parameters, pages that are merged from several lists, and exports.

use super::{
    Api,
    extract::{Params, invalid},
    problem::{Code, Problem},
    reply::{self, List},
    resource::Shown,
    time::parse_rfc3339,
};
use axum::Json;
use quorate_entity::{Entity, newest_first};
use quorate_runtime::cluster::{Consistency, Listed, Listing, Page, Place, Unavailable};
use std::collections::BTreeMap;

const LIMIT_DEFAULT: u64 = 20;

/// The parameters that all lists accept.
pub struct Asked {
    /// Maximum number of entries: 1 to 100, by default 20.
    pub limit: usize,
    /// The id of the last entry that the client has seen; `None` for the first page.
    pub starting_after: Option<String>,
    /// Linearizable, unless the client asks for `local`.
    pub consistency: Consistency,
}

impl Asked {
    /// Takes `limit`, `starting_after` and `consistency` from the query parameters.
    pub fn of(params: &mut Params) -> Result<Self, Problem> {
        let limit = params.number("limit", 1..=100)?.unwrap_or(LIMIT_DEFAULT);
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let starting_after = params.take("starting_after")?;
        if starting_after.as_deref() == Some("") {
            return Err(invalid("starting_after", "must not be empty"));
        }
        Ok(Self { limit, starting_after, consistency: reply::consistency(params)? })
    }
}

/// Entries that were read from a list, in its order.
pub struct Part<V> {
    /// The entries, in the order of the list.
    pub found: Vec<Entry<V>>,
    /// True if the list may go on after these entries.
    pub has_more: bool,
}

/// One entity in a list.
pub struct Entry<V> {
    /// Its position in the list, which includes its id.
    pub place: Place,
    /// The version of the entity when it was read.
    pub version: u64,
    /// The entity as the API shows it.
    pub view: V,
}

impl<V> Part<V> {
    /// Reads entries as `view` shows them. Skips those that it does not show.
    pub async fn read<E: Entity>(
        api: &Api,
        listing: &Listing,
        consistency: Consistency,
        view: impl Fn(&str, &E::State, u64) -> Option<V>,
    ) -> Result<Self, Problem> {
        Self::read_where::<E>(api, listing, consistency, |_| true, view).await
    }

    /// Like [`Part::read`]. States that `keep` does not accept take no room in the part.
    pub async fn read_where<E: Entity>(
        api: &Api,
        listing: &Listing,
        consistency: Consistency,
        keep: impl Fn(&E::State) -> bool,
        view: impl Fn(&str, &E::State, u64) -> Option<V>,
    ) -> Result<Self, Problem> {
        let found = api.cluster.list_where::<E>(&listing.clone().consistency(consistency), keep).await;
        let Page { data, has_more } = found.map_err(|error| unavailable(error, consistency))?;
        let entry = |Listed { place, state, version }| {
            let view = view(&place.id, &state, version)?;
            Some(Entry { place, version, view })
        };
        Ok(Self { found: data.into_iter().filter_map(entry).collect(), has_more })
    }

    /// Merges the parts of several lists into one. Of a list that has more entries, nothing is known after the last one
    /// that was read, so the result ends there. An entry that is in two lists has moved between them, and its latest
    /// version is taken.
    pub fn merge(parts: Vec<Self>, limit: usize) -> Self {
        let goes_on = parts.iter().filter(|part| part.has_more);
        let known_up_to = goes_on.filter_map(|part| part.found.last()).map(|entry| &entry.place).min().cloned();
        let mut all: BTreeMap<Place, Entry<V>> = BTreeMap::new();
        for entry in parts.into_iter().flat_map(|part| part.found) {
            let seen_later = all.get(&entry.place).is_none_or(|known| known.version <= entry.version);
            if seen_later && known_up_to.as_ref().is_none_or(|last| entry.place <= *last) {
                all.insert(entry.place.clone(), entry);
            }
        }
        let has_more = known_up_to.is_some() || all.len() > limit;
        Self { found: all.into_values().take(limit).collect(), has_more }
    }
}

impl<V> From<Part<V>> for Json<List<V>> {
    fn from(Part { found, has_more }: Part<V>) -> Self {
        Self(List { data: found.into_iter().map(|entry| entry.view).collect(), has_more })
    }
}

/// Reads a page of a list. `asked` replaces its size.
pub async fn page<E: Shown>(api: &Api, asked: &Asked, listing: Listing) -> Result<Json<List<E::View>>, Problem> {
    Ok(Part::read::<E>(api, &listing.limit(asked.limit), asked.consistency, E::view).await?.into())
}

/// The position of an entity in lists sorted by creation time; `None` if the entity does not exist.
pub async fn place_by<E: Entity>(
    api: &Api,
    id: &str,
    consistency: Consistency,
    created_at_ms: impl Fn(&E::State) -> Option<u64>,
) -> Result<Option<Place>, Problem> {
    let entity = api.cluster.entity::<E>(id);
    let mut found = entity.state(consistency).await?;
    if found.version == 0 && consistency == Consistency::Local {
        // This replica may lag behind the one that returned the id.
        found = entity.state(Consistency::Linearizable).await?;
    }
    let created = created_at_ms(&found.state);
    Ok(created.map(|at_ms| Place { order: newest_first(at_ms), id: id.to_owned() }))
}

/// A 400 problem for a `starting_after` that names no entry of the list. `named` is the name of the entity type.
pub fn no_place(id: &str, named: &str) -> Problem {
    let shown: String = id.chars().take(64).collect();
    invalid("starting_after", format!("`{shown}` is no {named} of this list; send the last one seen"))
}

/// Translates the error. A list needs every shard, so without a quorum the problem suggests `consistency=local`.
pub fn unavailable(error: Unavailable, consistency: Consistency) -> Problem {
    let mut problem = Problem::from(error);
    if problem.code == Code::NoQuorum && consistency == Consistency::Linearizable {
        problem
            .detail
            .push_str(". A list needs every shard; consistency=local answers from replicas, which may be stale");
    }
    problem
}

/// An RFC 3339 time as milliseconds since the epoch.
pub fn time(params: &mut Params, name: &'static str) -> Result<Option<u64>, Problem> {
    let Some(text) = params.take(name)? else { return Ok(None) };
    let bad = || {
        let shown: String = text.chars().take(64).collect();
        invalid(
            name,
            format!("`{shown}` is no RFC 3339 time; send one like 2026-11-23T21:20:24Z (in a URL `+` is %2B)"),
        )
    };
    parse_rfc3339(&text).map(Some).ok_or_else(bad)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*};
    use quorate_entity::ShardId;

    fn entry(order: u64, version: u64) -> Entry<u64> {
        Entry { place: Place { order, id: format!("ord_{order}") }, version, view: order }
    }

    fn shown(part: &Part<u64>) -> Vec<(u64, u64)> {
        part.found.iter().map(|entry| (entry.view, entry.version)).collect()
    }

    #[test]
    fn a_page_ends_where_a_list_is_not_known_any_further() {
        let goes_on = Part { found: vec![entry(1, 1), entry(4, 1)], has_more: true };
        let whole = Part { found: vec![entry(2, 1), entry(5, 1)], has_more: false };
        let page = Part::merge(vec![goes_on, whole], 9);
        assert_eq!((shown(&page), page.has_more), (vec![(1, 1), (2, 1), (4, 1)], true));
    }

    #[test]
    fn what_moved_from_list_to_list_is_shown_once_as_it_was_seen_last() {
        let part = |version| Part { found: vec![entry(1, version)], has_more: false };
        for order in [[3, 4], [4, 3]] {
            let page = Part::merge(order.map(part).into(), 9);
            assert_eq!((shown(&page), page.has_more), (vec![(1, 4)], false));
        }
    }

    proptest! {
        /// Lists of any length, read page by page.
        #[test]
        fn pages_show_everything_once_and_in_order(
            lists in vec(vec(0..60_u64, 0..20), 1..5), limit in 1..7_usize, read in 1..7_usize,
        ) {
            let sorted = |mut list: Vec<u64>| {
                list.sort_unstable();
                list.dedup();
                list
            };
            let lists: Vec<Vec<u64>> = lists.into_iter().map(sorted).collect();
            let (mut found, mut after) = (Vec::new(), None);
            loop {
                let part = |list: &Vec<u64>| {
                    let rest: Vec<u64> = list.iter().copied().filter(|at| after.is_none_or(|after| *at > after)).collect();
                    let found = rest.iter().take(read).map(|at| entry(*at, 1)).collect();
                    Part { found, has_more: rest.len() > read }
                };
                let page = Part::merge(lists.iter().map(part).collect(), limit);
                found.extend(page.found.iter().map(|entry| entry.view));
                if !page.has_more {
                    break;
                }
                prop_assert!(!page.found.is_empty(), "a page that goes on has something to go on from");
                after = found.last().copied();
            }
            prop_assert_eq!(found, sorted(lists.concat()));
        }
    }

    #[test]
    fn who_gets_no_page_is_told_where_to_get_one() {
        let error = || Unavailable::NoQuorum { shard: ShardId(3) };
        assert!(unavailable(error(), Consistency::Linearizable).detail.contains("consistency=local"));
        assert!(!unavailable(error(), Consistency::Local).detail.contains("consistency=local"));
    }
}
