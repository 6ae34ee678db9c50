//! Runs the README's session against `quorate dev` and checks the documented output.

use crate::{
    harness::{Dev, turn},
    programs::CURL,
};
use std::{path::Path, process::Command};

const SEPARATOR: &str = "----8<----";

/// A shell block of the README and what it prints.
struct Step {
    script: String,
    expected: String,
}

fn session() -> Vec<Step> {
    let readme = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("README.md")).expect("README.md");
    let mut steps: Vec<Step> = Vec::new();
    // Text and code alternate between fences. A code block starts with its language.
    for block in readme.split("```").skip(1).step_by(2) {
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
    CURL.require();
    let _turn = turn().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dev = Dev::start(&dir.path().join("quorate-data")).await;
    let http = dev.http_port;
    let steps = session();
    assert!(steps.len() >= 5, "found {} steps", steps.len());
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
