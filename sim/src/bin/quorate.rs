//! The real command `quorate`, linked from the simulation's optimised crates, for tests under load.
//!
//! It has the system's clock and randomness. `invariant!`, overflow checks and openraft's assertions are on.

use std::process::ExitCode;

fn main() -> ExitCode {
    // Without this variable, every patch of sim/bugs would be active.
    // SAFETY: the process has no other thread yet.
    unsafe { std::env::set_var("BUG", "none") };
    quorate::cli::main()
}
