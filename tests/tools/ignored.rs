//! Secrets and data stay out of commits and of container images.

use crate::programs::GIT;
use std::{fs, path::Path};

/// The paths where the documentation puts secrets and data, relative to the repository root.
const PRIVATE: &[&str] = &[
    "cluster-config/secret",
    "cluster-config/tokens/ops",
    "cluster-config/certs/n1.key",
    "certs/ca.key",
    "quorate-data/n1/data/journal/00000000000000000001.segment",
];
const BUILT: &[&str] = &["target/release/quorate", "sim/target/debug/sim"];
/// Files that the image build needs.
const SOURCES: &[&str] = &["Cargo.toml", "Cargo.lock", "src/main.rs", "src/cli/certs.rs", "cluster-config/alerts.yml"];

/// Returns the paths that the ignore file excludes, by git's rules. Docker's rules agree for these patterns.
fn ignored<'a>(ignore_file: &str, paths: &[&'a str]) -> Vec<&'a str> {
    let repository = tempfile::tempdir().expect("a temporary directory");
    let git = |arguments: &[&str]| {
        let output = GIT.command().arg("-C").arg(repository.path()).args(arguments).output().expect("git runs");
        assert!(output.status.code().is_some_and(|code| code <= 1), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("text")
    };
    git(&["init", "--quiet"]);
    let original = Path::new(env!("CARGO_MANIFEST_DIR")).join(ignore_file);
    fs::copy(original, repository.path().join(".gitignore")).expect("an ignore file");
    let found = git(&[&["check-ignore", "--no-index"], paths].concat());
    paths.iter().copied().filter(|path| found.lines().any(|line| line == *path)).collect()
}

#[test]
fn secrets_and_data_are_ignored_by_git_and_docker() {
    for file in [".gitignore", ".dockerignore"] {
        assert_eq!(ignored(file, PRIVATE), PRIVATE, "{file}");
        assert_eq!(ignored(file, BUILT), BUILT, "{file}");
        assert_eq!(ignored(file, SOURCES), [""; 0], "{file}");
    }
    let others = [".git/config", "shop/authority/ca.key", "cluster-config/node-1.toml", "examples/django/.env"];
    assert_eq!(ignored(".dockerignore", &others), others);
}

#[test]
fn the_image_build_has_the_files_that_the_program_contains() {
    let manifest = include_str!("../../Cargo.toml");
    let included: Vec<&str> =
        manifest.split('"').filter(|text| text.starts_with("/cluster-config/")).map(|path| &path[1..]).collect();
    assert!(!included.is_empty(), "the package includes files from cluster-config");
    assert_eq!(ignored(".dockerignore", &included), [""; 0]);
}
