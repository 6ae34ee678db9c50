//! Makes glibc's allocator keep little freed memory, so that a node keeps to `node.memory_max`.
//!
//! By default glibc learns that large blocks come and go, and then keeps them in an arena for each thread. That can double
//! the memory of a node with large documents. Each arena also keeps its freed small blocks for its own threads, and there
//! are up to eight for each core. glibc reads its settings only when a process starts.

use std::{env, os::unix::process::CommandExt as _, process::Command, thread};

const VARIABLE: &str = "MALLOC_MMAP_THRESHOLD_";
/// glibc's own threshold before it has learned anything, in bytes.
const THRESHOLD: &str = "131072";
const ARENAS_VARIABLE: &str = "MALLOC_ARENA_MAX";

/// Replaces this process by the same command with the settings. Returns if that is unnecessary or impossible.
pub(super) fn restart_with_fixed_threshold() {
    let mut arguments = env::args_os();
    if cfg!(target_env = "gnu")
        && env::var_os(VARIABLE).is_none()
        && let (Ok(program), Some(name)) = (env::current_exe(), arguments.next())
    {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let arenas = env::var_os(ARENAS_VARIABLE).unwrap_or_else(|| cores.to_string().into());
        let settings = [(VARIABLE, THRESHOLD.into()), (ARENAS_VARIABLE, arenas)];
        // The node also runs without the settings.
        let _ = Command::new(program).arg0(name).args(arguments).envs(settings).exec();
    }
}
