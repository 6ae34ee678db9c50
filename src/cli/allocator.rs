//! Makes glibc's allocator return large blocks to the system, so that a node keeps to `node.memory_max`.
//!
//! By default glibc learns that large blocks come and go, and then keeps them in an arena for each thread. That can double
//! the memory of a node with large documents. glibc reads its setting only when a process starts.

use std::{env, os::unix::process::CommandExt as _, process::Command};

const VARIABLE: &str = "MALLOC_MMAP_THRESHOLD_";
/// glibc's own threshold before it has learned anything, in bytes.
const THRESHOLD: &str = "131072";

/// Replaces this process by the same command with the setting. Returns if that is unnecessary or impossible.
pub(super) fn restart_with_fixed_threshold() {
    let uses_glibc = cfg!(all(target_env = "gnu", any(debug_assertions, not(feature = "jemalloc"))));
    let mut arguments = env::args_os();
    if uses_glibc
        && env::var_os(VARIABLE).is_none()
        && let (Ok(program), Some(name)) = (env::current_exe(), arguments.next())
    {
        // The node also runs without the setting.
        let _ = Command::new(program).arg0(name).args(arguments).env(VARIABLE, THRESHOLD).exec();
    }
}
