//! The storage of one node, without replication: the bytes and the CPU time that it takes to write a growing state, and
//! the time to open state and journal again.
//!
//! `cargo bench -p quorate-storage [-- MiB]` (default: 256 MiB of state, and half as much journal). Reads `/proc`, so it
//! needs Linux.

use bytes::Bytes;
use quorate_entity::GroupId;
use quorate_storage::{DiskStorage, EntryRecord, Options, StateRead, Storage, Write};
use std::{
    collections::BTreeMap,
    fs,
    io::{self, Write as _},
    path::Path,
    sync::mpsc,
    time::{Duration, Instant},
};

const SHARDS: u16 = 16;
const CHECKPOINT_BYTES: usize = 512 << 10;
const READS: u64 = 5000;
/// Payload of a log entry: an order with one SKU leaves 12.7 entries and 2.8 kB of journal.
const ENTRY_BYTES: usize = 170;

fn main() -> io::Result<()> {
    let size = std::env::args().skip(1).find_map(|arg| arg.parse().ok()).unwrap_or(256_u64);
    // First, because it reports the peak of the process's memory.
    measure_state(size)?;
    measure_journal(size / 2)
}

/// Fills a journal in which every commit has one entry of each shard, and opens it.
fn measure_journal(size: u64) -> io::Result<()> {
    // In memory, because only the time to open it counts.
    let dir = tempfile::tempdir_in("/dev/shm")?;
    let before = proc_value("/proc/self/status", "VmRSS")?;
    let store = open(dir.path());
    let mut entries = 0;
    while disk_usage(&dir.path().join("journal"))? < size << 20 {
        for index in entries..entries + 1000 {
            for group in (0..SHARDS).map(GroupId) {
                let entry = EntryRecord { index, term: 1, payload: vec![7; ENTRY_BYTES].into() };
                store
                    .submit(Write::Append { group, entries: vec![entry] }, Box::new(|result| result.expect("written")));
            }
            write(&store, Write::Append { group: GroupId(0), entries: Vec::new() });
        }
        entries += 1000;
    }
    drop(store);
    let opening = Instant::now();
    let _store = open(dir.path());
    let opened = opening.elapsed().as_millis();
    let memory = proc_value("/proc/self/status", "VmRSS")?.saturating_sub(before) >> 10;
    let mut out = io::stdout();
    writeln!(out, "\njournal MiB | entries | open ms | memory MiB")?;
    writeln!(out, "{size} | {} | {opened} | {memory}", entries * u64::from(SHARDS))
}

fn measure_state(size: u64) -> io::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut load = Load { random: 42, orders: [0; SHARDS as usize], bytes: 0 };
    let mut out = io::stdout();
    writeln!(out, "state MiB | written MiB | CPU s | on disk MiB | open ms | random read µs | peak memory MiB")?;
    for target in [size / 16, size / 4, size] {
        let store = open(dir.path());
        while load.bytes < target << 20 {
            load.write_checkpoints(&store);
        }
        wait_until_idle()?;
        let (written, cpu) = (process_io("write_bytes")? >> 20, cpu()?);
        drop(store);
        let on_disk = disk_usage(&dir.path().join("runs"))? + disk_usage(&dir.path().join("sled"))?;
        let opening = Instant::now();
        let store = open(dir.path());
        let (opened, reading) = (opening.elapsed().as_millis(), Instant::now());
        (0..READS).for_each(|_| load.read(&store));
        let read = reading.elapsed().as_micros() as f64 / READS as f64;
        let memory = proc_value("/proc/self/status", "VmHWM")? >> 10;
        writeln!(out, "{target} | {written} | {cpu:.1} | {} | {opened} | {read:.1} | {memory}", on_disk >> 20)?;
    }
    Ok(())
}

fn open(dir: &Path) -> DiskStorage {
    DiskStorage::open(dir, &Options::default()).expect("it was closed in order")
}

fn write(store: &DiskStorage, write: Write) {
    let (done, written) = mpsc::channel();
    store.submit(write, Box::new(move |result| drop(done.send(result))));
    written.recv().expect("an answer").expect("written");
}

/// Writes what a shop's shards write: new orders with their history, and older orders again.
struct Load {
    random: u64,
    /// Orders per shard.
    orders: [u64; SHARDS as usize],
    bytes: u64,
}

impl Load {
    /// Writes one checkpoint of every shard.
    fn write_checkpoints(&mut self, store: &DiskStorage) {
        for shard in 0..SHARDS {
            let (mut changes, mut bytes) = (Vec::new(), 0);
            while bytes < CHECKPOINT_BYTES {
                let order = self.orders[usize::from(shard)];
                self.orders[usize::from(shard)] += 1;
                let old = self.random() % (order + 1);
                let history = (1..=6).map(|event| (key(shard, order, event), 80));
                for (key, length) in history.chain([(key(shard, order, 0), 200), (key(shard, old, 0), 200)]) {
                    bytes += key.len() + length;
                    changes.push((key, Some(self.value(length))));
                }
            }
            self.bytes += bytes as u64;
            write(store, Write::State(changes));
        }
    }

    fn read(&mut self, store: &DiskStorage) {
        let shard = (self.random() % u64::from(SHARDS)) as u16;
        let order = self.random() % self.orders[usize::from(shard)];
        assert!(store.get(&key(shard, order, 0)).expect("intact").is_some());
    }

    fn value(&mut self, length: usize) -> Bytes {
        (0..length / 8).flat_map(|_| self.random().to_le_bytes()).collect()
    }

    /// xorshift64 (G. Marsaglia, 2003).
    fn random(&mut self) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random
    }
}

/// A key like those of applied state: a shard, a spread id, and an event of its history (0: the order itself).
fn key(shard: u16, order: u64, event: u64) -> Vec<u8> {
    let id = format!("ord_{:016x}", order.wrapping_mul(0x9E37_79B9_7F4A_7C15));
    [&shard.to_be_bytes(), &b"\0\0\0\x01e\x05order"[..], id.as_bytes(), &event.to_be_bytes()].concat()
}

/// Waits until all merges have ended.
fn wait_until_idle() -> io::Result<()> {
    let (mut last, mut since) = (0, Instant::now());
    while since.elapsed() < Duration::from_secs(2) {
        std::thread::sleep(Duration::from_millis(100));
        let now = process_io("wchar")?;
        if now != last {
            (last, since) = (now, Instant::now());
        }
    }
    Ok(())
}

fn process_io(key: &str) -> io::Result<u64> {
    proc_value("/proc/self/io", key)
}

fn proc_value(file: &str, key: &str) -> io::Result<u64> {
    let text = fs::read_to_string(file)?;
    let values: BTreeMap<&str, &str> = text.lines().filter_map(|line| line.split_once(':')).collect();
    let number = values.get(key).and_then(|value| value.split_whitespace().next()?.parse().ok());
    number.ok_or_else(|| io::Error::other(format!("no {key} in {file}")))
}

/// CPU seconds of this process.
fn cpu() -> io::Result<f64> {
    let stat = fs::read_to_string("/proc/self/stat")?;
    let ticks = stat.rsplit(')').next().into_iter().flat_map(|rest| rest.split_whitespace().skip(11).take(2));
    Ok(ticks.filter_map(|ticks| ticks.parse::<f64>().ok()).sum::<f64>() / 100.0)
}

fn disk_usage(dir: &Path) -> io::Result<u64> {
    use std::os::unix::fs::MetadataExt as _;
    fs::read_dir(dir)?.try_fold(0, |sum, file| Ok(sum + file?.metadata()?.blocks() * 512))
}
