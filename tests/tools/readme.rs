//! Runs a session that kills a node of `quorate dev`, and checks its output. `tests/docs/tutorials/run` follows the README.

use crate::{
    documented,
    harness::{Dev, turn},
    programs::CURL,
};
use std::process::Command;

const SEPARATOR: &str = "----8<----";

#[tokio::test]
async fn any_node_of_dev_replays_and_reads_an_order() {
    run("tests/docs/sessions/dev.md", 5).await;
}

async fn run(file: &str, steps_min: usize) {
    CURL.require();
    let _turn = turn().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dev = Dev::start(&dir.path().join("quorate-data")).await;
    let http = dev.http_port;
    let steps = documented::whole(file);
    assert!(steps.len() >= steps_min, "found {} steps", steps.len());
    let script: String = steps.iter().map(|(script, _)| format!("{script}\necho; echo '{SEPARATOR}'\n")).collect();
    let script = (0..3)
        .fold(script, |text, i| text.replace(&format!("127.0.0.1:{}", 8080 + i), &format!("127.0.0.1:{}", http + i)));
    let output = Command::new("sh").arg("-c").arg(&script).current_dir(dir.path()).output().expect("sh");
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    let parts: Vec<&str> = said.split(SEPARATOR).collect();
    assert_eq!(parts.len(), steps.len() + 1, "{said}");
    let errors = String::from_utf8_lossy(&output.stderr);
    for ((script, shown), printed) in steps.iter().zip(&parts) {
        assert!(shown.matches(printed), "{script}\nprinted: {printed}\nshown: {shown:?}\n{errors}");
    }
}
