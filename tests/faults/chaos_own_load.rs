//! `quorate chaos` with the user's own load, worker and check. The commands need curl.

use crate::{
    chaos::{report, verdict},
    harness::{BINARY, PATIENCE, quorate, shared_turn, wait_until},
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::Path,
    process::{Command, Stdio},
};

/// Writes one document.
const WRITE: &str = "curl -fsS -X PUT ${QUORATE_URL%%,*}/v1/documents/notes/1 -H content-type:application/json -d {}";
/// Records the id of a process that has neither the command's group nor its shell as a parent.
const DAEMON: &str = "(setsid sh -c 'echo $$ >> pids; exec sleep 600' &)";

/// Prepares a run in `dir`, on a cluster that starts quickly.
fn chaos(dir: &Path, plan: &str, arguments: &[&str]) -> Command {
    fs::write(dir.join("plan.toml"), format!("duration = \"5s\"\nshards = 2\nseed = 1\n{plan}")).expect("written");
    let mut command = quorate(&[&["chaos", "--plan", "plan.toml", "--report", "."], arguments].concat());
    command.current_dir(dir).env("TMPDIR", dir).stdin(Stdio::null());
    command
}

/// Returns the exit code, and stdout followed by stderr.
async fn ended(command: Command) -> (Option<i32>, String) {
    let _turn = shared_turn().await;
    let output = tokio::process::Command::from(command).kill_on_drop(true).output().await.expect("it starts");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

fn violation<'a>(report: &'a Value, invariant: &str) -> &'a str {
    verdict(report, invariant)["violations"][0]["detail"].as_str().unwrap_or("none")
}

/// For each id in the file `pids`: true if that process runs.
fn running(dir: &Path) -> Vec<bool> {
    let runs = |pid: &str| fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z "));
    fs::read_to_string(dir.join("pids")).unwrap_or_default().lines().map(runs).collect()
}

/// Writes a program that appends the node's name and its own to the file `starts`, and then runs `script`.
fn write_build(dir: &Path, name: &str, script: &str) {
    let path = dir.join(name);
    fs::write(&path, format!("#!/bin/sh\necho $3 {name} >> starts\n{script}\n")).expect("written");
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("executable");
}

#[tokio::test]
async fn next_build_is_deployed_taken_back_and_rolled_out_before_the_check() {
    let dir = tempfile::tempdir().expect("a directory");
    for name in ["first", "next"] {
        write_build(dir.path(), name, &format!("exec '{}' \"$@\"", *BINARY));
    }
    let plan = "[[fault]]\nat = \"3s\"\nlasts = \"100ms\"\nkind = \"kill-all\"\n";
    let load = format!("while true; do {WRITE} -m 2; sleep 0.2; done");
    let arguments = ["--binary", "first", "--next-binary", "next", "--load", &load, "--check", "cp starts checked"];
    let (code, said) = ended(chaos(dir.path(), plan, &arguments)).await;
    assert_eq!(code, Some(0), "{said}");

    let starts = fs::read_to_string(dir.path().join("checked")).expect("the starts before the check");
    let mut builds = ["n1 ", "n2 ", "n3 "].map(|node| {
        let mut builds: Vec<&str> = starts.lines().filter_map(|line| line.strip_prefix(node)).collect();
        // The kill starts each node again with the build that it has.
        builds.dedup();
        builds.join(" ")
    });
    builds.sort();
    assert_eq!(builds, ["first next", "first next", "first next first next"], "{starts}");
    assert_eq!(starts.lines().count(), 3 + 5 + 3, "{starts}");
    let report = report(dir.path());
    assert_eq!(verdict(&report, "rollout-completes")["checked"], 1);
    assert_eq!(report["faults"].to_string().matches(" build on n").count(), 5);
    assert!(said.contains("--binary first --next-binary next"), "{said}");
}

#[tokio::test]
async fn next_build_that_does_not_start_fails_the_run_with_its_error() {
    let dir = tempfile::tempdir().expect("a directory");
    for (path, problem) in [("missing", "there is no such file"), ("plan.toml", "the file is not executable")] {
        let (code, said) = ended(chaos(dir.path(), "", &["--faults", "kill", "--next-binary", path])).await;
        assert_eq!(code, Some(2), "{said}");
        assert!(said.contains(&format!("--next-binary {path}: {problem}")), "{said}");
    }

    write_build(dir.path(), "next", "echo 'error: raise STATE_VERSION' >&2; exit 1");
    let (code, said) = ended(chaos(dir.path(), "faults = []\nnext_binary = \"next\"", &["--load", WRITE])).await;
    assert_eq!(code, Some(1), "{said}");
    assert!(said.contains("did not pass: violated: rollout-completes: canary: next build on n"), "{said}");
    let report = report(dir.path());
    assert!(violation(&report, "rollout-completes").ends_with("error: raise STATE_VERSION"), "{said}");
    assert_eq!(violation(&report, "heals"), "none");
}

