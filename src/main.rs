//! The `quorate` command. See `quorate --help`, and src/cli for the code.

use std::process::ExitCode;

/// Shard rows are small, numerous, and freed by another thread than allocated them. glibc is slow at that.
/// Debug builds keep the system's allocator, so that they need not compile jemalloc with full optimisation.
#[cfg(all(feature = "jemalloc", not(debug_assertions)))]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

// Cargo would warn of an unused dependency in debug builds.
#[cfg(all(feature = "jemalloc", debug_assertions))]
use tikv_jemallocator as _;

fn main() -> ExitCode {
    quorate::cli::main()
}
