//! Compares the engine `runs` with sled, which shares no code for sorting, deleting and merging with it. Both get the
//! same random writes, and must answer every read alike.

use super::*;
use rand::{RngExt, SeedableRng, rngs::StdRng};

const SEEDS: u64 = 3;
const STEPS: u32 = 100;
const GROUPS: [u16; 4] = [0, 1, 0x01ff, u16::MAX];
const PINS_MAX: usize = 3;
/// After every key.
const END: &[u8] = &[0xff; 16];

/// The engine `runs` first, then sled.
type Both<T> = [T; 2];

#[test]
fn runs_answer_every_read_as_sled_does() {
    (0..SEEDS).for_each(run);
}

fn run(seed: u64) {
    let dir = tempfile::tempdir().unwrap();
    let open = || ENGINES.map(|engine| open_with(&dir.path().join(engine.to_string()), engine).unwrap());
    let mut random = StdRng::seed_from_u64(seed);
    let mut stores = open();
    let mut pins: Vec<Both<Arc<dyn StateRead>>> = Vec::new();
    for step in 0..STEPS {
        let trace = format!("seed {seed}, step {step}");
        match random.random_range(0..100) {
            0..2 => {
                pins.clear();
                drop(stores);
                stores = open();
            }
            2..12 => {
                let group = GroupId(GROUPS[random.random_range(0..GROUPS.len())]);
                pins.insert(0, stores.each_ref().map(|store| store.pin(group)));
                pins.truncate(PINS_MAX);
            }
            12..22 => {
                let doomed = stores[1].scan(&any_key(&mut random), END, 200).unwrap();
                write_both(&stores, doomed.into_iter().map(|(key, _)| (key, None)).collect());
            }
            _ => write_both(&stores, (0..random.random_range(0..80)).map(|_| any_change(&mut random)).collect()),
        }
        compare([&stores[0], &stores[1]], &mut random, &trace);
        pins.iter().for_each(|[runs, sled]| compare([runs.as_ref(), sled.as_ref()], &mut random, &trace));
    }
    let [runs, sled] = stores.each_ref().map(|store| store.scan(b"", END, usize::MAX).unwrap());
    assert!(!sled.is_empty() && runs == sled, "seed {seed}, at the end");
}

fn write_both(stores: &Both<DiskStorage>, changes: Vec<StateChange>) {
    let answers = stores.each_ref().map(|store| submit(store, Write::State(changes.clone())));
    answers.into_iter().for_each(|answer| answer.recv().unwrap().unwrap());
}

fn compare(readers: Both<&dyn StateRead>, random: &mut StdRng, trace: &str) {
    for _ in 0..2 {
        let (start, limit) = (any_key(random), random.random_range(0..60));
        let end = if random.random() { any_key(random) } else { END.to_vec() };
        let [runs, sled] = readers.map(|reader| reader.scan(&start, &end, limit).unwrap());
        assert!(runs == sled, "{trace}: {limit} pairs of {start:02x?}..{end:02x?} differ");
        for key in sled.iter().take(3).map(|(key, _)| key).chain([&start, &end]) {
            let [runs, sled] = readers.map(|reader| reader.get(key).unwrap());
            assert!(runs == sled, "{trace}: key {key:02x?} differs");
        }
    }
}

/// Keys are often prefixes of each other, and sometimes shorter than the number of a group.
fn any_key(random: &mut StdRng) -> Vec<u8> {
    let mut key = GROUPS[random.random_range(0..GROUPS.len())].to_be_bytes().to_vec();
    key.extend((0..4).map(|_| [0, 1, b'k', 0xff][random.random_range(0..4_usize)]));
    if random.random_range(0..4) == 0 {
        key.truncate(random.random_range(0..6));
    }
    key
}

/// Mostly small values, and some that are larger than a block.
fn any_change(random: &mut StdRng) -> StateChange {
    let bytes_max = if random.random_range(0..100) == 0 { 70_000 } else { 500 };
    let value = (random.random_range(0..4) > 0).then(|| {
        let (fill, bytes): (u32, usize) = (random.random(), random.random_range(0..bytes_max));
        Bytes::from(fill.to_le_bytes().repeat(bytes / 4))
    });
    (any_key(random), value)
}
