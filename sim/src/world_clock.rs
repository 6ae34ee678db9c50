//! Replaces the system's time and randomness with simulated ones.
//!
//! The whole process is one world. All calls to the C library for time or random bytes get simulated values, including
//! std's `Instant`, `SystemTime` and hash keys. The executable's `clock_gettime` and `getrandom` override the C
//! library's at link time, as in madsim. Before [`begin`], both forward to the kernel.
//!
//! Virtual time moves in one place only: when every Tokio task waits, tokio's paused clock jumps to the
//! next timer, and [`follow`] copies the new time before any of them runs.

use rand::{Rng, SeedableRng, rngs::StdRng};
use std::{
    cell::{Cell, RefCell},
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

/// 2026-01-01T00:00:00Z: when every simulated world begins.
const BEGINNING_S: u64 = 1_767_225_600;
/// The initial value of the monotonic clock. It is far ahead of the kernel's, so that the timed waits of other threads
/// do not end at once.
const UPTIME_S: u64 = 1_000_000_000;

static ON: AtomicBool = AtomicBool::new(false);
static ELAPSED_NS: AtomicU64 = AtomicU64::new(0);
static RANDOM: Mutex<Option<StdRng>> = Mutex::new(None);

thread_local! {
    /// True on the world's thread. Other threads must not consume its random numbers.
    static INHABITANT: Cell<bool> = const { Cell::new(false) };
    static START: RefCell<Option<tokio::time::Instant>> = const { RefCell::new(None) };
}

/// Switches this process to virtual time, and this thread to randomness from `seed`. The thread must be new, because
/// std generates a thread's hash map keys only once.
pub fn begin(seed: u64) {
    INHABITANT.set(true);
    *RANDOM.lock().unwrap_or_else(std::sync::PoisonError::into_inner) = Some(StdRng::seed_from_u64(seed));
    ON.store(true, Ordering::SeqCst);
}

/// Copies tokio's time. The runtime's thread calls this after each wait.
pub fn follow() {
    let now = tokio::time::Instant::now();
    START.with_borrow_mut(|start| {
        let elapsed = now - *start.get_or_insert(now);
        ELAPSED_NS.store(u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
    });
}

/// Shows a later time to all threads, until the next [`follow`]. No timer of tokio fires because of it.
pub fn look_ahead(by: Duration) {
    ELAPSED_NS.fetch_add(u64::try_from(by.as_nanos()).expect("a short time"), Ordering::Relaxed);
}

/// The virtual time since the world started.
pub fn elapsed_us() -> u64 {
    ELAPSED_NS.load(Ordering::Relaxed) / 1_000
}

fn fill(bytes: &mut [u8]) -> bool {
    if !INHABITANT.try_with(Cell::get).unwrap_or(false) {
        return false;
    }
    let mut random = RANDOM.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    random.as_mut().map(|random| random.fill_bytes(bytes)).is_some()
}

/// # Safety
/// Same contract as the C library's `getrandom`.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut libc::c_void, length: libc::size_t, flags: libc::c_uint) -> libc::ssize_t {
    // SAFETY: the caller owns `length` bytes at `buffer`.
    unsafe {
        if ON.load(Ordering::SeqCst) && !buffer.is_null() && fill(std::slice::from_raw_parts_mut(buffer.cast(), length))
        {
            return libc::ssize_t::try_from(length).unwrap_or(libc::ssize_t::MAX);
        }
        libc::syscall(libc::SYS_getrandom, buffer, length, flags) as libc::ssize_t
    }
}

/// # Safety
/// Same contract as the C library's `clock_gettime`.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> libc::c_int {
    let origin_s = match clock {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => BEGINNING_S,
        _ => UPTIME_S,
    };
    // SAFETY: the caller owns a timespec at `time`.
    unsafe {
        if !ON.load(Ordering::SeqCst) || time.is_null() {
            return libc::syscall(libc::SYS_clock_gettime, clock, time) as libc::c_int;
        }
        let elapsed = ELAPSED_NS.load(Ordering::Relaxed);
        (*time).tv_sec = (origin_s + elapsed / 1_000_000_000) as libc::time_t;
        (*time).tv_nsec = (elapsed % 1_000_000_000) as libc::c_long;
    }
    0
}
