//! A *script* is one of the user's commands during a run: its processes, its output and the verdict on it.
//!
//! Invariant: no process outlives its [`Script`].

mod output;
mod processes;

use crate::{
    local::{POLL, describe},
    refused,
    verdict::{CommandRecord, Verdict},
};
use output::Output;
use parking_lot::Mutex;
use processes::Processes;
use rustix::process::Signal;
use std::{
    os::unix::process::ExitStatusExt as _,
    path::PathBuf,
    process::{Command, ExitStatus},
    time::{Duration, Instant},
};

pub const LOAD: Role = Role { name: "load", invariant: "load-succeeds" };
pub const WORKER: Role = Role { name: "worker", invariant: "worker-stays-up" };
pub const CHECK: Role = Role { name: "check", invariant: "check-passes" };

/// Makes the shell wait for its program after SIGTERM, and end with the program's exit code.
const PASS_ON_EXIT_CODE: &str = "trap 'exit $?' TERM; ";

/// The use of a command.
#[derive(Clone, Copy)]
pub struct Role {
    name: &'static str,
    invariant: &'static str,
}

pub struct Script {
    role: Role,
    command: String,
    /// The value of `QUORATE_URL`.
    urls: String,
    /// The file in which it may list refused writes.
    refused_file: PathBuf,
    /// The output of all its starts.
    output: Output,
    processes: Mutex<Option<Processes>>,
    /// The reason why it fails the run.
    failure: Mutex<Option<String>>,
}

impl Script {
    /// A script that has not been started.
    pub fn new(role: Role, command: String, urls: &[String], refused_file: PathBuf) -> Self {
        Self {
            role,
            command,
            urls: urls.join(","),
            refused_file,
            output: Output::default(),
            processes: Mutex::default(),
            failure: Mutex::default(),
        }
    }

    /// Starts the command. If that is impossible, the script has failed.
    pub fn start(&self) {
        // In a loop, the last exit code may be that of any short command, and says nothing about the whole.
        let has_loop =
            self.command.split(|c: char| c.is_whitespace() || ";&|()<>".contains(c)).any(|word| word == "done");
        let prefix = if has_loop { "" } else { PASS_ON_EXIT_CODE };
        let mut shell = Command::new("/bin/sh");
        shell.arg("-c").arg(format!("{prefix}{}", self.command));
        // The caller's token is for another cluster. These nodes need none.
        shell.env("QUORATE_URL", &self.urls).env_remove("QUORATE_TOKEN");
        shell.env(refused::FILE_VARIABLE, &self.refused_file);
        // Python loses its buffered output at SIGTERM.
        shell.env("PYTHONUNBUFFERED", "1");
        match self.output.collect().and_then(|output| Processes::start(shell, output)) {
            Ok(processes) => *self.processes.lock() = Some(processes),
            Err(error) => self.fail(&format!("cannot be started: {error}")),
        }
    }

    /// Sends SIGTERM to all its processes.
    pub fn terminate(&self) {
        if let Some(processes) = &*self.processes.lock() {
            processes.signal(Signal::TERM);
        }
    }

    /// Sends SIGKILL to all its processes, and waits until they are gone.
    pub fn kill(&self) {
        self.processes.lock().take();
        self.output.wait_for_end();
    }

    /// The exit status of its shell. Programs that the shell has started may still run.
    pub fn status(&self) -> Option<ExitStatus> {
        self.processes.lock().as_ref().and_then(Processes::status)
    }

    /// The exit status, if the shell has failed, or if all processes have ended.
    pub fn ended(&self) -> Option<ExitStatus> {
        self.status().filter(|status| !status.success() || self.is_gone())
    }

    /// True if none of its processes runs.
    pub fn is_gone(&self) -> bool {
        self.processes.lock().as_ref().is_none_or(Processes::are_gone)
    }

    /// Waits until the condition holds. Returns false if it does not within that time.
    pub async fn wait(&self, within: Duration, condition: impl Fn(&Self) -> bool) -> bool {
        let started = Instant::now();
        while !condition(self) {
            if started.elapsed() > within {
                return false;
            }
            tokio::time::sleep(POLL).await;
        }
        true
    }

    /// Kills the script, and records that this exit status fails the run.
    pub fn fail_with(&self, status: ExitStatus) {
        let hint = match status.code() {
            Some(126) => " (a program is not executable)",
            Some(127) => " (a program was not found)",
            _ => "",
        };
        self.kill();
        let last_line = self.output.last_line().map_or_else(String::new, |line| format!(": {line}"));
        self.fail(&format!("{}{hint}{last_line}", describe(status)));
    }

    /// Kills the script, and records that it fails the run. `how` continues a sentence that begins with the script.
    pub fn fail(&self, how: &str) {
        self.kill();
        self.failure.lock().get_or_insert_with(|| format!("the {} {how}", self.role.name));
    }

    pub fn has_failed(&self) -> bool {
        self.failure.lock().is_some()
    }

    /// Kills the script, and returns the verdict on it, with its output.
    pub fn finish(&self) -> Verdict {
        self.kill();
        let mut verdict = Verdict::new(self.role.invariant);
        let failure = self.failure.lock().clone();
        verdict.expect(failure.is_none(), || failure.unwrap_or_default(), Vec::new);
        let record = CommandRecord { name: self.role.name, command: self.command.clone(), output: self.output.text() };
        verdict.with_command(record)
    }
}

/// True if SIGTERM has ended the shell, or the program that the shell has waited for.
pub fn is_terminated(status: ExitStatus) -> bool {
    let signal = Signal::TERM.as_raw();
    status.signal() == Some(signal) || status.code() == Some(128 + signal)
}

#[cfg(all(test, target_os = "linux"))]
mod tests;