#[tokio::test]
async fn commands_run_in_order_and_the_report_has_their_output() {
    let dir = tempfile::tempdir().expect("a directory");
    let load = format!("trap 'echo stopped > order; exit 0' TERM; {WRITE}; sleep 600");
    let worker = format!("echo started; {DAEMON}; sleep 600");
    let check = "cat order; echo \"<i>$QUORATE_URL $QUORATE_TOKEN\"";
    let arguments = ["--faults", "kill,kill-worker", "--load", &load, "--worker", &worker, "--check", check];
    let mut command = chaos(dir.path(), "", &arguments);
    command.env("QUORATE_TOKEN", "of-another-cluster");
    let (code, said) = ended(command).await;
    assert_eq!(code, Some(0), "{said}");
    assert_eq!(running(dir.path()), [false, false]);

    let report = report(dir.path());
    let output = |invariant| verdict(&report, invariant)["output"].as_str().expect("an output");
    assert_eq!(output("worker-stays-up").matches("started").count(), 2);
    let checked = output("check-passes");
    assert!(checked.starts_with("stopped\n<i>http://") && checked.ends_with(" \n"), "{checked}");
    assert_eq!(checked.split(",http://").count(), 3);
    for invariant in ["replicas-identical", "one-owner-per-term", "invariants-hold", "no-dead-letters", "heals"] {
        assert!(verdict(&report, invariant)["checked"].as_u64() > Some(0), "{said}");
    }
    let verdicts = report["verdicts"].as_array().expect("verdicts");
    assert!(verdicts.iter().all(|verdict| verdict["meaning"].is_string()), "{verdicts:?}");
    let page = fs::read_to_string(dir.path().join("report.html")).expect("a page");
    assert!(page.contains("&lt;i&gt;http://") && !page.contains("<i>"), "{page}");

    let again = report["command"].as_str().expect("a command");
    let words = Command::new("sh").args(["-c", &format!("printf '%s\\n' {again}")]).output().expect("a shell");
    let words = String::from_utf8_lossy(&words.stdout).into_owned();
    assert!(words.contains(&format!("--load\n{load}\n--worker\n{worker}\n--check\n{check}\n")), "{words}");
}

#[tokio::test]
async fn faults_that_need_writes_work_after_the_load_has_ended_and_use_no_route_of_an_app() {
    let dir = tempfile::tempdir().expect("a directory");
    let plan = "[[fault]]\nat = \"0s\"\nlasts = \"1s\"\nkind = \"cut-link\"\nnode = 1\npeer = 3\n\
                [[fault]]\nat = \"1s\"\nlasts = \"1s\"\nkind = \"full-disk\"\nnode = 2\n\
                [[combined]]\nkind = \"during-install\"\nnode = 2\nwith = [\"kill\"]\n";
    let check = "curl -fsS ${QUORATE_URL##*,}/metrics > metrics";
    let (code, said) = ended(chaos(dir.path(), plan, &["--load", WRITE, "--check", check])).await;
    assert_eq!(code, Some(0), "{said}");
    let metrics = fs::read_to_string(dir.path().join("metrics")).expect("the metrics of n3");
    assert!(metrics.contains("route=\"/admin/") && !metrics.contains("route=\"/v1/"), "{metrics}");
}

#[tokio::test]
async fn load_that_writes_nothing_is_inconclusive() {
    let dir = tempfile::tempdir().expect("a directory");
    let load = "curl -sS ${QUORATE_URL%%,*}/v1/documents/notes/1";
    let worker = format!("{WRITE}; sleep 600");
    let (code, said) = ended(chaos(dir.path(), "faults = []", &["--load", load, "--worker", &worker])).await;
    assert_eq!(code, Some(1), "{said}");
    assert!(
        said.contains("did not pass: inconclusive: load-writes: not checked: the load has written nothing"),
        "{said}"
    );
}

