//! The feed skips nothing. A consumer that followed it through the faults has every version that a client has seen, in
//! order and once, and ends with the states of the API. It has read the same as one that began afterwards.
//!
//! Resharding deletes the unread changes. The consumer's next snapshot stands for them, and for no others.

use super::observe::Observed;
use crate::{
    history::{History, Json},
    verdict::Verdict,
};
use serde_json::Value;
use std::{
    collections::{BTreeMap, HashMap, HashSet},
    ops::RangeInclusive,
};

pub const INVARIANT: &str = "feed-complete";

/// All that the consumer has read.
#[derive(Debug)]
pub struct Readings {
    /// The parts before each resharding, oldest first.
    pub earlier: Vec<Vec<Part>>,
    /// Each of the last parts was read twice: during the faults and until after the entities, and then again.
    pub last: Vec<(Part, Part)>,
}

/// One reading of a part, from its oldest change or from a snapshot.
#[derive(Debug, Default)]
pub struct Part {
    /// The version of each entity in the snapshot, by path.
    pub snapshot: BTreeMap<String, u64>,
    pub items: Vec<Item>,
    /// The last state of each entity, by path.
    pub states: BTreeMap<String, Json>,
    /// The reason why the part could not be read to its end.
    pub failure: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Item {
    /// The path of the entity in the API.
    pub path: String,
    pub version: u64,
    pub state_version: Option<u64>,
}

/// The versions that the consumer has got so far, by path.
#[derive(Default)]
struct Versions<'a> {
    read: HashSet<(&'a str, u64)>,
    /// Those between the last change before a resharding and the snapshot after it.
    in_snapshots: HashMap<&'a str, Vec<RangeInclusive<u64>>>,
    /// The versions of the last change and of the last state.
    latest: HashMap<&'a str, (u64, u64)>,
}

#[must_use]
pub fn judge(history: &History, seen: &Observed, readings: &Readings) -> Verdict {
    let (mut verdict, mut versions) = (Verdict::new(INVARIANT), Versions::default());
    for (number, part) in readings.earlier.iter().flat_map(|parts| parts.iter().enumerate()) {
        let failure = part.failure.as_deref();
        verdict.expect(failure.is_none(), || format!("old part {number}: {}", failure.unwrap_or_default()), Vec::new);
        versions.add(&mut verdict, part);
    }
    let parts = &readings.last;
    for (number, (followed, again)) in parts.iter().enumerate() {
        let failure = followed.failure.as_deref().or(again.failure.as_deref());
        verdict.expect(failure.is_none(), || format!("part {number}: {}", failure.unwrap_or_default()), Vec::new);
        versions.add(&mut verdict, followed);
        let before_snapshot = if readings.earlier.is_empty() { 0 } else { changes_before(followed, again) };
        check_repeatable(&mut verdict, number, followed, &again.items[before_snapshot..]);
    }
    for operation in &history.operations {
        let Some((path, version)) = operation.acknowledged().and_then(|body| shown(&body.value())) else { continue };
        verdict.expect(
            versions.contains(&path, version),
            || format!("a client has seen version {version} of {path}, which the feed lacks"),
            || vec![operation.id],
        );
    }
    let states: HashMap<&String, &Json> = parts.iter().flat_map(|(followed, _)| &followed.states).collect();
    for (path, entity) in &seen.entities {
        let Some(found) = entity.owner.found() else { continue };
        let last = states.get(path).map(|state| state.value()).unwrap_or_default();
        // A timer may have changed the entity since it was read.
        let agrees = last == *found || last["version"].as_u64() > found["version"].as_u64();
        verdict.expect(agrees, || format!("{path} is {found}, but the feed ends with {last}"), Vec::new);
    }
    verdict
}

impl<'a> Versions<'a> {
    /// Checks that the versions of an entity rise, and that its state is never older than its change or than an
    /// earlier state.
    fn add(&mut self, verdict: &mut Verdict, part: &'a Part) {
        for (path, version) in &part.snapshot {
            let (before, _) = self.latest.get(path.as_str()).copied().unwrap_or_default();
            let detail =
                || format!("{path} had version {before}, but has {version} in the snapshot after a resharding");
            verdict.expect(*version >= before, detail, Vec::new);
            self.in_snapshots.entry(path).or_default().push(before + 1..=*version);
        }
        for item in &part.items {
            let (version, state_version) = self.latest.get(item.path.as_str()).copied().unwrap_or_default();
            let state_is_recent = item.state_version.is_none_or(|state| state >= state_version.max(item.version));
            verdict.expect(
                item.version > version && state_is_recent,
                || format!("{item:?} comes after version {version} with the state of version {state_version}"),
                Vec::new,
            );
            self.latest.insert(&item.path, (item.version, item.state_version.unwrap_or(state_version)));
            self.read.insert((item.path.as_str(), item.version));
        }
    }

