//! Takes the compactor's steps one by one, with tiny pieces, on a disk of a chosen size.

use super::*;
use crate::purge::RewriteRequest;
use crossbeam_channel::Sender;
use std::sync::mpsc;

const PIECE_BYTES: u64 = 8 << 10;
const VALUE_BYTES: usize = 1000;
/// The room that every change of a list asks for.
const LIST_BYTES: u64 = 1 << 20;

/// A store with the map that it must equal.
struct Lab {
    scheduler: Scheduler,
    store: StateStore,
    requests: Sender<RewriteRequest>,
    faults: Faults,
    model: BTreeMap<Vec<u8>, Bytes>,
    random: StdRng,
    /// The space for the sorted files.
    disk_bytes: u64,
    peak_bytes: u64,
    dir: tempfile::TempDir,
}

fn key(number: usize) -> Vec<u8> {
    format!("k0{number:06}").into_bytes()
}

impl Lab {
    fn new() -> Self {
        Self::open(tempfile::tempdir().unwrap(), BTreeMap::new())
    }

    fn open(dir: tempfile::TempDir, model: BTreeMap<Vec<u8>, Bytes>) -> Self {
        let store = try_open_with(dir.path(), PIECE_BYTES).unwrap();
        store.delete_unnamed().unwrap();
        let faults = Faults::armed();
        let space =
            DiskSpace::in_memory(&Options { reserve_bytes: ByteSize::kib(16), ..Options::default() }, faults.clone());
        let (requests, rewrites) = crossbeam_channel::unbounded();
        let scheduler = Scheduler::new(Work { space, rewrites, ..work(&store) });
        let random = StdRng::seed_from_u64(store.epoch());
        Self { scheduler, store, requests, faults, model, random, disk_bytes: 1 << 40, peak_bytes: 0, dir }
    }

    fn reopen(self) -> Self {
        let Self { scheduler, store, dir, model, .. } = self;
        store.db().sync().unwrap();
        drop((scheduler, store));
        Self::open(dir, model)
    }

    /// Stores the list as format 5 did, without the extents of its sorted files, and opens the store again. No sorted
    /// file may be cut.
    fn reopen_as_format_5(self) -> Self {
        let mut list = [[0; 4].as_slice(), &[0xff; 8]].concat();
        for run in self.list().iter().flat_map(|tier| tier.runs()) {
            list.extend(run.entry.id.to_le_bytes());
            list.extend(run.entry.root.encode());
            list.extend(run.entry.plain_bytes.to_le_bytes());
        }
        let list = manifest::seal(list);
        let mut root = *self.store.0.root.lock();
        let old = self.store.tree().insert(list_key(*b"k0"), list.as_slice()).unwrap();
        root.replace(*b"k0", old.as_deref(), Some(&list));
        self.store.tree().insert(manifest::ROOT, root.encode()).unwrap();
        self.reopen()
    }

    fn apply(&mut self, changes: Vec<StateChange>) {
        self.store.apply(borrowed(&changes).collect()).unwrap();
        for (key, value) in changes {
            match value {
                Some(value) => self.model.insert(key, value),
                None => self.model.remove(&key),
            };
        }
    }

    /// Writes values that do not compress.
    fn put(&mut self, numbers: impl IntoIterator<Item = usize>) {
        let mut value = || {
            let mut value = vec![0; VALUE_BYTES];
            blake3::Hasher::new().update(&self.random.random::<[u8; 8]>()).finalize_xof().fill(&mut value);
            Some(Bytes::from(value))
        };
        let changes = numbers.into_iter().map(|number| (key(number), value())).collect();
        self.apply(changes);
    }

    fn delete(&mut self, numbers: impl IntoIterator<Item = usize>) {
        self.apply(numbers.into_iter().map(|number| (key(number), None)).collect());
    }

    /// Writes the keys below `count` in several tiers that overlap, and merges them into one.
    fn fill(&mut self, count: usize) {
        (0..4).for_each(|first| self.put((first..count).step_by(4)));
        self.request(None).unwrap();
        self.peak_bytes = 0;
    }

    fn used_bytes(&self) -> u64 {
        fs::read_dir(self.dir.path().join("runs")).unwrap().map(|file| file.unwrap().metadata().unwrap().len()).sum()
    }

    fn step(&mut self) -> bool {
        self.peak_bytes = self.peak_bytes.max(self.used_bytes());
        self.faults.limit_free_space(Some(self.disk_bytes.saturating_sub(self.used_bytes())));
        self.scheduler.step().unwrap() != Did::Nothing
    }

    fn settle(&mut self) {
        assert!((0..10_000).any(|_| !self.step()), "the steps never end");
    }

