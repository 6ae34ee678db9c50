//! Counts the allocations, written bytes and log entries of this process, and tells callgrind when to count.

use serde_json::{Value, json};
use std::{
    alloc::{GlobalAlloc, Layout, System},
    fs,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
};

/// Client requests from valgrind's `callgrind.h`.
const START_INSTRUMENTATION: u64 = 0x4354_0004;
const STOP_INSTRUMENTATION: u64 = 0x4354_0005;

static IS_ON: AtomicBool = AtomicBool::new(false);
static ALLOCATIONS: AtomicUsize = AtomicUsize::new(0);
static ALLOCATED_BYTES: AtomicUsize = AtomicUsize::new(0);

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// The totals at the start. A process has one meter.
pub struct Meter {
    written_bytes: u64,
    log_entries: u64,
}

impl Meter {
    pub fn start() -> Self {
        let meter = Self { written_bytes: written_bytes(), log_entries: log_entries() };
        IS_ON.store(true, Relaxed);
        tell_callgrind(START_INSTRUMENTATION);
        meter
    }

    pub fn stop(self, operations: usize) -> Value {
        tell_callgrind(STOP_INSTRUMENTATION);
        IS_ON.store(false, Relaxed);
        json!({
            "operations": operations,
            "allocations": ALLOCATIONS.load(Relaxed),
            "allocated_bytes": ALLOCATED_BYTES.load(Relaxed),
            "written_bytes": written_bytes() - self.written_bytes,
            "log_entries": log_entries() - self.log_entries,
        })
    }
}

/// The bytes of all write calls.
fn written_bytes() -> u64 {
    number_after("wchar: ", &fs::read_to_string("/proc/self/io").expect("Linux counts writes"))
}

fn log_entries() -> u64 {
    number_after("quorate_proposals_total ", &quorate_telemetry::metrics().render())
}

fn number_after(name: &str, text: &str) -> u64 {
    let number = text.lines().find_map(|line| line.strip_prefix(name)?.parse().ok());
    number.unwrap_or_else(|| panic!("no line begins with `{name}`"))
}

/// Does nothing outside of valgrind, or on another architecture.
fn tell_callgrind(_request: u64) {
    #[cfg(target_arch = "x86_64")]
    // SAFETY: the rotations add up to two full turns, so only flags change. Valgrind reads six words, and sets rdx.
    unsafe {
        let words = [_request, 0, 0, 0, 0, 0];
        std::arch::asm!(
            "rol rdi, 3; rol rdi, 13; rol rdi, 61; rol rdi, 51; xchg rbx, rbx",
            in("rax") words.as_ptr(),
            inout("rdx") 0_u64 => _,
        );
    }
}

struct CountingAllocator;

fn count(bytes: usize) {
    if IS_ON.load(Relaxed) {
        ALLOCATIONS.fetch_add(1, Relaxed);
        ALLOCATED_BYTES.fetch_add(bytes, Relaxed);
    }
}

// SAFETY: each call goes to the system's allocator unchanged.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size());
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size());
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, old: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size);
        unsafe { System.realloc(old, layout, size) }
    }

    unsafe fn dealloc(&self, old: *mut u8, layout: Layout) {
        unsafe { System.dealloc(old, layout) }
    }
}
