//! Resource limits for one world. Exceeding a limit counts as a failure, because a bug can show as unbounded memory
//! growth or as an endless loop.

use crate::{trace::Trace, world_clock::elapsed_us};
use bytesize::ByteSize;
use std::{io, time::Duration};

/// The maximum CPU time without progress in virtual time. One instant normally takes milliseconds.
const STANDSTILL_MAX: Duration = Duration::from_secs(20);
/// The interval between checks.
const TICK: Duration = Duration::from_secs(1);

/// Limits the address space of this process. An allocation beyond the limit aborts.
pub fn limit_memory(bytes: ByteSize) -> io::Result<()> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is a local variable.
    unsafe {
        if libc::getrlimit(libc::RLIMIT_AS, &raw mut limit) != 0 {
            return Err(io::Error::last_os_error());
        }
        limit.rlim_cur = bytes.as_u64().min(limit.rlim_max);
        if libc::setrlimit(libc::RLIMIT_AS, &raw const limit) != 0 {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(())
}

/// Ends the process if the world runs longer than `wall`, or uses CPU time without advancing virtual time. A busy
/// machine therefore does not look like a livelock. The watchdog has its own thread and does not affect the world.
pub fn watch(trace: Trace, wall: Duration) {
    std::thread::spawn(move || {
        let (mut former_us, mut moved_at) = (elapsed_us(), processor_time());
        let mut waited = Duration::ZERO;
        loop {
            // This sleeps in real time, because `sleep` does not read the simulated clock.
            std::thread::sleep(TICK);
            waited += TICK;
            let (now_us, now) = (elapsed_us(), processor_time());
            if now_us != former_us {
                (former_us, moved_at) = (now_us, now);
            }
            if now - moved_at > STANDSTILL_MAX {
                trace.give_up(&format!("LIVELOCK: virtual time stands still at {now_us} us"));
            }
            if waited > wall {
                trace.give_up(&format!("TOO SLOW: no end after {} s, at {now_us} us of virtual time", wall.as_secs()));
            }
        }
    });
}

/// The CPU time of this process, from `getrusage`, because the clocks are simulated.
fn processor_time() -> Duration {
    // SAFETY: all zeros are a valid `rusage`, and it is a local variable.
    let used = unsafe {
        let mut used: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_SELF, &raw mut used);
        used
    };
    let duration = |time: libc::timeval| {
        Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_usec).unwrap_or_default() * 1_000)
    };
    duration(used.ru_utime) + duration(used.ru_stime)
}
