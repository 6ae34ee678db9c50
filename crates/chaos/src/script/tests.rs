use super::*;

const PATIENCE: Duration = Duration::from_secs(60);

/// Starts the command, and waits until it has printed a line.
async fn started(command: &str) -> Script {
    let script = Script::new(LOAD, command.to_owned(), &["http://a".into(), "http://b".into()], PathBuf::new());
    script.start();
    assert!(script.wait(PATIENCE, |script| script.output.text().contains('\n')).await, "{command}");
    script
}

async fn status_after_sigterm(command: &str) -> ExitStatus {
    let script = started(command).await;
    script.terminate();
    assert!(script.wait(PATIENCE, Script::is_gone).await, "{command}");
    script.status().expect("it has ended")
}

#[tokio::test]
async fn exit_code_after_sigterm_is_that_of_the_program() {
    for code in [0, 3] {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("trap 'exit {code}' TERM; echo up; while :; do sleep 0.05; done")).unwrap();
        let status = status_after_sigterm(&format!("cd . && sh {}", file.path().display())).await;
        assert_eq!(status.code(), Some(code));
    }
    assert!(is_terminated(status_after_sigterm("sh -c 'echo up; exec sleep 600'").await));
    assert!(is_terminated(status_after_sigterm("echo up; while :; do false; done").await));
}

#[tokio::test]
async fn process_that_has_left_the_group_and_its_parent_is_killed() {
    let script = started("(setsid sh -c 'echo $$; exec sleep 600' &)").await;
    let stat = format!("/proc/{}/stat", script.output.text().trim());
    assert!(script.wait(PATIENCE, |script| script.status().is_some()).await);
    assert_eq!(script.ended(), None, "a script with a running process has not ended");
    drop(script);
    let stat = std::fs::read_to_string(stat).unwrap_or_default();
    // A killed process has this flag as soon as it runs no code of its own, a moment before it is a zombie.
    const PF_EXITING: u32 = 4;
    let flags = stat.split(' ').nth(8).map(|flags| flags.parse::<u32>().expect("the flags of the process"));
    assert!(flags.is_none_or(|flags| flags & PF_EXITING != 0), "{stat}");
}

#[tokio::test]
async fn long_output_keeps_its_beginning_and_its_end_without_colours() {
    let script = started(r"echo $QUORATE_URL; seq 200000; printf '\033[31mred\033[0m\a\n' >&2").await;
    assert!(script.wait(PATIENCE, Script::is_gone).await);
    script.kill();
    let text = script.output.text();
    assert!(text.starts_with("http://a,http://b\n1\n") && text.ends_with("\n200000\nred\n"));
    assert!(text.contains(" bytes are left out]") && text.len() < 65 << 10);
}
