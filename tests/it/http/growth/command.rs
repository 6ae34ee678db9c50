//! `quorate grow` against a move that waits. `tests/cluster/grow.rs` runs it against real nodes.

use super::*;
use crate::http::{hold::serve, tasks::quorate};
use rustix::process::{Pid, Signal, kill_process};
use std::process::Stdio;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, BufReader},
    process::{Child, ChildStderr, Command},
    time::timeout,
};

/// A running `quorate grow --shards 4`.
struct Following {
    process: Child,
    stderr: BufReader<ChildStderr>,
    said: String,
}

impl Following {
    /// Returns once the command has shown a problem of the move.
    async fn start(url: &str) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.args(["grow", "--shards", "4", "--url", url]).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut process = command.kill_on_drop(true).spawn().expect("it runs");
        let (mut stderr, mut said) = (BufReader::new(process.stderr.take().expect("piped")), String::new());
        let shows_problem = async {
            while !said.contains("problem: ") {
                let bytes = stderr.read_line(&mut said).await.expect("text");
                assert_ne!(bytes, 0, "it has ended: {said}");
            }
        };
        timeout(PATIENCE, shows_problem).await.expect("it shows the problem");
        Self { process, stderr, said }
    }

    fn interrupt(&self) {
        let pid = self.process.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)).expect("it runs");
        kill_process(pid, Signal::INT).expect("it is a child of this test");
    }

    /// The exit code, and all of stderr.
    async fn end(mut self) -> (Option<i32>, String) {
        timeout(PATIENCE, self.stderr.read_to_string(&mut self.said)).await.expect("it ends").expect("text");
        (self.process.wait().await.expect("it has ended").code(), self.said)
    }
}

async fn assert_shows(url: &str, arguments: &[&str], expected_code: i32, expected: &str) {
    let (code, shown, error) = quorate(url, arguments).await;
    let output = if expected_code == 0 { &shown } else { &error };
    assert!(code == Some(expected_code) && output.contains(expected), "{arguments:?}: {code:?} {shown}{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn command_follows_a_move_until_an_interrupt_a_cancel_or_the_switch() {
    let shop = start(1).await;
    let (url, serving) = serve(&shop).await;
    assert_shows(&url, &["grow"], 2, "--shards").await;
    assert_shows(&url, &["grow", "--cancel", "--dry-run"], 2, "--dry-run").await;
    assert_shows(&url, &["grow", "--shards", "3"], 1, "multiple").await;
    assert_shows(&url, &["grow", "--cancel"], 1, "conflict").await;
    assert_shows(&url, &["grow", "--shards", "4", "--dry-run"], 0, "DISK NEEDED").await;
    assert_eq!(read(&shop, GROWTH).await["move"], Value::Null);

    let brake = Brake::apply(&shop, "command").await;
    let following = Following::start(&url).await;
    following.interrupt();
    let (code, said) = following.end().await;
    assert!(
        code == Some(1) && said.contains("backlog") && said.contains("goes on") && !said.contains("feed"),
        "{said}"
    );
    assert_shows(&url, &["status"], 0, "to 4 shards").await;

    shop.send("PUT", "/admin/v1/feed").json(&json!({"types": ["document"]})).await_answer().await.is(200);
    let following = Following::start(&url).await;
    assert_shows(&url, &["grow", "--cancel"], 0, "keeps its 2 shards").await;
    let (code, said) = following.end().await;
    let reason = read(&shop, GROWTH).await["cancelled"].as_str().expect("a reason").to_owned();
    assert!(code == Some(1) && said.contains("the feed is on") && said.contains(&reason), "{said}");

    let following = Following::start(&url).await;
    brake.release();
    let (code, said) = following.end().await;
    assert_eq!(code, Some(0), "{said}");
    assert_shows(&url, &["grow", "--shards", "4", "--json"], 0, r#""shards":4"#).await;
    serving.abort();
    shop.stop().await;
}
