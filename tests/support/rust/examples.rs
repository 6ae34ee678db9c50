//! The programs in examples/.

use std::path::{Path, PathBuf};
use tokio::process::Command;

/// The example's binary, built if it is not up to date. (`cargo test` builds all of them before.)
pub async fn example(name: &str) -> PathBuf {
    let profile_dir = Path::new(env!("CARGO_BIN_EXE_quorate")).parent().expect("TARGET/PROFILE");
    let target_dir = profile_dir.parent().expect("TARGET");
    let profile = if profile_dir.ends_with("release") { "release" } else { "dev" };
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut build = Command::new(cargo);
    build.args(["build", "--quiet", "--example", name, "--profile", profile, "--target-dir"]).arg(target_dir);
    // Cargo's package variables for this test would rerun ring's build script and recompile its dependents.
    let of_package = |name: &str| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for (name, _) in std::env::vars().filter(|(name, _)| of_package(name)) {
        build.env_remove(name);
    }
    let built = build.output().await.expect("cargo runs");
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    profile_dir.join("examples").join(name)
}
