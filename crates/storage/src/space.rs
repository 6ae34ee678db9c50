//! Disk space: when to stop taking writes, and a reserve for the writes that cannot be refused.
//!
//! ```text
//! free space, without the reserve file
//!   less than the reserve's size          read-only: the node takes no writes
//!   none, and the journal needs more      the reserve file is deleted, and its space used
//!   enough for a new reserve file, and more   the file is created again, and the node takes writes
//! ```
//!
//! A failed write ends the node, because failed writes are never retried. So the node stops taking writes while there
//! is still space for those that it cannot refuse: votes, and entries in progress. For the same reason, a node that has
//! ended can start again.

use super::{Options, access, any_state::open_bytes, faults::Faults};
use rustix::{
    fs::{FallocateFlags, fallocate, statvfs},
    io::Errno,
};
use std::{
    fs::{self, File, OpenOptions},
    io::{self, ErrorKind},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

/// Name of the reserve file in the data directory.
pub(super) const FILE: &str = "reserve";
/// On a small disk, the reserve takes at most 1/20 of it,
const SIZE_SHARE: u64 = 20;
/// but at least the space of this many journal segments, plus the space to open the store again.
const SEGMENTS_MIN: u64 = 2;
/// The free space is low below this many times the reserve.
const LOW_RESERVES: u64 = 4;

/// The disk of a store. Cheap to clone.
#[derive(Debug, Clone)]
pub struct DiskSpace(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// `None` for a store in memory.
    dir: Option<PathBuf>,
    size_bytes: u64,
    reserve_bytes: u64,
    is_read_only: AtomicBool,
    is_low: AtomicBool,
    /// The duration of the quickest sync since it was last taken, in microseconds; `u64::MAX` without any.
    quickest_sync_us: AtomicU64,
    /// The compactor's last findings.
    state_bytes: AtomicU64,
    state_tiers: AtomicU64,
    missing_room_bytes: AtomicU64,
    is_outgrowing_merges: AtomicBool,
    has_pinned_garbage: AtomicBool,
    faults: Faults,
}

/// The bytes that can be written now.
#[derive(Debug, Clone, Copy)]
pub(super) struct Room {
    /// Before the free space is low.
    pub spare_bytes: u64,
    /// Before the node is read-only.
    pub free_bytes: u64,
    /// By a step that frees space. It may use up to half of all that is left, which includes the reserve file.
    pub to_free_bytes: u64,
    /// The free space that is not low, and at which a read-only node surely takes writes again.
    pub margin_bytes: u64,
}

/// The result of a disk check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskUsage {
    /// Bytes that this process can still write, without the reserve file.
    pub free_bytes: u64,
    /// Total size of the file system.
    pub size_bytes: u64,
    /// True if too little space is free to accept new writes.
    pub is_read_only: bool,
}

impl DiskUsage {
    /// The free share of the disk, from 0 to 1.
    pub fn free_ratio(&self) -> f64 {
        self.free_bytes as f64 / self.size_bytes.max(1) as f64
    }
}

impl DiskSpace {
    /// The space of a store in memory: unlimited, unless a fault limits it.
    pub(super) fn in_memory(options: &Options, faults: Faults) -> Self {
        Self::new(None, u64::MAX, options.reserve_bytes.as_u64(), faults)
    }

    /// The space of a data directory. If little is free, the reserve is deleted now, so that the store can be opened.
    pub(super) fn open(dir: &Path, options: &Options, faults: Faults) -> io::Result<Self> {
        let size = measure(dir)?.1;
        let least =
            options.segment_bytes.as_u64().saturating_mul(SEGMENTS_MIN).saturating_add(open_bytes(dir, options));
        let reserve_bytes = options.reserve_bytes.as_u64().min(least.max(size / SIZE_SHARE));
        let space = Self::new(Some(dir.to_owned()), size, reserve_bytes, faults);
        let path = dir.join(FILE);
        let has_other_size = fs::metadata(&path).is_ok_and(|found| found.len() != reserve_bytes);
        if has_other_size {
            fs::remove_file(&path)?;
        }
        space.make_room(reserve_bytes);
        Ok(space)
    }

    fn new(dir: Option<PathBuf>, size_bytes: u64, reserve_bytes: u64, faults: Faults) -> Self {
        Self(Arc::new(Inner {
            dir,
            size_bytes,
            reserve_bytes,
            is_read_only: AtomicBool::new(false),
            is_low: AtomicBool::new(false),
            quickest_sync_us: AtomicU64::new(u64::MAX),
            state_bytes: AtomicU64::new(0),
            state_tiers: AtomicU64::new(0),
            missing_room_bytes: AtomicU64::new(0),
            is_outgrowing_merges: AtomicBool::new(false),
            has_pinned_garbage: AtomicBool::new(false),
            faults,
        }))
    }