    fn begin(&self, deleted: Option<Range<Vec<u8>>>) -> mpsc::Receiver<Result<(), Error>> {
        let (tx, rx) = mpsc::channel();
        let done = Box::new(move |outcome| drop(tx.send(outcome)));
        assert!(self.requests.send(RewriteRequest { deleted, done }).is_ok());
        rx
    }

    fn request(&mut self, deleted: Option<Range<Vec<u8>>>) -> Result<(), Error> {
        let outcome = self.begin(deleted);
        self.settle();
        outcome.try_recv().unwrap()
    }

    fn list(&self) -> List {
        self.store.list(*b"k0")
    }

    #[track_caller]
    fn check(&self) {
        let pairs = self.store.scan(b"k0"..b"k1", usize::MAX).unwrap();
        assert!(pairs.iter().map(|(key, value)| (key, value)).eq(&self.model), "the store differs from the map");
        for number in (0..1000).step_by(7) {
            assert_eq!(self.store.get(&key(number)).unwrap().as_ref(), self.model.get(&key(number)), "key {number}");
        }
        assert_eq!(stored(self.dir.path()), named(&self.store));
    }
}

#[test]
fn overwritten_data_takes_at_most_half_as_much_again() {
    let mut lab = Lab::new();
    lab.fill(1000);
    let live_bytes = lab.used_bytes();
    for _ in 0..40 {
        let numbers: Vec<usize> = (0..40).map(|_| lab.random.random_range(0..1000)).collect();
        lab.put(numbers);
        lab.settle();
    }
    lab.check();
    assert!(lab.peak_bytes <= live_bytes * 3 / 2, "{} bytes for {live_bytes}", lab.peak_bytes);
}

#[test]
fn store_reopens_after_each_step_of_a_merge_and_no_deleted_pair_returns() {
    let mut lab = Lab::new();
    lab.fill(200);
    lab.delete((0..200).filter(|number| number % 3 > 0));
    lab.put((0..200).step_by(5));
    let mut steps = 0;
    // A purge after a restart keeps the pieces that are merged already.
    while lab.list().len() > 1 {
        drop(lab.begin(None));
        assert!(lab.step() && lab.step());
        lab = lab.reopen();
        lab.check();
        steps += 1;
    }
    assert!((5..40).contains(&steps), "{steps} steps");
}

#[test]
fn disk_that_fills_at_any_step_of_a_merge_loses_nothing_and_the_merge_ends_later() {
    for steps in 1..6 {
        let mut lab = Lab::new();
        lab.fill(200);
        lab.delete((0..200).step_by(3));
        let purged = lab.begin(None);
        (0..steps).for_each(|_| assert!(lab.step()));
        lab.disk_bytes = 0;
        lab.settle();
        assert!(matches!(purged.try_recv().unwrap(), Err(Error::Refused { .. })));
        lab.check();
        lab.disk_bytes = 1 << 40;
        lab.request(None).unwrap();
        lab.check();
        assert_eq!((lab.list().len(), deletions_passed(&lab.store, b"k0")), (1, 0));
    }
}

#[test]
fn purge_needs_room_for_a_few_pieces_and_keeps_the_files_without_changes() {
    let mut lab = Lab::new();
    lab.fill(2000);
    let (before, live_bytes) = (named(&lab.store), lab.used_bytes());
    lab.disk_bytes = live_bytes + LIST_BYTES + live_bytes / 8;
    lab.delete([3, 1500]);
    lab.request(None).unwrap();
    lab.check();
    let replaced = before.difference(&named(&lab.store)).count();
    assert!(before.len() > 30 && (2..=3).contains(&replaced), "{replaced} of {} files", before.len());
    assert!(lab.peak_bytes < live_bytes + live_bytes / 16);
}

#[test]
fn deletions_alone_start_a_merge() {
    let mut lab = Lab::new();
    lab.fill(1000);
    let full_bytes = lab.used_bytes();
    lab.delete((0..1000).filter(|number| number % 10 > 0));
    lab = lab.reopen();
    lab.settle();
    lab.check();
    assert!(lab.used_bytes() < full_bytes / 8, "{} of {full_bytes} bytes are left", lab.used_bytes());
}

#[test]
fn gap_that_a_scan_has_passed_is_cut_out_without_a_merge() {
    let mut lab = Lab::new();
    lab.fill(3000);
    lab.delete(100..400);
    lab.put([350]);
    assert_eq!(lab.store.scan(&key(99)..&key(999), 2).unwrap()[1].0, key(350));
    let before = named(&lab.store);
    assert!(lab.step());
    assert_eq!(deletions_passed(&lab.store, b"k0"), 49);
    assert!(named(&lab.store).is_subset(&before) && named(&lab.store).len() < before.len() - 2);
    lab.put([200]);
    lab.reopen().check();
}

