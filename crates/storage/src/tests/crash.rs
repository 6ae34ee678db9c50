//! SIGKILL and power cuts at any moment: every acknowledged write survives.
//!
//! The test binary starts itself as a child that runs [`the_child_writes_until_it_is_killed`] with
//! a directory in its environment. The child writes and prints what was acknowledged; the parent
//! kills it (or cuts its power: power_cut.c), opens the store and compares.

mod churn;

use super::*;
use std::{
    collections::BTreeMap,
    env,
    io::{BufRead, BufReader, Write as _},
    path::PathBuf,
    process::{Command, Stdio},
    sync::mpsc,
    time::Duration,
};

const DIR: &str = "QUORATE_TEST_STORAGE_DIR";
/// Set if the child creates its store with the engine `sled`.
const ON_SLED: &str = "QUORATE_TEST_STORAGE_ON_SLED";
/// Set if the child writes to one group only, and purges all the time.
const PURGES: &str = "QUORATE_TEST_STORAGE_PURGES";
const GROUPS: u16 = 4;
const KEEP: u64 = 40;
const KILLS: u32 = 20;
const CUTS: u32 = 10;
/// Sizes of the further values of every state write. They make sled fill and reuse its segments.
const VALUE_BYTES: [usize; 3] = [100, 3000, 40_000];

/// Per group, one past the last index that was acknowledged.
type Acked = BTreeMap<u16, u64>;

/// Does nothing unless this process is the child.
#[test]
fn the_child_writes_until_it_is_killed() {
    let Some(dir) = env::var_os(DIR) else { return };
    let state_engine = if env::var_os(ON_SLED).is_some() { StateEngine::Sled } else { StateEngine::Runs };
    // Segments of a few records, so that the child often ends between two of them.
    let options = Options { state_engine, segment_bytes: bytesize::ByteSize::kib(32), ..Options::default() };
    let store = Arc::new(DiskStorage::open(Path::new(&dir), &options).unwrap());
    let (tx, rx) = mpsc::channel();
    let is_purging = env::var_os(PURGES).is_some();
    let groups = if is_purging { 1 } else { GROUPS };
    let mut threads: Vec<_> = (0..groups)
        .map(|group| {
            let (store, tx) = (store.clone(), tx.clone());
            std::thread::spawn(move || write_forever(store.as_ref(), GroupId(group), &tx))
        })
        .collect();
    if is_purging {
        threads.push(std::thread::spawn(move || purge_forever(store.as_ref())));
    } else if state_engine == StateEngine::Runs {
        threads.push(std::thread::spawn(move || churn::write_forever(store.as_ref(), &tx)));
    }
    let mut out = std::io::stderr();
    rx.iter().for_each(|line: String| out.write_all(line.as_bytes()).unwrap());
    threads.into_iter().for_each(|thread| thread.join().unwrap());
}

fn write_forever(store: &dyn Storage, group: GroupId, acked: &mpsc::Sender<String>) {
    let mut next = store.group(group).entries.end.max(1);
    loop {
        let count = 1 + next % 5;
        let range = next..next + count;
        next += count;
        let vote = Bytes::from(next.to_string());
        let answers = [
            submit(store, append(group, range, 1)),
            submit(store, Write::Vote { group, vote }),
            submit(store, Write::State(state_at(group, next).map(|(key, value)| (key, Some(value))).collect())),
        ];
        answers.into_iter().for_each(|answer| answer.recv().unwrap().unwrap());
        acked.send(format!("acked {} {}\n", group.0, next)).unwrap();
        if next.is_multiple_of(7) && next > KEEP {
            write(store, Write::Purge { group, upto: next - KEEP, mark: Bytes::from_static(b"mark") }).unwrap();
        }
    }
}

/// Each purge ends with a rewrite of the lists, so the child often ends during one.
fn purge_forever(store: &dyn Storage) {
    loop {
        let (tx, rx) = mpsc::channel();
        store.purge(PurgeStep::RewriteState, Box::new(move |end| drop(tx.send(end))));
        rx.recv().unwrap().unwrap();
    }
}

