//! A shell, and all processes that it has started.
//!
//! They are the shell's process group. A process that has left the group is recognized by a variable in its environment.
//!
//! Invariant: they do not outlive this value. If this process is killed, a guard kills the group.

use crate::local::POLL;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, kill_process_group, waitid};
use std::{
    fs,
    io::{self, PipeWriter},
    os::unix::process::{CommandExt as _, ExitStatusExt as _},
    process::{Child, Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

/// The variable that marks the processes.
const MARK: &str = "CHAOS_COMMAND_ID";
/// Waits for the end of its stdin, and kills the process group `$0`.
const GUARD: &str = "read line; kill -s KILL -- -$0";
/// Longest wait for processes to end after SIGKILL.
const GONE_WITHIN: Duration = Duration::from_secs(5);

pub struct Processes {
    /// It is reaped last, so that no other process can get the id of its group.
    shell: Child,
    guard: Option<Child>,
    /// The entry in their environment, as `NAME=VALUE`.
    mark: String,
}

/// The fields of `/proc/PID/stat` that matter here.
struct Stat {
    pid: Pid,
    is_zombie: bool,
    group: u32,
    started_ticks: u64,
}

impl Processes {
    /// Starts the shell. Its stdout and stderr go to `output`.
    pub fn start(mut shell: Command, output: PipeWriter) -> io::Result<Self> {
        let id = format!("{:016x}", rand::random::<u64>());
        // Ctrl-C reaches a whole process group. Only this process may stop the command.
        shell.env(MARK, &id).process_group(0);
        shell.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
        let mut processes = Self { shell: shell.spawn()?, guard: None, mark: format!("{MARK}={id}") };
        let mut guard = Command::new("/bin/sh");
        guard.args(["-c", GUARD, &processes.shell.id().to_string()]).process_group(0);
        processes.guard = Some(guard.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
        Ok(processes)
    }

    /// The exit status of the shell, if it has ended.
    pub fn status(&self) -> Option<ExitStatus> {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let status = waitid(WaitId::Pid(Pid::from_child(&self.shell)), options).ok()??;
        let raw = status.exit_status().map(|code| code << 8).or(status.terminating_signal())?;
        Some(ExitStatus::from_raw(raw))
    }

    pub fn are_gone(&self) -> bool {
        self.status().is_some() && self.running().is_empty()
    }

    /// Sends a signal to each process once.
    pub fn signal(&self, signal: Signal) {
        // Both calls fail only if the processes have ended.
        let _ = kill_process_group(Pid::from_child(&self.shell), signal);
        for process in self.running().iter().filter(|process| process.group != self.shell.id()) {
            let _ = kill_process(process.pid, signal);
        }
    }

    fn running(&self) -> Vec<Stat> {
        // The `/proc` of another PID namespace has other ids. Then only the group gets signals.
        if !fs::read_link("/proc/self").is_ok_and(|own| own.as_os_str() == std::process::id().to_string().as_str()) {
            return Vec::new();
        }
        let Some(shell) = Stat::read(self.shell.id()) else { return Vec::new() };
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let all = entries.filter_map(|entry| Stat::read(entry.file_name().to_str()?.parse().ok()?));
        let candidates = all.filter(|process| !process.is_zombie && process.started_ticks >= shell.started_ticks);
        candidates.filter(|process| process.group == self.shell.id() || self.has_mark(process.pid)).collect()
    }

    fn has_mark(&self, pid: Pid) -> bool {
        let environment = fs::read(format!("/proc/{}/environ", pid.as_raw_nonzero())).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|entry| entry == self.mark.as_bytes())
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        let started = Instant::now();
        // A process outside of the group may start another one meanwhile.
        loop {
            self.signal(Signal::KILL);
            if self.are_gone() || started.elapsed() > GONE_WITHIN {
                break;
            }
            std::thread::sleep(POLL / 10);
        }
        for child in self.guard.iter_mut().chain([&mut self.shell]) {
            // Both calls fail only if the process has already ended.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Stat {
    fn read(pid: u32) -> Option<Self> {
        let bytes = fs::read(format!("/proc/{pid}/stat")).ok()?;
        let text = String::from_utf8_lossy(&bytes);
        // The fields follow the program's name, which may contain any character.
        let fields: Vec<&str> = text.rsplit_once(')')?.1.split_whitespace().collect();
        Some(Self {
            pid: Pid::from_raw(pid.try_into().ok()?)?,
            is_zombie: *fields.first()? == "Z",
            group: fields.get(2)?.parse().ok()?,
            started_ticks: fields.get(19)?.parse().ok()?,
        })
    }
}
