//! Code that the fuzz targets share. A target is a function that takes any bytes, and panics if it finds a defect.
//!
//! ```text
//! fuzz/fuzz_targets/<name>.rs ─▶ Target::run(bytes) ─▶ <crate>::fuzzing: the code under test
//! fuzz/corpus/<name>/* ─▶ replay(target), a test of that crate ─┘
//! ```
//!
//! Targets keep no state from one input to the next, so that an input alone reproduces its result. The exception is
//! `http`, whose cluster serves many inputs. Release builds contain neither this crate nor the `fuzzing` modules.

mod input;
mod scratch;

pub use input::Input;
pub use scratch::Scratch;

use std::{fs, path::PathBuf};

/// One fuzz target. `name` is also the name of its executable and of the directory of its inputs.
#[derive(Debug, Clone, Copy)]
pub struct Target {
    pub name: &'static str,
    pub run: fn(&[u8]),
    /// The initial inputs, made from data that the code itself writes.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// Runs the target on each of its initial inputs, and on all inputs in fuzz/corpus.
///
/// # Panics
/// If an input fails, or if there are too few or too many inputs.
pub fn replay(target: Target) {
    // Cargo runs a test in the folder of its crate.
    let corpus = PathBuf::from("../../fuzz/corpus").join(target.name);
    let kept = fs::read_dir(&corpus).unwrap_or_else(|error| panic!("{}: {error}", corpus.display()));
    let (mut count, mut bytes_kept) = (0, 0);
    for item in kept {
        let path = item.expect("an input").path();
        let bytes = fs::read(&path).expect("an input that can be read");
        (count, bytes_kept) = (count + 1, bytes_kept + bytes.len());
        let outcome = std::panic::catch_unwind(|| (target.run)(&bytes));
        assert!(outcome.is_ok(), "{}", path.display());
    }
    assert!((5..=50).contains(&count), "{} has {count} inputs", corpus.display());
    assert!(bytes_kept <= 200 << 10, "{} takes {bytes_kept} bytes", corpus.display());
    (target.seeds)().iter().for_each(|seed| (target.run)(seed));
}
