//! The built-in load of `chaos` uses only the apps that a program has.

use crate::{chaos::report, harness::shared_turn, support::examples::example};
use std::{fs, os::unix::fs::PermissionsExt as _, path::Path};
use tokio::process::Command;

const PLAN: &str = "duration = \"5s\"\nshards = 2\nseed = 1\nclients = 6\n\
                    [[fault]]\nat = \"2s\"\nlasts = \"100ms\"\nkind = \"kill-all\"\n";

/// Runs `chaos` of a program with these apps. Returns the exit code, and stdout followed by stderr.
async fn chaos(dir: &Path, apps: &str, arguments: &[&str]) -> (Option<i32>, String) {
    fs::write(dir.join("plan.toml"), PLAN).expect("written");
    let mut command = Command::new(example("chosen_apps").await);
    command.args(["chaos", "--plan", "plan.toml", "--report", ".", "--network", "proxy"]).args(arguments);
    command.current_dir(dir).env("TMPDIR", dir).env("APPS", apps).kill_on_drop(true);
    let _turn = shared_turn().await;
    let output = command.output().await.expect("it starts");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// True for each of the orders and the tasks if the report has its check.
fn checked(dir: &Path) -> [bool; 2] {
    let report = report(dir);
    let verdicts = report["verdicts"].as_array().expect("verdicts");
    ["one-charge-per-order", "tasks-completed-once"].map(|name| verdicts.iter().any(|one| one["invariant"] == name))
}

#[tokio::test]
async fn program_with_only_the_shop_passes() {
    let dir = tempfile::tempdir().expect("a directory");
    let (code, said) = chaos(dir.path(), "shop", &[]).await;
    assert_eq!(code, Some(0), "{said}");
    assert_eq!(checked(dir.path()), [true, false]);
}

#[tokio::test]
async fn program_that_is_built_without_the_shop_passes_with_its_tasks() {
    let dir = tempfile::tempdir().expect("a directory");
    let refusal = "case \"$*\" in *gateway.kind*) echo 'error: `gateway.kind` is unknown' >&2; exit 2;; esac";
    let script = format!("#!/bin/sh\n{refusal}\nexec '{}' \"$@\"\n", example("chosen_apps").await.display());
    fs::write(dir.path().join("build"), script).expect("written");
    fs::set_permissions(dir.path().join("build"), fs::Permissions::from_mode(0o755)).expect("executable");
    let (code, said) = chaos(dir.path(), "work", &["--binary", "build"]).await;
    assert_eq!(code, Some(0), "{said}");
    assert_eq!(checked(dir.path()), [false, true]);
}

#[tokio::test]
async fn program_without_a_usable_app_is_asked_for_a_load() {
    for (apps, cause) in [("none", "neither the shop nor tasks"), ("hooks", "`before_order` hook")] {
        let dir = tempfile::tempdir().expect("a directory");
        let (code, said) = chaos(dir.path(), apps, &[]).await;
        assert!(code == Some(3) && said.contains(cause) && said.contains("--load COMMAND"), "{said}");
    }
}
