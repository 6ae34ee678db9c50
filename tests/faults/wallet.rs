//! examples/wallet.rs passes `chaos` with its own load.

use crate::{harness::shared_turn, support::examples::example};
use std::fs;
use tokio::process::Command;

#[tokio::test]
async fn no_command_is_lost_or_repeated() {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join("chaos.py"), include_str!("../../examples/wallet_chaos.py")).expect("a copy");
    let mut command = Command::new(example("wallet").await);
    command.current_dir(dir.path()).env("TMPDIR", dir.path()).kill_on_drop(true);
    command.args(["chaos", "--duration", "10s", "--seed", "1"]);
    command.args(["--load", "python3 chaos.py load", "--check", "python3 chaos.py check"]);
    let _turn = shared_turn().await;
    let output = command.output().await.expect("it runs");
    assert!(output.status.success(), "{output:?}");
}
