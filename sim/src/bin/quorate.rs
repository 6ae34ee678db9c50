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

/// # Safety
/// `buffer` must be valid for `length` bytes. The `getrandom` crate (0.3 and 0.4) calls this.
#[unsafe(no_mangle)]
unsafe extern "Rust" fn __getrandom_v03_custom(buffer: *mut u8, length: usize) -> Result<(), getrandom::Error> {
    // SAFETY: as promised by the caller.
    let got = unsafe { libc::getrandom(buffer.cast(), length, 0) };
    if usize::try_from(got) == Ok(length) { Ok(()) } else { Err(getrandom::Error::UNEXPECTED) }
}