#[test]
fn gap_of_small_rows_is_cut_out_before_any_scan() {
    const ROWS: usize = 6000;
    let row = |number: usize| format!("k0-{number:06}").into_bytes();
    let mut lab = Lab::new();
    lab.apply((0..ROWS).map(|number| (row(number), Some(Bytes::new()))).collect());
    // Beside these values, the estimates of garbage hardly ever meet a row.
    lab.fill(20_000);
    for first in (0..ROWS).step_by(100) {
        lab.apply((first..first + 100).map(|number| (row(number), None)).collect());
        lab.settle();
        let passed = deletions_passed(&lab.store, b"k0-");
        assert!(passed < 2500, "a scan would pass {passed} deletions");
    }
    lab.reopen().check();
}

#[test]
fn small_tiers_are_merged_during_a_large_merge() {
    let mut lab = Lab::new();
    lab.fill(1000);
    lab.put((0..1000).step_by(9));
    let purged = lab.begin(None);
    let mut writes = 0;
    while purged.try_recv().is_err() {
        assert!(lab.step());
        lab.put([writes]);
        writes += 1;
        assert!(lab.list().len() < 16);
    }
    assert!(writes > 50);
    lab.check();
}

#[test]
fn only_writes_that_outrun_the_merges_of_garbage_are_told_to_wait() {
    for (values_per_step, expects_wait) in [(1, false), (40, true)] {
        let mut lab = Lab::new();
        lab.fill(1000);
        let live_bytes = lab.used_bytes();
        let mut has_waited = false;
        let mut written = 0;
        while written < 600 * (1 + usize::from(expects_wait)) {
            if lab.scheduler.work.space.is_outgrowing_merges() {
                has_waited = true;
            } else {
                let numbers: Vec<usize> = (0..values_per_step).map(|_| lab.random.random_range(0..1000)).collect();
                lab.put(numbers);
                written += values_per_step;
            }
            lab.step();
            lab.step();
        }
        lab.settle();
        lab.check();
        assert_eq!(has_waited, expects_wait);
        assert!(!lab.scheduler.work.space.is_outgrowing_merges());
        // In so small a store, the growth that is always allowed is an eighth of the data.
        assert!(lab.peak_bytes < live_bytes * 15 / 8, "{} bytes for {live_bytes}", lab.peak_bytes);
    }
}

#[test]
fn writes_wait_while_very_many_tiers_are_due() {
    let mut lab = Lab::new();
    (0..policy::BEHIND_TIERS).for_each(|number| lab.put([number]));
    assert!(lab.step() && lab.scheduler.is_behind);
    lab.settle();
    assert!(!lab.scheduler.is_behind);
}

#[test]
fn large_writes_in_key_order_are_not_written_again_and_the_old_range_goes_on_a_full_disk() {
    let mut lab = Lab::new();
    lab.fill(100);
    let mut written = BTreeSet::new();
    for first in (100..900).step_by(20) {
        lab.put(first..first + 20);
        written.insert(named(&lab.store).pop_last().unwrap());
        lab.settle();
    }
    assert!(lab.list().len() < 10 && written.is_subset(&named(&lab.store)));
    lab.disk_bytes = 0;
    lab.request(Some(key(0)..key(100))).unwrap();
    assert_eq!(named(&lab.store), written);
    lab.request(Some(key(410)..key(555))).unwrap();
    lab.model.retain(|kept, _| *kept >= key(100) && !(key(410)..key(555)).contains(kept));
    lab.reopen().check();
}

#[test]
fn pin_holds_back_large_merges_and_gives_way_when_the_disk_gets_short() {
    let mut lab = Lab::new();
    lab.fill(1000);
    let live_bytes = lab.used_bytes();
    let pin = lab.store.pin(K0);
    lab.put((0..1000).step_by(3));
    lab.settle();
    assert!(ids(&pin.list().unwrap()).is_subset(&named(&lab.store)));

    lab.disk_bytes = lab.used_bytes() + LIST_BYTES + live_bytes;
    assert!(matches!(lab.request(None), Err(Error::Refused { .. })), "a purge waits for the pin");
    assert!(pin.get(&key(1)).unwrap().is_some());

    lab.disk_bytes = lab.used_bytes() + LIST_BYTES + live_bytes / 2;
    lab.settle();
    assert!(matches!(pin.get(&key(1)), Err(Error::Refused { .. })));
    assert!(lab.used_bytes() < live_bytes + live_bytes / 16);
    lab.check();
}

