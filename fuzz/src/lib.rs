//! Code shared by the fuzz targets.

use quorate_fuzzing::Target;
use std::{env, fs, path::PathBuf};

/// The environment variable that names the directory for seed inputs.
const SEEDS: &str = "QUORATE_FUZZ_SEEDS";

/// Writes the target's built-in seed inputs if `QUORATE_FUZZ_SEEDS` is set. Call it before the first input.
///
/// # Panics
/// If they cannot be written.
pub fn begin(target: Target) {
    let Some(dir) = env::var_os(SEEDS).map(PathBuf::from) else { return };
    fs::create_dir_all(&dir).expect("the directory of the seeds");
    for (number, seed) in (target.seeds)().into_iter().enumerate() {
        fs::write(dir.join(format!("seed-{number:02}")), seed).expect("a seed");
    }
}
