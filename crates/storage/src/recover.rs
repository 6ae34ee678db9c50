//! Opens a store, and checks everything that it has acknowledged:
//!
//! - Check the format of the directory.
//! - Lock the directory, then sled's.
//! - Sync all files and directories once. Later, only segments and the database file need it.
//! - Read the journal. Every record must be present, intact and chained to the one before. The journal must reach the
//!   note in the head file, and no group may have a gap.
//! - Read the lists of the state store. They must be intact, every sorted file must have its full length, and the
//!   store must have reached the epoch that the journal has noted. Sorted files are checked when they are read. With
//!   the engine `sled`, all pairs are checked instead of the lists.
//!
//! sled can panic on a damaged file. So all of this runs on its own thread, and a panic there is reported as
//! corruption.

use super::{
    Error, Options, access,
    any_state::OpenedState,
    faults::Faults,
    format,
    journal::{
        engine::Engine,
        head_file::{self, Head, HeadFile},
        index::{Index, Place},
        live_entries::LiveEntries,
        reader::RecordTable,
        replay::{Replay, corrupt},
        segment::SegmentDir,
        votes_and_marks::Meta,
        writer::Journal,
    },
    pipeline::{Poison, panic_text},
    space::DiskSpace,
    state_engine,
};
use std::{
    fs::{self, File, TryLockError},
    io::{self, ErrorKind},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// Directory of the journal's segments below the store's.
pub(super) const JOURNAL_DIR: &str = "journal";
/// Directory of the sorted files below the store's.
pub(super) const RUNS_DIR: &str = "runs";
/// sled's directory below the store's.
pub(super) const SLED_DIR: &str = "sled";
/// sled's database file below its directory.
pub(super) const SLED_FILE: &str = "db";
/// The lock file. From format 3 on, a directory with the lock file under the same name.
pub(super) const LOCK_FILE: &str = "lock";
/// Maximum wait until sled releases a database that this process has closed.
const RELEASE_WAIT: Duration = Duration::from_secs(5);

/// A store that has passed all checks.
pub(super) struct Recovered {
    pub journal: Engine,
    pub index: Index,
    pub table: RecordTable,
    pub state: OpenedState,
    pub space: DiskSpace,
    /// Keeps other processes out while it is open.
    pub lock: DirLock,
    pub poison: Poison,
    pub format: u16,
}

/// Opens or creates the store in `dir`.
pub(super) fn open(dir: &Path, options: &Options, faults: Faults) -> Result<Recovered, Error> {
    let (dir, options) = (dir.to_owned(), options.clone());
    let place = dir.display().to_string();
    let opening = std::thread::Builder::new()
        .name("storage-open".into())
        .spawn(move || recover(&dir, &options, faults))
        .map_err(|e| Error::Unusable { path: place.clone(), detail: e.to_string() })?;
    opening.join().unwrap_or_else(|panic| {
        Err(Error::Corrupt {
            place: format!("the database in {place}"),
            detail: format!("sled panicked: {}", panic_text(panic.as_ref())),
        })
    })
}

fn recover(dir: &Path, options: &Options, faults: Faults) -> Result<Recovered, Error> {
    let format = format::check(dir)?;
    let sled_dir = dir.join(SLED_DIR);
    access::create_data_dir(&sled_dir).map_err(|e| unusable(dir, &e))?;
    access::restrict_data_dir(dir);
    let lock = lock(dir)?;
    let space = DiskSpace::open(dir, options, faults.clone()).map_err(|e| unusable(dir, &e))?;
    let (head, noted) = open_head(dir)?;
    let journal_dir = dir.join(JOURNAL_DIR);
    let (segments, found) = SegmentDir::open(journal_dir.clone(), options.segment_bytes.as_u64())
        .map_err(|e| unusable(&journal_dir, &e))?;
    let poison = Poison::default();
    let engine = state_engine::choose(dir, options.state_engine, !found.is_empty()).map_err(|e| unusable(dir, &e))?;
    let state = OpenedState::open(dir, engine, options, &space, poison.clone())?;
    settle_files(dir, &head).map_err(|e| unusable(dir, &e))?;
    let (journal, index, table) = replay(segments, &found, (head, noted), space.clone(), faults)?;
    check_epoch(&state, &journal.meta)?;
    state.delete_leftovers()?;
    // A node must start on a full disk, and the directory has this format without the mark, too.
    if let Err(error) = format::mark(dir, format) {
        tracing::warn!(%error, format, "the data directory cannot be marked with its format");
    }
    Ok(Recovered { journal, index, table, state, space, lock, poison, format })
}

/// Opens the head file. Creates it only if nothing else of a store exists; otherwise data was lost.
pub(super) fn open_head(dir: &Path) -> Result<(HeadFile, Head), Error> {
    if let Some(found) = HeadFile::open(dir)? {
        return Ok(found);
    }
    for below in [JOURNAL_DIR, SLED_DIR, RUNS_DIR].map(|below| dir.join(below)) {
        let mut files = match fs::read_dir(&below) {
            Err(e) if e.kind() == ErrorKind::NotFound => continue,
            files => files.map_err(|e| unusable(&below, &e))?,
        };
        if files.next().is_some() {
            return Err(corrupt("the head file", format!("missing, although {} is not empty", below.display())));
        }
    }
    let file = HeadFile::create(dir).map_err(|e| unusable(dir, &e))?;
    Ok((file, Head::default()))
}

/// Checks the whole journal in `segments`. Returns its writer, and the index and table for its readers.
pub(super) fn replay(
    mut segments: SegmentDir,
    found: &[u64],
    (head, noted): (HeadFile, Head),
    space: DiskSpace,
    faults: Faults,
) -> Result<(Engine, Index, RecordTable), Error> {
    let (Replay { meta, live_entries, table, .. }, end) = Replay::run(&mut segments, found, noted)?;
    let index = index(&live_entries, &meta);
    let place = segments.path().to_owned();
    let mut journal = Journal::new(segments, table.clone(), head, space.clone(), end);
    // All that was found is durable, so the next open must find it again.
    journal.note_durably().map_err(|e| unusable(&place, &e))?;
    Ok((Engine { journal, meta, live_entries, faults, space }, index, table))
}

/// Checks that the state store is not behind the epoch that the journal has noted. It may be ahead.
fn check_epoch(state: &OpenedState, meta: &Meta) -> Result<(), Error> {
    let (found, noted) = (state.epoch(), meta.state_epoch);
    if found < noted {
        return Err(corrupt("the state store", format!("it is at epoch {found}; epoch {noted} was durable")));
    }
    Ok(())
}

/// Locks a data directory until it is dropped.
pub(super) struct DirLock(File);

impl Drop for DirLock {
    /// Closing the file would not always do: a child process that was just started may still have a copy of it.
    fn drop(&mut self) {
        if let Err(error) = self.0.unlock() {
            tracing::warn!(%error, "a data directory stays locked until this process ends");
        }
    }
}

pub(super) fn lock(dir: &Path) -> Result<DirLock, Error> {
    let path = dir.join(LOCK_FILE);
    let path = if path.is_dir() { path.join(LOCK_FILE) } else { path };
    let mut options = File::options();
    options.write(true).create(true).truncate(false).mode(access::FILE_MODE);
    let file = options.open(&path).map_err(|e| unusable(&path, &e))?;
    match file.try_lock() {
        Ok(()) => Ok(DirLock(file)),
        Err(TryLockError::WouldBlock) => Err(Error::InUse { path: dir.display().to_string() }),
        Err(TryLockError::Error(e)) => Err(unusable(&path, &e)),
    }
}

/// Opens sled, and waits for its lock if necessary. sled releases the lock only when its last deferred destructor has
/// run, shortly after this process has dropped a store. Our own lock rules out other users that hold it for long.
pub(super) fn open_sled(dir: &Path, config: &sled::Config) -> Result<sled::Db, Error> {
    delete_unfinished_snapshots(dir).map_err(|e| unusable(dir, &e))?;
    let deadline = Instant::now() + RELEASE_WAIT;
    loop {
        match config.open() {
            Err(sled::Error::Io(e)) if e.to_string().contains("could not acquire lock") => {
                if Instant::now() > deadline {
                    return Err(Error::InUse { path: dir.display().to_string() });
                }
                std::thread::sleep(Duration::from_millis(20));
            }
            other => return other.map_err(|e| sled_error(dir, e)),
        }
    }
}

/// Waits until sled has closed the database in `dir`, whose last handle this process has dropped.
pub(super) fn wait_for_release(dir: &Path) -> io::Result<()> {
    let file = File::options().write(true).open(dir.join(SLED_FILE))?;
    let deadline = Instant::now() + RELEASE_WAIT;
    loop {
        match file.try_lock() {
            Ok(()) => return file.unlock(),
            Err(TryLockError::WouldBlock) if Instant::now() < deadline => std::thread::sleep(Duration::from_millis(1)),
            Err(error) => return Err(error.into()),
        }
    }
}

/// sled writes a snapshot when it is opened. If a crash or a full disk interrupts that, sled later takes the torn file for
/// its newest snapshot and reports corruption, although the previous one is still there.
fn delete_unfinished_snapshots(dir: &Path) -> io::Result<()> {
    for file in fs::read_dir(dir)? {
        let path = file?.path();
        if path.extension().is_some_and(|extension| extension == "generating") {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// Makes all created files and their names durable, and restricts them to their owner, because sled follows the umask.
fn settle_files(dir: &Path, head: &HeadFile) -> io::Result<()> {
    head.sync()?;
    for file in [LOCK_FILE, head_file::FILE] {
        access::restrict(&dir.join(file))?;
    }
    for below in [SLED_DIR, JOURNAL_DIR] {
        let below = dir.join(below);
        access::restrict(&below)?;
        for entry in fs::read_dir(&below)? {
            let path = entry?.path();
            access::restrict(&path)?;
            File::open(path)?.sync_all()?;
        }
        File::open(&below)?.sync_all()?;
    }
    File::open(dir)?.sync_all()?;
    let parent: PathBuf = dir.canonicalize()?.parent().map_or_else(|| dir.to_owned(), Path::to_owned);
    match File::open(parent).and_then(|parent| parent.sync_all()) {
        // The parent belongs to another user. It existed before, or the data directory could not have been created.
        Err(e) if e.kind() == ErrorKind::PermissionDenied => Ok(()),
        other => other,
    }
}

fn index(live_entries: &LiveEntries, meta: &Meta) -> Index {
    let mut index = Index::default();
    for (group, runs) in live_entries.groups() {
        let known = index.group_mut(group);
        runs.iter().for_each(|run| known.runs.push(run.first, run.end, Place::Stored(run.place)));
    }
    meta.votes.iter().for_each(|(group, vote)| index.group_mut(*group).vote = Some(vote.clone()));
    meta.purged.iter().for_each(|(group, purged)| index.group_mut(*group).purged = Some(purged.clone()));
    index
}

pub(super) fn sled_error(dir: &Path, error: sled::Error) -> Error {
    let place = format!("the database in {}", dir.display());
    match error {
        sled::Error::Io(e) if !matches!(e.kind(), ErrorKind::UnexpectedEof | ErrorKind::InvalidData) => {
            unusable(dir, &e)
        }
        // The settings are always the same, so a mismatch means that sled's settings file is damaged.
        sled::Error::Unsupported(detail) => Error::Corrupt { place: format!("the settings of {place}"), detail },
        other => Error::Corrupt { place, detail: other.to_string() },
    }
}

pub(super) fn unusable(path: &Path, error: &io::Error) -> Error {
    Error::Unusable { path: path.display().to_string(), detail: error.to_string() }
}