#[test]
fn merge_in_progress_waits_for_a_new_pin() {
    let mut lab = Lab::new();
    lab.fill(500);
    let live_bytes = lab.used_bytes();
    lab.put((0..500).step_by(2));
    assert!(lab.step() && lab.step());
    let pin = lab.store.pin(K0);
    let pinned_bytes = lab.used_bytes();
    lab.settle();
    assert_eq!(lab.used_bytes(), pinned_bytes);
    lab.put(0..500);
    lab.settle();
    let space = lab.scheduler.work.space.clone();
    assert!(space.has_pinned_garbage() && !space.is_outgrowing_merges());
    drop(pin);
    lab.settle();
    assert!(!space.has_pinned_garbage());
    assert!(lab.used_bytes() < live_bytes + live_bytes / 16);
    lab.check();
}

#[test]
fn full_disk_of_format_5_recovers_if_its_oldest_file_is_overwritten() {
    let mut lab = Lab::new();
    lab.put(0..1000);
    let live_bytes = lab.used_bytes();
    lab.put(5..1000);
    lab = lab.reopen_as_format_5();
    lab.disk_bytes = lab.used_bytes() + (64 << 10);
    lab.settle();
    assert!(lab.used_bytes() < live_bytes + live_bytes / 16);
    assert_eq!(lab.scheduler.work.space.missing_room_bytes(), 0);
    lab.reopen().check();
}

#[test]
fn full_disk_of_format_5_names_the_room_that_it_needs_once() {
    let mut lab = Lab::new();
    lab.put(0..1000);
    let live_bytes = lab.used_bytes();
    lab.put((0..1000).step_by(2));
    lab = lab.reopen_as_format_5();
    lab.disk_bytes = lab.used_bytes();
    lab.settle();
    let missing_bytes = lab.scheduler.work.space.missing_room_bytes();
    assert!((live_bytes..LIST_BYTES + 2 * live_bytes).contains(&missing_bytes), "{missing_bytes}");
    lab.disk_bytes += missing_bytes;
    lab.settle();
    assert!(lab.used_bytes() < live_bytes + live_bytes / 16);
    assert_eq!(lab.scheduler.work.space.missing_room_bytes(), 0);
    lab.check();
}

#[test]
fn random_writes_cuts_and_purges_read_back_between_any_two_steps() {
    for seed in 0..3 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut lab = Lab::new();
        (0..3).for_each(|first| lab.put((first..600).step_by(5)));
        lab = lab.reopen_as_format_5();
        for _ in 0..80 {
            let start = random.random_range(0..600);
            let range = start..start + random.random_range(1..300);
            match random.random_range(0..12) {
                0 => lab = lab.reopen(),
                1 => drop(lab.begin(None)),
                2 => {
                    let deleted = lab.begin(Some(key(range.start)..key(range.end)));
                    while deleted.try_recv().map(Result::unwrap).is_err() {
                        lab.step();
                    }
                    range.for_each(|number| drop(lab.model.remove(&key(number))));
                }
                3..6 => lab.delete(range.step_by(random.random_range(1..3))),
                _ => lab.put(range.step_by(random.random_range(1..6))),
            }
            for _ in 0..random.random_range(0..6) {
                lab.step();
            }
            lab.check();
        }
    }
}

#[test]
fn scrub_continues_at_the_place_that_the_clock_gives() {
    let mut lab = Lab::new();
    (0..3).for_each(|number| lab.put([number]));
    let damaged = lab.dir.path().join("runs/3.run");
    fs::write(&damaged, vec![0; fs::read(&damaged).unwrap().len()]).unwrap();
    let finds = |steps| scrub::Scrub::after(steps, &lab.store).step(&lab.store).is_err();
    assert_eq!([0, 1, 2, 3, 5].map(finds), [false, false, true, false, true]);
}

#[test]
fn cut_at_a_purged_key_does_not_bring_that_key_back_into_the_list() {
    let mut lab = Lab::new();
    lab.fill(400);
    lab.delete([2]);
    lab.request(None).unwrap();
    lab.delete(3..400);
    // A scan has noted this key before the purge.
    assert!(lab.scheduler.work.cut_gap(*b"k0", &key(2)).unwrap());
    assert!(!encode(&lab.list()).windows(key(2).len()).any(|bytes| bytes == key(2)));
    lab.reopen().check();
}

#[test]
fn lists_stay_usable_if_their_copy_is_refused() {
    let mut lab = Lab::new();
    lab.fill(20);
    let huge = ByteSize::pib(1);
    let options = Options { reserve_bytes: huge, segment_bytes: huge, ..Options::default() };
    let full = DiskSpace::open(lab.dir.path(), &options, Faults::none()).unwrap();
    assert!(lab.store.db().rewrite(&full).unwrap_err().to_string().contains("no room"));

    let obstacle = lab.dir.path().join("sled.new");
    fs::write(&obstacle, "").unwrap();
    assert!(matches!(lab.request(None), Err(Error::Refused { .. })));
    lab.put(20..30);
    fs::remove_file(obstacle).unwrap();
    lab.request(None).unwrap();
    lab.reopen().check();
}