/// The pairs of one state write. The first value is `next`.
fn state_at(group: GroupId, next: u64) -> impl Iterator<Item = (Vec<u8>, Bytes)> {
    let first = group.0 as u8;
    let further = move |(n, bytes): (u8, usize)| (vec![first, 0, n], Bytes::from(next.to_le_bytes().repeat(bytes / 8)));
    [(vec![first], Bytes::from(next.to_string()))].into_iter().chain((0..).zip(VALUE_BYTES).map(further))
}

#[test]
fn acknowledged_writes_survive_sigkill() {
    survive_sigkill(StateEngine::Runs);
}

#[test]
fn acknowledged_writes_survive_sigkill_on_sled() {
    survive_sigkill(StateEngine::Sled);
}

#[test]
fn acknowledged_writes_survive_a_power_cut() {
    survive_a_power_cut(StateEngine::Runs);
}

#[test]
fn acknowledged_writes_survive_a_power_cut_on_sled() {
    survive_a_power_cut(StateEngine::Sled);
}

#[test]
fn acknowledged_writes_survive_sigkill_and_power_cuts_during_rewrites_of_the_lists() {
    let dir = tempfile::tempdir().unwrap();
    let cut = PowerCut::build(dir.path());
    let store = dir.path().join("store");
    let power_cut = |percent| End::PowerCut { cut: &cut, percent, lying_disk: false };
    let ends = [End::Kill, power_cut(50), power_cut(100)];
    for (round, end) in (0..3 * CUTS).zip(ends.iter().cycle()) {
        let mut command = child(&store, StateEngine::Runs);
        command.env(PURGES, "1");
        // A write is often acknowledged just after a rewrite. The delay spreads the ends over the next one.
        let acked = end_child(command, &store, 5, Duration::from_millis((7 * round % 60).into()), end);
        assert_eq!(losses(&store, StateEngine::Runs, &acked), [""; 0], "round {round}");
    }
}

fn survive_sigkill(engine: StateEngine) {
    let dir = tempfile::tempdir().unwrap();
    let mut acked = Acked::new();
    for round in 0..KILLS {
        acked.extend(run_child(dir.path(), engine, 20 + 37 * round % 90, &End::Kill));
        let lost = losses(dir.path(), engine, &acked);
        assert_eq!(lost, [""; 0], "round {round}");
    }
}

fn survive_a_power_cut(engine: StateEngine) {
    let dir = tempfile::tempdir().unwrap();
    let cut = PowerCut::build(dir.path());
    for percent in [50, 100] {
        let store = dir.path().join(format!("store {percent}"));
        let mut acked = Acked::new();
        for round in 0..CUTS {
            acked.extend(run_child(
                &store,
                engine,
                5 + 37 * round % 60,
                &End::PowerCut { cut: &cut, percent, lying_disk: false },
            ));
            let lost = losses(&store, engine, &acked);
            assert_eq!(lost, [""; 0], "round {round}, {percent} % of the unsynced writes undone");
        }
    }
}

/// Shows that the test above can fail: on a disk that ignores syncs, everything is lost.
#[test]
fn a_power_cut_on_a_disk_that_lies_is_noticed_by_this_test() {
    let dir = tempfile::tempdir().unwrap();
    let cut = PowerCut::build(dir.path());
    for engine in ENGINES {
        let store = dir.path().join(engine.to_string());
        drop(open_with(&store, engine).unwrap());
        let acked = run_child(&store, engine, 30, &End::PowerCut { cut: &cut, percent: 100, lying_disk: true });
        assert_ne!(losses(&store, engine, &acked), [""; 0], "{engine}");
    }
}

/// The acknowledged writes that are missing, or the reason why the store does not open.
fn losses(dir: &Path, engine: StateEngine, acked: &Acked) -> Vec<String> {
    match open(dir) {
        Ok(store) if store.state_engine() != engine => vec![format!("the engine is not {engine}")],
        Ok(store) => acked.iter().filter_map(|(group, next)| check(&store, GroupId(*group), *next).err()).collect(),
        Err(error) => vec![error.to_string()],
    }
}

