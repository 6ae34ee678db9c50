//! Patches that put bugs into the source on purpose (docs/internals/testing.md) say how they are found.

use std::{fs, path::Path};

#[test]
fn every_broken_promise_has_a_checker_and_a_plan() {
    let tests = Path::new("tests/faults/sabotage");
    for patch in fs::read_dir(tests.join("patches")).expect("a directory") {
        let patch = patch.expect("a file").path();
        let text = fs::read_to_string(&patch).expect("a patch");
        assert!(text.lines().any(|line| line.starts_with("Found by: ")), "{}", patch.display());
        let plan = tests.join("plans").join(patch.with_extension("toml").file_name().expect("a name"));
        assert!(plan.exists(), "{} is missing", plan.display());
    }
}
