//! Runs the sessions that kill a node against `quorate dev` and checks the documented output.

use crate::{
    harness::{Dev, turn},
    programs::CURL,
};
use std::{path::Path, process::Command};

const SEPARATOR: &str = "----8<----";

/// A shell block and what it prints.
struct Step {
    script: String,
    expected: String,
}

fn session(file: &str) -> Vec<Step> {
    let text = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(file)).expect(file);
    let mut steps: Vec<Step> = Vec::new();
    // Text and code alternate between fences. A code block starts with its language.
    for block in text.split("```").skip(1).step_by(2) {
        let (language, body) = block.split_once('\n').expect("a language, then the block");
        match (language, steps.last_mut()) {
            ("sh", _) => steps.push(Step { script: body.to_owned(), expected: String::new() }),
            ("json" | "text", Some(step)) if step.expected.is_empty() => step.expected = body.trim().to_owned(),
            _ => {}
        }
    }
    steps
}

#[tokio::test]
async fn the_session_in_the_readme_is_true() {
    run("README.md", 2).await;
}

#[tokio::test]
async fn any_node_of_dev_replays_and_reads_an_order() {
    run("tests/sessions/dev.md", 5).await;
}

async fn run(file: &str, steps_min: usize) {
    CURL.require();
    let _turn = turn().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dev = Dev::start(&dir.path().join("quorate-data")).await;
    let http = dev.http_port;
    let steps = session(file);
    assert!(steps.len() >= steps_min, "found {} steps", steps.len());
    let script: String = steps.iter().map(|step| format!("{}\necho; echo '{SEPARATOR}'\n", step.script)).collect();
    let script = (0..3)
        .fold(script, |text, i| text.replace(&format!("127.0.0.1:{}", 8080 + i), &format!("127.0.0.1:{}", http + i)));
    let output = Command::new("sh").arg("-c").arg(&script).current_dir(dir.path()).output().expect("sh");
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    let parts: Vec<&str> = said.split(SEPARATOR).collect();
    assert_eq!(parts.len(), steps.len() + 1, "{said}");
    for (step, got) in steps.iter().zip(&parts) {
        assert_eq!(got.trim(), step.expected, "after:\n{}\n{}", step.script, String::from_utf8_lossy(&output.stderr));
    }
}