fn check(store: &DiskStorage, group: GroupId, acked: u64) -> Result<(), String> {
    if group == churn::GROUP {
        return churn::check(store, acked);
    }
    let state = store.group(group);
    let number = |bytes: Option<Bytes>| String::from_utf8_lossy(&bytes.unwrap_or_default()).parse::<u64>().unwrap_or(0);
    let value = number(store.get(&[group.0 as u8]).map_err(|error| error.to_string())?);
    let vote = number(state.vote);
    if state.entries.end < acked || vote < acked || value < acked {
        return Err(format!(
            "group {}: {acked} was acknowledged; entries {:?}, vote {vote}, value {value}",
            group.0, state.entries
        ));
    }
    for (key, expected) in state_at(group, value) {
        if store.get(&key).map_err(|error| error.to_string())? != Some(expected) {
            return Err(format!("key {key:?} is not from the write of {value}"));
        }
    }
    let expected: Vec<_> = state.entries.clone().map(|index| entry(index, 1)).collect();
    assert_eq!(store.entries(group, 0..u64::MAX).map_err(|error| error.to_string())?, expected);
    Ok(())
}

/// The way a child ends.
enum End<'a> {
    Kill,
    PowerCut { cut: &'a PowerCut, percent: u32, lying_disk: bool },
}

/// The preloaded library that undoes writes that were not synced.
struct PowerCut {
    library: PathBuf,
    flag: PathBuf,
}

impl PowerCut {
    /// Compiles the library with the compiler driver that Rust links with.
    fn build(dir: &Path) -> Self {
        let (source, library) = (dir.join("power_cut.c"), dir.join("power_cut.so"));
        std::fs::write(&source, include_str!("power_cut.c")).unwrap();
        let output = Command::new("cc")
            .args(["-shared", "-fPIC", "-O1", "-o"])
            .arg(&library)
            .arg(&source)
            .args(["-ldl", "-lpthread"])
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Self { library, flag: dir.join("CUT") }
    }
}

/// Ends the child after `acks` acknowledgements. Returns the last one of every group.
fn run_child(dir: &Path, engine: StateEngine, acks: u32, end: &End<'_>) -> Acked {
    end_child(child(dir, engine), dir, acks, Duration::ZERO, end)
}

fn child(dir: &Path, engine: StateEngine) -> Command {
    let name = format!("{}::the_child_writes_until_it_is_killed", module_path!().split_once("::").unwrap().1);
    let mut command = Command::new(env::current_exe().unwrap());
    command.args([name.as_str(), "--exact", "--nocapture"]).env(DIR, dir).stdout(Stdio::null()).stderr(Stdio::piped());
    if engine == StateEngine::Sled {
        command.env(ON_SLED, "1");
    }
    command
}

/// Like [`run_child`], with a delay between the last acknowledgement and the end.
fn end_child(mut command: Command, dir: &Path, acks: u32, delay: Duration, end: &End<'_>) -> Acked {
    if let End::PowerCut { cut, percent, lying_disk } = end {
        drop(std::fs::remove_file(&cut.flag));
        command
            .env("LD_PRELOAD", &cut.library)
            .env("CUT_DIR", dir)
            .env("CUT_FLAG", &cut.flag)
            .env("CUT_PERCENT", percent.to_string());
        if *lying_disk {
            command.env("CUT_LYING_DISK", "1");
        }
    }
    let mut child = command.spawn().unwrap();
    let lines = BufReader::new(child.stderr.take().unwrap()).lines();
    let (tx, rx) = mpsc::channel();
    let reader = std::thread::spawn(move || lines.map_while(Result::ok).for_each(|line| drop(tx.send(line))));
    let mut found = Acked::new();
    let mut log = Vec::new();
    let mut take = |line: String| match line.strip_prefix("acked ").and_then(|rest| rest.split_once(' ')) {
        Some((group, next)) => drop(found.insert(group.parse().unwrap(), next.parse().unwrap())),
        None => log.push(line),
    };
    for _ in 0..acks {
        match rx.recv_timeout(Duration::from_secs(60)) {
            Ok(line) => take(line),
            Err(_) => break,
        }
    }
    std::thread::sleep(delay);
    match end {
        End::Kill => child.kill().unwrap(),
        End::PowerCut { cut, .. } => std::fs::write(&cut.flag, "").unwrap(),
    }
    let status = child.wait().unwrap();
    reader.join().unwrap();
    rx.try_iter().for_each(&mut take);
    assert!(!found.is_empty(), "the child ({status}) acknowledged nothing and said: {log:?}");
    found
}
