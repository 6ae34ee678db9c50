//! Chooses the compactor's next step.
//!
//! A merge interrupts one that has much more left to do. So the tiers of checkpoints do not pile up during a large merge,
//! and few merges take room at the same time.

use super::{
    List,
    garbage::Garbage,
    manifest::{Partition, partition},
    needs::Needs,
    pin::Pin,
    policy::BEHIND_TIERS,
    tier::Tier,
    work::{Merging, Stepped, Work},
};
use crate::{
    Done, Error,
    purge::{RewriteRequest, no_room},
    space::Room,
};
use std::{
    collections::{BTreeSet, HashMap, HashSet, VecDeque},
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

/// The garbage of a partition is estimated again when its files have grown by this part of their size,
const ESTIMATE_GROWTH_PARTS: u64 = 32;
/// and after any other change when this time has passed for each partition of the store.
const ESTIMATE_PAUSE: Duration = Duration::from_millis(500);
/// A purge rests between its steps while it has more than this many of the smallest pieces left.
const LONG_PURGE_PIECES: u64 = 64;
/// While garbage is collected, the files may grow by this part of their size before bulk writers wait,
const GROWTH_PARTS: u64 = 32;
/// and at least by this many of the smallest pieces.
const GROWTH_PIECES_MIN: u64 = 16;

pub(super) struct Scheduler {
    pub work: Work,
    /// The last one that is not paused goes on first.
    merges: Vec<Planned>,
    estimates: HashMap<Partition, Estimate>,
    purges: VecDeque<Purge>,
    /// The size that the files should keep until no garbage is left to collect.
    file_bytes_max: Option<u64>,
    /// True if merges must catch up with the writes.
    pub is_behind: bool,
}

/// The kind of a step, which decides about the rest after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Did {
    Nothing,
    Merge,
    LongPurge,
    /// Something that callers or writes wait for.
    UrgentWork,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reason {
    Tiers,
    Garbage,
    UrgentGarbage,
    Purge,
}

struct Planned {
    merging: Merging,
    reason: Reason,
    /// True while a pin keeps its inputs. Its steps would then only add copies of them.
    is_paused: bool,
}

/// A merge that is due.
struct Due {
    partition: Partition,
    list: List,
    range: Range<usize>,
    reason: Reason,
    bytes: u64,
}

#[derive(Default)]
struct Estimate {
    garbage: Garbage,
    /// The time, the newest tier and the size of the files at the last estimate. `None` if that is outdated.
    made: Option<(Instant, u64, u64)>,
    /// True if a gap was cut since then.
    has_cut: bool,
    /// A step has failed with this much room. It is not tried again without clearly more.
    failed_room_bytes: Option<u64>,
}

struct Purge {
    left: BTreeSet<Partition>,
    outcome: Result<(), Error>,
    done: Done,
}

/// What a look at all partitions has found.
#[derive(Default)]
struct Findings {
    due: Vec<Due>,
    /// A tier that can shrink although its partition has no room for a merge.
    mostly_hidden: Option<(Partition, usize)>,
    missing_room_bytes: u64,
    is_short: bool,
    /// The size of all files.
    file_bytes: u64,
    /// True if a partition has much garbage, and no pin keeps it.
    has_garbage_to_collect: bool,
    /// True if a partition has much garbage that a pin keeps.
    has_pinned_garbage: bool,
}

impl Scheduler {
    pub fn new(work: Work) -> Self {
        Self {
            work,
            merges: Vec::new(),
            estimates: HashMap::new(),
            purges: VecDeque::new(),
            file_bytes_max: None,
            is_behind: false,
        }
    }

    /// Takes one step of bounded size.
    pub fn step(&mut self) -> Result<Did, Error> {
        if let Ok(request) = self.work.rewrites.try_recv() {
            self.accept(request)?;
            return Ok(Did::UrgentWork);
        }
        let has_cut = self.cut_gap()?;
        let room = self.work.space.room();
        let findings = self.survey(room)?;
        if findings.is_short || room.spare_bytes == 0 {
            self.revoke_pins_of_old_files();
        }
        let most_tiers = findings.due.iter().map(|due| due.range.len()).max();
        self.limit_growth(&findings);
        self.begin_smallest(findings.due);
        let is_urgent = |merge: &Planned| match merge.reason {
            Reason::UrgentGarbage => true,
            Reason::Garbage => room.spare_bytes == 0,
            Reason::Tiers | Reason::Purge => false,
        };
        self.is_behind = most_tiers >= Some(BEHIND_TIERS) || self.merges.iter().any(is_urgent);
        let next = self.merges.iter().rposition(|merge| !merge.is_paused).map(|at| self.merges.remove(at));
        let did = match (next, findings.mostly_hidden) {
            (Some(merge), _) => self.continue_merge(merge, room)?,
            (None, Some((partition, at))) => {
                let has_fitted = self.work.drop_hidden_pairs(partition, at)?;
                self.note_end(partition, has_fitted, room);
                Did::UrgentWork
            }
            (None, None) => Did::Nothing,
        };
        if did == Did::Nothing || findings.missing_room_bytes == 0 {
            self.work.space.set_missing_room(findings.missing_room_bytes);
        }
        if self.purges.front().is_some_and(|purge| purge.left.is_empty()) {
            self.end_purge()?;
            return Ok(Did::UrgentWork);
        }
        Ok(if has_cut && did == Did::Nothing { Did::UrgentWork } else { did })
    }

    fn accept(&mut self, RewriteRequest { deleted, done }: RewriteRequest) -> Result<(), Error> {
        let Some(range) = deleted else {
            let left = self.work.store.partitions().into_iter().collect();
            self.purges.push_back(Purge { left, outcome: Ok(()), done });
            return Ok(());
        };
        let partition = partition(&range.end);
        let outcome = self.work.delete(&range, self.merges.iter().any(|merge| merge.merging.partition == partition));
        self.estimates.remove(&partition);
        done(outcome.clone());
        outcome
    }

    /// Takes the last step of the first purge, whose merges have ended, and answers its caller.
    fn end_purge(&mut self) -> Result<(), Error> {
        let Some(purge) = self.purges.pop_front() else { return Ok(()) };
        let rewritten = self.work.rewrite_lists();
        (purge.done)(purge.outcome.and(rewritten.clone()));
        match rewritten {
            Err(Error::Refused { .. }) => Ok(()),
            other => other,
        }
    }

    /// Returns `true` if a gap was noted.
    fn cut_gap(&mut self) -> Result<bool, Error> {
        let Some((partition, from)) = self.work.store.0.gaps.take() else { return Ok(false) };
        if self.work.cut_gap(partition, &from)? {
            self.estimates.entry(partition).or_default().has_cut = true;
        }
        Ok(true)
    }

    fn survey(&mut self, room: Room) -> Result<Findings, Error> {
        let store = self.work.store.clone();
        let lists = store.lists();
        let pins = store.0.pins.all();
        let pause = ESTIMATE_PAUSE * lists.len() as u32;
        let file_bytes = lists.iter().map(|(_, list)| file_bytes(list)).sum();
        self.work.space.set_state(file_bytes, lists.iter().map(|(_, list)| list.len()).max().unwrap_or(0));
        let mut findings = Findings { file_bytes, ..Findings::default() };
        for (partition, list) in &lists {
            let estimate = self.estimates.entry(*partition).or_default();
            if estimate.is_outdated(list, pause) {
                estimate.renew(list, &self.work)?;
            }
            let pins: Vec<&Pin> = pins.iter().map(|pin| &**pin).filter(|pin| pin.partition == *partition).collect();
            let pinned = run_ids(pins.iter().filter_map(|pin| pin.list().ok()));
            let piece_bytes = store.piece_bytes(list);
            let needs = Needs { tiers: list, garbage: &estimate.garbage, pinned: &pinned, piece_bytes, room };
            if needs.has_much_garbage() {
                let is_pinned = needs.frozen_tiers() > 0;
                findings.has_pinned_garbage |= is_pinned;
                findings.has_garbage_to_collect |= !is_pinned;
            }
            let mut first_free = None;
            for merge in self.merges.iter_mut().filter(|merge| merge.merging.partition == *partition) {
                let range = merge.merging.range(list);
                first_free = first_free.max(Some(range.end));
                merge.is_paused = merge.reason != Reason::Purge && range.start < needs.frozen_tiers();
                if merge.is_paused && needs.is_urgent() {
                    pins.iter().for_each(|pin| pin.revoke());
                    merge.is_paused = false;
                }
            }
            let may_try = estimate.failed_room_bytes.is_none_or(|failed| room.to_free_bytes > failed + failed / 4);
            let whole = match first_free {
                None => reason_to_purge(self.purges.front_mut(), *partition, &needs)
                    .or_else(|| findings.reason_to_collect(*partition, &needs, &pins, may_try)),
                Some(_) => None,
            };
            let by_size = || needs.merge_by_size(needs.frozen_tiers().max(first_free.unwrap_or(0))).filter(|_| may_try);
            let due = whole.map(|reason| (0..list.len(), reason)).or_else(|| Some((by_size()?, Reason::Tiers)));
            if let Some((range, reason)) = due {
                let bytes = list[range.clone()].iter().map(|tier| tier.bytes).sum();
                findings.due.push(Due { partition: *partition, list: list.clone(), range, reason, bytes });
            }
        }
        Ok(findings)
    }

    fn revoke_pins_of_old_files(&self) {
        let store = &self.work.store;
        for pin in store.0.pins.all() {
            let Ok(pinned) = pin.list() else { continue };
            let named = run_ids([store.list(pin.partition)]);
            let old = pinned.iter().flat_map(|tier| tier.runs()).filter(|run| !named.contains(&run.entry.id));
            if old.map(|run| run.entry.bytes()).sum::<u64>() > store.piece_bytes_min() {
                pin.revoke();
            }
        }
    }

    /// Tells the writers whether they outrun the merges of garbage. A light load never does, however long a merge takes.
    fn limit_growth(&mut self, findings: &Findings) {
        if findings.has_garbage_to_collect || findings.has_pinned_garbage {
            let growth_min = GROWTH_PIECES_MIN * self.work.store.piece_bytes_min();
            self.file_bytes_max.get_or_insert(findings.file_bytes + growth_min.max(findings.file_bytes / GROWTH_PARTS));
        } else {
            self.file_bytes_max = None;
        }
        let is_too_large = self.file_bytes_max.is_some_and(|max| findings.file_bytes > max);
        // Writers do not wait for a pin, because a backup may keep its own for long.
        self.work.space.set_outgrowing_merges(is_too_large && findings.has_garbage_to_collect);
        self.work.space.set_pinned_garbage(findings.has_pinned_garbage);
    }

    fn begin_smallest(&mut self, due: Vec<Due>) {
        let Some(Due { partition, list, range, reason, bytes }) = due.into_iter().min_by_key(|due| due.bytes) else {
            return;
        };
        let running = self.merges.iter().rfind(|merge| !merge.is_paused);
        if running.is_none_or(|merge| bytes < self.left_bytes(merge) / 2) {
            let merging = Merging::new(&self.work.store, partition, &list, range);
            self.merges.push(Planned { merging, reason, is_paused: false });
        }
    }

    fn continue_merge(&mut self, merge: Planned, room: Room) -> Result<Did, Error> {
        let frees_space = matches!(merge.reason, Reason::Garbage | Reason::UrgentGarbage);
        let stepped =
            self.work.merge(&merge.merging, if frees_space { room.to_free_bytes } else { room.free_bytes })?;
        let is_long = self.left_bytes(&merge) > LONG_PURGE_PIECES * self.work.store.piece_bytes_min();
        let did = match merge.reason {
            _ if self.is_behind || self.work.space.is_outgrowing_merges() => Did::UrgentWork,
            Reason::Purge if is_long => Did::LongPurge,
            _ if !self.purges.is_empty() => Did::UrgentWork,
            _ => Did::Merge,
        };
        let partition = merge.merging.partition;
        if stepped == Stepped::Continues {
            self.merges.push(merge);
            return Ok(did);
        }
        let is_complete = stepped == Stepped::Complete;
        let has_merged_oldest = merge.merging.range(&self.work.store.list(partition)).start == 0;
        if has_merged_oldest || !is_complete {
            self.note_end(partition, is_complete, room);
        }
        if let Some(purge) = self.purges.front_mut().filter(|_| merge.reason == Reason::Purge) {
            purge.end(partition, is_complete);
        }
        Ok(did)
    }

    fn note_end(&mut self, partition: Partition, is_complete: bool, room: Room) {
        if is_complete {
            self.estimates.remove(&partition);
        } else {
            self.estimates.entry(partition).or_default().failed_room_bytes = Some(room.to_free_bytes);
        }
    }

    fn left_bytes(&self, merge: &Planned) -> u64 {
        merge.merging.left_bytes(&self.work.store.list(merge.merging.partition))
    }
}

impl Findings {
    /// The reason to merge all tiers for their garbage, if there is one and that can be done now.
    fn reason_to_collect(
        &mut self,
        partition: Partition,
        needs: &Needs<'_>,
        pins: &[&Pin],
        may_try: bool,
    ) -> Option<Reason> {
        if !needs.has_much_garbage() {
            return None;
        }
        self.is_short |= needs.is_urgent();
        if needs.room_for_all() > needs.room.to_free_bytes || !may_try {
            let missing_bytes = needs.room_for_all().saturating_sub(needs.room.free_bytes);
            self.missing_room_bytes = self.missing_room_bytes.max(missing_bytes + needs.room.margin_bytes);
            if let Some(at) = needs.mostly_hidden_tier().filter(|_| may_try) {
                self.mostly_hidden = Some((partition, at));
            }
            return None;
        }
        match (needs.is_urgent(), needs.frozen_tiers()) {
            (false, 0) => Some(Reason::Garbage),
            (false, _) => None,
            (true, frozen) => {
                pins.iter().filter(|_| frozen > 0).for_each(|pin| pin.revoke());
                Some(Reason::UrgentGarbage)
            }
        }
    }
}

impl Estimate {
    fn is_outdated(&self, list: &[Arc<Tier>], pause: Duration) -> bool {
        let Some((at, newest, bytes)) = self.made else { return true };
        let has_changed = self.has_cut || list.last().map_or(0, |tier| tier.id) != newest;
        has_changed && (file_bytes(list) > bytes + bytes / ESTIMATE_GROWTH_PARTS || at.elapsed() >= pause)
    }

    /// A small partition counts as one without garbage. Its merges by size and the purges are enough.
    fn renew(&mut self, list: &[Arc<Tier>], work: &Work) -> Result<(), Error> {
        let bytes = file_bytes(list);
        let is_small = bytes <= work.store.piece_bytes_min();
        let garbage = if is_small { Garbage::default() } else { Garbage::estimate(list, &work.store.0.gaps)? };
        let made = Some((Instant::now(), list.last().map_or(0, |tier| tier.id), bytes));
        *self = Self { garbage, made, ..Self::default() };
        Ok(())
    }
}

impl Purge {
    fn end(&mut self, partition: Partition, is_complete: bool) {
        self.left.remove(&partition);
        if !is_complete {
            self.outcome = Err(no_room(&format!("a copy of the state of group {}", u16::from_be_bytes(partition))));
        }
    }
}

/// Ends the purge of a partition that needs no merge, or has no room for it.
fn reason_to_purge(purge: Option<&mut Purge>, partition: Partition, needs: &Needs<'_>) -> Option<Reason> {
    let purge = purge.filter(|purge| purge.left.contains(&partition))?;
    let mut pieces = needs.tiers.iter().flat_map(|tier| &tier.pieces);
    let is_clean = needs.tiers.len() <= 1 && pieces.all(|piece| piece.extent.is_clean);
    if is_clean || !needs.has_room_for_purge() {
        purge.end(partition, is_clean);
        return None;
    }
    Some(Reason::Purge)
}

fn file_bytes(list: &[Arc<Tier>]) -> u64 {
    list.iter().map(|tier| tier.file_bytes).sum()
}

fn run_ids(lists: impl IntoIterator<Item = List>) -> HashSet<u64> {
    let mut ids = HashSet::new();
    for list in lists {
        ids.extend(list.iter().flat_map(|tier| tier.runs()).map(|run| run.entry.id));
    }
    ids
}
