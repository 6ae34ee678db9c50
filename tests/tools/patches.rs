//! Patches that put bugs into the source on purpose (docs/internals/testing.md) fit the source as it is now.

use crate::programs::GIT;
use std::{fs, path::Path};

#[test]
fn every_patch_applies() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut count = 0;
    for dir in ["tests/faults/sabotage/patches", "sim/bugs"] {
        let files = fs::read_dir(root.join(dir)).expect("a directory").map(|file| file.expect("a file").path());
        for patch in files.filter(|file| file.extension().is_some_and(|extension| extension == "patch")) {
            let mut git = GIT.command();
            // The source may be a copy without a repository, inside of another one.
            git.current_dir(root).env("GIT_CEILING_DIRECTORIES", root.parent().expect("a parent"));
            let output = git.args(["apply", "--check"]).arg(&patch).output().expect("git runs");
            let error = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "{} does not fit the source: {error}", patch.display());
            count += 1;
        }
    }
    assert!(count >= 7, "only {count} patches");
}