    fn contains(&self, path: &str, version: u64) -> bool {
        let mut ranges = self.in_snapshots.get(path).into_iter().flatten();
        self.read.contains(&(path, version)) || ranges.any(|range| range.contains(&version))
    }
}

/// The number of changes in `again` before the first one of `followed`.
fn changes_before(followed: &Part, again: &Part) -> usize {
    let Some(first) = followed.items.first() else { return 0 };
    again.items.iter().position(|item| item.path == first.path && item.version == first.version).unwrap_or(0)
}

fn check_repeatable(verdict: &mut Verdict, number: usize, followed: &Part, again: &[Item]) {
    let differs =
        followed.items.iter().enumerate().find(|(at, item)| {
            again.get(*at).is_none_or(|other| other.path != item.path || other.version != item.version)
        });
    let describe = || {
        let (at, item) = differs.unzip();
        let (at, other) = (at.unwrap_or(0), at.and_then(|at| again.get(at)));
        format!("change {at} of part {number} was {item:?} during the faults, and is {other:?} afterwards")
    };
    verdict.expect(differs.is_none(), describe, Vec::new);
}

/// The path and the version of the entity in an answer.
fn shown(body: &Value) -> Option<(String, u64)> {
    let path = match body["id"].as_str() {
        Some(id) if id.starts_with("ord_") => format!("/v1/orders/{id}"),
        Some(id) if id.starts_with("pay_") => format!("/v1/payments/{id}"),
        Some(id) if id.starts_with("res_") => format!("/v1/reservations/{id}"),
        Some(_) => return None,
        None => format!("/v1/inventory/{}", body["sku"].as_str()?),
    };
    Some((path, body["version"].as_u64()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        check::testing::{answered, everywhere, history, observed},
        history::Method,
    };
    use serde_json::json;

    const PATH: &str = "/v1/orders/ord_1";

    fn order(version: u64) -> Value {
        json!({"id": "ord_1", "version": version})
    }

    /// A part with these versions of one order, each with the version of its state.
    fn part(versions: &[(u64, u64)]) -> Part {
        let item = |&(version, state): &(u64, u64)| Item { path: PATH.into(), version, state_version: Some(state) };
        let states = versions.last().map(|(_, state)| (PATH.to_owned(), Json::from(&order(*state))));
        Part { items: versions.iter().map(item).collect(), states: states.into_iter().collect(), ..Part::default() }
    }

    /// A client has seen version 2, and the order ends with version 4.
    fn violations(followed: Part, again: Part) -> Vec<String> {
        violations_of(&Readings { earlier: Vec::new(), last: vec![(followed, again)] })
    }

    fn violations_of(readings: &Readings) -> Vec<String> {
        let history = history(vec![answered(0, Method::Get, PATH, 200, order(2))]);
        let verdict = judge(&history, &observed([(PATH, everywhere(order(4)))]), readings);
        verdict.violations.into_iter().map(|violation| violation.detail).collect()
    }

    const WHOLE: [(u64, u64); 3] = [(1, 2), (2, 2), (4, 4)];

    #[test]
    fn a_complete_feed_is_good() {
        assert_eq!(violations(part(&WHOLE), part(&WHOLE)), Vec::<String>::new());
    }

    #[test]
    fn snapshot_after_a_move_stands_only_for_the_unread_changes() {
        let moved = |before: &[(u64, u64)], snapshot: u64| {
            let followed = Part { snapshot: [(PATH.to_owned(), snapshot)].into(), ..part(&[(4, 4)]) };
            let last = vec![(followed, part(&[(3, 4), (4, 4)]))];
            violations_of(&Readings { earlier: vec![vec![part(before)]], last }).join("; ")
        };
        assert_eq!(moved(&[(1, 1)], 3), "");
        assert!(moved(&[(1, 1)], 1).contains("which the feed lacks"), "a change after the snapshot");
        assert!(moved(&[(1, 1), (3, 3)], 3).contains("which the feed lacks"), "a change before the resharding");
        assert!(moved(&[(1, 1), (2, 2)], 1).contains("in the snapshot after a resharding"));
    }

    #[test]
    fn each_kind_of_bad_feed_is_noticed() {
        let twice = |versions: &[(u64, u64)]| (part(versions), part(versions));
        let cases = [
            (twice(&[(1, 2), (4, 4)]), "which the feed lacks"),
            (twice(&[(1, 2), (2, 2)]), "the feed ends with"),
            (twice(&[(1, 2), (2, 2), (2, 2), (4, 4)]), "comes after version 2"),
            (twice(&[(1, 4), (2, 2), (4, 4)]), "the state of version 4"),
            ((part(&[(2, 2), (4, 4)]), part(&WHOLE)), "during the faults"),
            ((Part { failure: Some("410".into()), ..part(&WHOLE) }, part(&WHOLE)), "part 0: 410"),
        ];
        for ((followed, again), words) in cases {
            let found = violations(followed, again);
            assert!(found.len() == 1 && found[0].contains(words), "{words}: {found:?}");
        }
    }
}