    pub(super) fn note_sync(&self, took: Duration) {
        self.0.quickest_sync_us.fetch_min(u64::try_from(took.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// The duration of the journal's quickest sync since the last call, if there was one.
    #[doc(hidden)]
    pub fn take_quickest_sync(&self) -> Option<Duration> {
        let micros = self.0.quickest_sync_us.swap(u64::MAX, Ordering::Relaxed);
        (micros != u64::MAX).then(|| Duration::from_micros(micros))
    }

    /// Returns `true` if the node takes no writes, as of the last check.
    pub fn is_read_only(&self) -> bool {
        self.0.is_read_only.load(Ordering::Relaxed)
    }

    /// Returns `true` if the free space is near the point at which the node takes no writes, as of the last check.
    pub fn is_low(&self) -> bool {
        self.0.is_low.load(Ordering::Relaxed)
    }

    /// Size of the disk when the store was opened.
    pub(super) fn size_bytes(&self) -> u64 {
        self.0.size_bytes
    }

    /// Returns `true` if [`DiskSpace::check`] accesses a disk and may take a while.
    pub fn is_on_disk(&self) -> bool {
        self.0.dir.is_some()
    }

    /// Measures the free space, and decides whether the node takes writes. Creates the reserve file if it is missing
    /// and there is space for it.
    pub fn check(&self) -> io::Result<DiskUsage> {
        let reserve = self.0.reserve_bytes;
        let (free_bytes, size_bytes, has_reserve) = match &self.0.dir {
            Some(dir) => {
                let has_reserve = keep_reserve(dir, reserve)?;
                let (free, size) = measure(dir)?;
                (free, size, has_reserve)
            }
            None => (u64::MAX, u64::MAX, true),
        };
        let free_bytes = free_bytes.min(self.0.faults.free_bytes().unwrap_or(u64::MAX));
        // Taking writes again needs more space than continuing to take them, so that the node does not switch all the
        // time.
        let needed = if self.is_read_only() { reserve + reserve / 2 } else { reserve };
        let is_read_only = !has_reserve || free_bytes < needed;
        self.set_read_only(is_read_only);
        self.0.is_low.store(is_read_only || free_bytes < reserve.saturating_mul(LOW_RESERVES), Ordering::Relaxed);
        Ok(DiskUsage { free_bytes, size_bytes, is_read_only })
    }

    /// Deletes the reserve file if the disk has no room for this many more bytes.
    pub(super) fn make_room(&self, bytes: u64) {
        let Some(dir) = &self.0.dir else { return };
        let is_short = measure(dir).is_ok_and(|(free, _)| free < bytes);
        if is_short && fs::remove_file(dir.join(FILE)).is_ok() {
            self.set_read_only(true);
            tracing::error!("the disk of {} is full: its reserve is used now", dir.display());
        }
    }

    /// Returns `true` if this many bytes can be written without making the node read-only.
    pub(super) fn has_room(&self, bytes: u64) -> bool {
        !self.is_on_disk() || bytes <= self.room().free_bytes
    }

    /// Returns `true` if a step that frees space may write this many bytes first, even on a read-only node. The step may
    /// use up to half of the space that is left, which includes the reserve file.
    #[doc(hidden)]
    pub fn has_room_to_free(&self, bytes: u64) -> bool {
        let Some(dir) = &self.0.dir else { return true };
        let reserve_bytes = fs::metadata(dir.join(FILE)).map_or(0, |file| file.len());
        measure(dir).is_ok_and(|(free, _)| bytes <= free.saturating_add(reserve_bytes) / 2)
    }

    /// Measures the room for merges. A store in memory has the free space that its faults allow.
    pub(super) fn room(&self) -> Room {
        let (free, reserve_file) = match &self.0.dir {
            Some(dir) => {
                (measure(dir).ok().map(|(free, _)| free), fs::metadata(dir.join(FILE)).map_or(0, |file| file.len()))
            }
            None => (self.0.faults.free_bytes(), 0),
        };
        let free = free.unwrap_or(u64::MAX / 2);
        let margin_bytes = self.0.reserve_bytes.saturating_mul(LOW_RESERVES);
        let free_bytes = free.saturating_sub(self.0.reserve_bytes);
        let to_free_bytes = free_bytes.max(free.midpoint(reserve_file));
        Room { spare_bytes: free.saturating_sub(margin_bytes), free_bytes, to_free_bytes, margin_bytes }
    }

    pub(super) fn set_state(&self, bytes: u64, tiers: usize) {
        self.0.state_bytes.store(bytes, Ordering::Relaxed);
        self.0.state_tiers.store(tiers as u64, Ordering::Relaxed);
    }

    pub(super) fn set_missing_room(&self, bytes: u64) {
        self.0.missing_room_bytes.store(bytes, Ordering::Relaxed);
    }

    pub(super) fn set_outgrowing_merges(&self, is_outgrowing: bool) {
        self.0.is_outgrowing_merges.store(is_outgrowing, Ordering::Relaxed);
    }

    /// Returns `true` while writes add to the state's files faster than merges remove their garbage.
    #[doc(hidden)]
    pub fn is_outgrowing_merges(&self) -> bool {
        self.0.is_outgrowing_merges.load(Ordering::Relaxed)
    }

    pub(super) fn set_pinned_garbage(&self, is_pinned: bool) {
        self.0.has_pinned_garbage.store(is_pinned, Ordering::Relaxed);
    }

    /// Returns `true` while a merge of garbage waits for a reader of old files.
    #[doc(hidden)]
    pub fn has_pinned_garbage(&self) -> bool {
        self.0.has_pinned_garbage.load(Ordering::Relaxed)
    }

    /// Size of the files of the state; 0 with the engine `sled`.
    #[doc(hidden)]
    pub fn state_bytes(&self) -> u64 {
        self.0.state_bytes.load(Ordering::Relaxed)
    }

    /// The largest number of tiers that the state of a group has.
    #[doc(hidden)]
    pub fn state_tiers(&self) -> u64 {
        self.0.state_tiers.load(Ordering::Relaxed)
    }

    /// The further space that the store needs once, to free that of deleted and overwritten data. Usually 0.
    #[doc(hidden)]
    pub fn missing_room_bytes(&self) -> u64 {
        self.0.missing_room_bytes.load(Ordering::Relaxed)
    }

    fn set_read_only(&self, is_read_only: bool) {
        self.0.is_read_only.store(is_read_only, Ordering::Relaxed);
    }
}

/// Free bytes, and the size of the disk.
fn measure(dir: &Path) -> io::Result<(u64, u64)> {
    let found = statvfs(dir)?;
    Ok((found.f_bavail.saturating_mul(found.f_frsize), found.f_blocks.saturating_mul(found.f_frsize)))
}

/// Returns `true` if the reserve file exists. If it is missing, it is created as soon as enough space remains besides
/// it.
fn keep_reserve(dir: &Path, bytes: u64) -> io::Result<bool> {
    let path = dir.join(FILE);
    if bytes == 0 || path.try_exists()? {
        return Ok(true);
    }
    if measure(dir)?.0 < bytes.saturating_mul(5) / 2 {
        return Ok(false);
    }
    let mut options = OpenOptions::new();
    let file = options.write(true).create_new(true).mode(access::FILE_MODE).open(&path)?;
    match allocate(&file, bytes) {
        Ok(()) => Ok(true),
        Err(error) => {
            fs::remove_file(&path)?;
            if error.kind() == ErrorKind::StorageFull { Ok(false) } else { Err(error) }
        }
    }
}

/// Allocates disk space for the file. Setting only its length would not reserve any.
fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    match fallocate(file, FallocateFlags::empty(), 0, bytes) {
        // Some file systems do not support this. The two errors differ only on macOS.
        Err(error) if [Errno::OPNOTSUPP, Errno::NOTSUP].contains(&error) => {
            super::journal::segment::wipe(file, 0, bytes)
        }
        other => Ok(other?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytesize::ByteSize;
    use std::os::unix::fs::MetadataExt as _;

    const RESERVE: u64 = 64 << 10;

    fn options() -> Options {
        Options { reserve_bytes: ByteSize::b(RESERVE), ..Options::default() }
    }

    #[test]
    fn the_reserve_is_given_up_without_room_and_created_again_with_it() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join(FILE);
        let space = DiskSpace::open(dir.path(), &options(), Faults::none()).unwrap();
        for _ in 0..2 {
            let usage = space.check().unwrap();
            assert!(!usage.is_read_only && usage.free_bytes < usage.size_bytes, "{usage:?}");
            let taken = fs::metadata(&file).unwrap().blocks() * 512;
            assert!(taken >= RESERVE, "{taken} bytes are really taken");
            space.make_room(1);
            assert!(!space.is_read_only() && file.exists(), "there is room for that");
            space.make_room(u64::MAX);
            assert!(space.is_read_only() && !file.exists());
        }
    }

    #[test]
    fn writes_are_taken_again_when_there_is_clearly_enough_space() {
        let faults = Faults::armed();
        let space = DiskSpace::in_memory(&options(), faults.clone());
        let is_read_only = |free: Option<u64>| {
            faults.limit_free_space(free);
            space.check().unwrap().is_read_only
        };
        assert!(!is_read_only(Some(RESERVE)));
        assert!(is_read_only(Some(RESERVE - 1)));
        assert!(is_read_only(Some(RESERVE * 3 / 2 - 1)), "not for a few bytes");
        assert!(!is_read_only(Some(RESERVE * 3 / 2)));
        assert!(is_read_only(Some(0)));
        assert!(!is_read_only(None));
    }
}