#[tokio::test]
async fn write_that_is_listed_as_refused_but_exists_fails_the_run() {
    let dir = tempfile::tempdir().expect("a directory");
    let paths = "/v1/documents/notes/1 /v1/documents/notes/2 /v1/mistyped/3";
    let load = format!("{WRITE}; printf '%s\\n' {paths} >> \"$CHAOS_REFUSED_FILE\"");
    let (code, said) = ended(chaos(dir.path(), "faults = []", &["--load", &load])).await;
    assert_eq!(code, Some(1), "{said}");
    assert!(said.contains("violated: refused-writes-absent: /v1/documents/notes/1 exists"), "{said}");
    assert!(said.contains(r#"1 violations, 2 checked; not checked: "/v1/mistyped/3" cannot be looked up"#), "{said}");
}

#[tokio::test]
async fn missing_commands_are_named_and_no_fault_begins() {
    let dir = tempfile::tempdir().expect("a directory");
    let plan = "load = \"no-such-load\"\ncheck = \"./plan.toml\"";
    let (code, said) = ended(chaos(dir.path(), plan, &["--duration", "1h"])).await;
    assert_eq!(code, Some(1), "{said}");
    let report = report(dir.path());
    let load = violation(&report, "load-succeeds");
    assert!(load.contains("127 (a program was not found)") && load.contains("no-such-load"), "{said}");
    assert!(violation(&report, "check-passes").contains("126 (a program is not executable)"), "{said}");
    assert_eq!(report["faults"], Value::Array(Vec::new()));
}

#[tokio::test]
async fn worker_that_ends_by_itself_fails_the_run() {
    let dir = tempfile::tempdir().expect("a directory");
    let arguments = ["--duration", "1h", "--load", "sleep 600", "--worker", "echo bye"];
    let (code, said) = ended(chaos(dir.path(), "", &arguments)).await;
    assert_eq!(code, Some(1), "{said}");
    assert!(said.contains("violated: worker-stays-up: the worker ended with exit code 0: bye"), "{said}");
}

#[tokio::test]
async fn hanging_commands_and_dead_letters_fail_the_run() {
    let dir = tempfile::tempdir().expect("a directory");
    let post = "curl -fsS ${QUORATE_URL%%,*}/v1/tasks -H content-type:application/json -H idempotency-key:1";
    let expiring_task = r#"{"queue": "mail", "payload": {}, "deadline": "1s"}"#;
    let load = format!("trap '' TERM; {post} -d '{expiring_task}'; {DAEMON}; sleep 600");
    let check = format!("{DAEMON}; sleep 600");
    let plan = "faults = []\nrecover_within = \"3s\"";
    let (code, said) = ended(chaos(dir.path(), plan, &["--load", &load, "--check", &check])).await;
    assert_eq!(code, Some(1), "{said}");
    let report = report(dir.path());
    assert!(violation(&report, "load-succeeds").starts_with("the load hangs: "), "{said}");
    assert!(violation(&report, "check-passes").starts_with("the check hangs: "), "{said}");
    assert!(violation(&report, "no-dead-letters").contains(" of task/"), "{said}");
    assert_eq!(running(dir.path()), [false, false]);
}

#[tokio::test]
async fn stopped_run_leaves_no_process_of_a_command() {
    let _turn = shared_turn().await;
    let child = "trap '' TERM INT; sleep 600 & echo $! >> pids";
    // After SIGKILL, only the command's process group is ended.
    for (signal, start) in [(Signal::INT, DAEMON), (Signal::TERM, DAEMON), (Signal::KILL, child)] {
        let dir = tempfile::tempdir().expect("a directory");
        let script = format!("{start}; {child}; curl -s ${{QUORATE_URL%%,*}}/v1/queues; wait");
        let mut command = chaos(dir.path(), "", &["--duration", "1h", "--load", &script, "--worker", &script]);
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let mut runner = tokio::process::Command::from(command).kill_on_drop(true).spawn().expect("it starts");
        wait_until("both commands run", PATIENCE, || async { running(dir.path()) == [true; 4] }).await;
        let pid = runner.id().and_then(|id| Pid::from_raw(id.cast_signed())).expect("it runs");
        kill_process(pid, signal).expect("it runs");
        let status = runner.wait().await.expect("it ends");
        if signal == Signal::KILL {
            wait_until("the commands end", PATIENCE, || async { running(dir.path()) == [false; 4] }).await;
        } else {
            assert_eq!((status.code(), running(dir.path())), (Some(1), vec![false; 4]));
        }
    }
}
