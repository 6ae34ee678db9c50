//! `quorate node` processes on this machine: for `quorate dev`, for `quorate chaos`, and for tests.
//!
//! ```text
//! dir/   data   the node's data directory
//!        log    everything that its processes have printed
//! ```
//!
//! Invariant: no process outlives its [`Node`]. Dropping it kills and reaps the process. If the parent is killed, the
//! process's stdin closes, and it drains.

use parking_lot::Mutex;
use quorate_client::node::{Client, Error, Response};
use rand::Rng as _;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fmt::Display,
    fs::{self, File},
    io::{self, Write as _},
    net::{Ipv4Addr, TcpListener, UdpSocket},
    os::unix::{
        fs::OpenOptionsExt as _,
        process::{CommandExt as _, ExitStatusExt as _},
    },
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::atomic::{AtomicU32, Ordering},
    time::{Duration, Instant},
};

/// Below the range that any system uses for outgoing connections, so none of those can take a node's port while the
/// node is down.
const PORTS: std::ops::Range<u32> = 10_000..32_000;
const PORTS_TRIED_MAX: usize = 1000;
/// Pause between two polls.
pub const POLL: Duration = Duration::from_millis(20);
/// Timeout of a question to a node that may have a fault.
pub const ASK_TIMEOUT: Duration = Duration::from_secs(3);
const LOG_LINE_CHARS_MAX: usize = 400;
/// The environment variable from which tokio reads the number of a runtime's threads.
const WORKER_THREADS: &str = "TOKIO_WORKER_THREADS";

/// One node: its addresses and files, and its process while it runs.
pub struct Node {
    pub name: String,
    /// `host:port` for the links between nodes and for gossip.
    pub listen: String,
    /// `http://host:port`
    pub url: String,
    pub dir: PathBuf,
    /// Arguments besides the name, the addresses and the data directory.
    pub options: Vec<String>,
    /// Flags whose values replace those above.
    replaced: Mutex<BTreeMap<&'static str, String>>,
    process: Mutex<Option<Child>>,
}

impl Node {
    /// A node that has not been started, with its files in `dir`. `listen` and `http` are `host:port`.
    pub fn new(name: impl Into<String>, dir: PathBuf, listen: impl Display, http: impl Display) -> Self {
        let (listen, url) = (listen.to_string(), format!("http://{http}"));
        Self {
            name: name.into(),
            listen,
            url,
            dir,
            options: Vec::new(),
            replaced: Mutex::default(),
            process: Mutex::new(None),
        }
    }

    pub fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    pub fn log(&self) -> PathBuf {
        self.dir.join("log")
    }

    /// `host:port` of its HTTP interface.
    pub fn http(&self) -> &str {
        self.url.trim_start_matches("http://")
    }

    /// The arguments of the command `quorate` that start this node.
    pub fn arguments(&self) -> Vec<String> {
        let data_dir = self.data_dir().display().to_string();
        let own =
            ["node", "--name", &self.name, "--listen", &self.listen, "--http", self.http(), "--data-dir", &data_dir];
        let mut arguments: Vec<_> = own.into_iter().map(str::to_owned).chain(self.options.iter().cloned()).collect();
        for (flag, value) in self.replaced.lock().iter() {
            if let Some(old) = arguments.iter_mut().skip_while(|argument| argument != flag).nth(1) {
                old.clone_from(value);
            }
        }
        arguments
    }

    /// Gives one of the node's flags another value, from the next start on.
    pub fn replace_argument(&self, flag: &'static str, value: impl Display) {
        self.replaced.lock().insert(flag, value.to_string());
    }

    /// Starts the process, unless it runs already. `command` runs the binary; the node's arguments and then `more` are
    /// added to it.
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn start(&self, mut command: Command, more: &[&str]) -> io::Result<()> {
        let mut process = self.process.lock();
        if process.is_some() {
            return Ok(());
        }
        let log = File::options().create(true).append(true).open(self.log())?;
        command.args(self.arguments()).arg("--drain-on-stdin-eof").args(more);
        // Ctrl-C reaches a whole process group. Only this process may stop the nodes.
        command.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log).process_group(0);
        *process = Some(command.spawn()?);
        Ok(())
    }

    /// The id of the process, until its end has been noticed.
    pub fn pid(&self) -> Option<u32> {
        self.process.lock().as_ref().map(Child::id)
    }

    /// Sends SIGKILL and waits until the process is gone.
    pub fn kill9(&self) {
        if let Some(mut child) = self.process.lock().take() {
            // Both calls fail only if the process has already ended. SIGKILL also ends a stopped process.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Closes the process's stdin: it drains, without a delay for load balancers.
    pub fn drain(&self) {
        if let Some(child) = self.process.lock().as_mut() {
            child.stdin = None;
        }
    }

    /// SIGSTOP: the process keeps its ports and connections, and does nothing.
    ///
    /// Waits until all its threads have stopped. They can go on writing files for a moment after the signal is sent.
    pub fn pause(&self) {
        let process = self.process.lock();
        let Some(pid) = process.as_ref().map(Pid::from_child) else { return };
        // NOWAIT leaves an exit status to `ended`.
        let events = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        // Both calls fail only if the process has ended.
        let _ = kill_process(pid, Signal::STOP);
        let _ = rustix::io::retry_on_intr(|| waitid(WaitId::Pid(pid), events));
    }

    /// SIGCONT.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// Sends a signal to the process, if there is one. The process is not reaped meanwhile, so no other process can
    /// have its id.
    pub fn signal(&self, signal: Signal) {
        let process = self.process.lock();
        if let Some(pid) = process.as_ref().map(Pid::from_child) {
            // Fails only if the process has ended.
            let _ = kill_process(pid, signal);
        }
    }

    /// The exit status, returned once.
    pub fn ended(&self) -> Option<ExitStatus> {
        let mut process = self.process.lock();
        let ended = process.as_mut().and_then(|child| child.try_wait().ok().flatten());
        if ended.is_some() {
            process.take();
        }
        ended
    }

    /// Waits until the process has ended, for any reason.
    ///
    /// # Errors
    /// It is still running after this time.
    pub async fn ended_within(&self, within: Duration) -> Result<ExitStatus, String> {
        let started = Instant::now();
        loop {
            if let Some(status) = self.ended() {
                return Ok(status);
            }
            if started.elapsed() > within {
                return Err(format!("{} is still running after {within:?}", self.name));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Waits until the node reports that it is ready.
    ///
    /// # Errors
    /// It is not ready within that time, or its process has ended.
    pub async fn ready_within(&self, within: Duration) -> Result<(), String> {
        let started = Instant::now();
        loop {
            if self.get("/readyz").await.is_ok_and(|answer| answer.is_success()) {
                return Ok(());
            }
            if let Some(status) = self.ended() {
                return Err(format!("{} {} before it was ready: {}", self.name, describe(status), self.last_words()));
            }
            if started.elapsed() > within {
                return Err(format!("{} was not ready within {within:?}: {}", self.name, self.last_words()));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// A client with its own connection.
    pub fn client(&self) -> Client {
        Client::new(&self.url).expect("a node has a valid address")
    }

    /// Sends a GET on a new connection. An answer of any status is `Ok`.
    ///
    /// # Errors
    /// The node did not answer.
    pub async fn get(&self, path: &str) -> Result<Response, Error> {
        self.client().with_timeout(ASK_TIMEOUT).get(path).await
    }

    /// The whole log. Empty if it cannot be read.
    pub fn log_text(&self) -> String {
        fs::read(self.log()).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default()
    }

    /// The last line of the log that is not empty.
    pub fn last_words(&self) -> String {
        let text = self.log_text();
        let last = text.lines().map(str::trim).rfind(|line| !line.is_empty()).unwrap_or("its log is empty");
        last.chars().take(LOG_LINE_CHARS_MAX).collect()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill9();
    }
}

/// Describes an exit status, as in "was killed by signal 9".
pub fn describe(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("ended with exit code {code}"),
        (_, Some(signal)) => format!("was killed by signal {signal}"),
        _ => "ended".into(),
    }
}

/// A command for one of `nodes` nodes on this machine. Each gets its share of the cores: more threads would only cost
/// context switches. It gets two at least, because a single worker hands each decision to another thread. A number of
/// threads that the user has set takes precedence.
pub fn command(program: impl AsRef<OsStr>, nodes: usize) -> Command {
    let mut command = Command::new(program);
    if std::env::var_os(WORKER_THREADS).is_none() {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        command.env(WORKER_THREADS, (cores / nodes.max(1)).max(2).to_string());
    }
    command
}

/// Hides this process's `QUORATE_…` variables from a command, so that they do not configure it.
pub fn without_settings(mut command: Command) -> Command {
    let names = std::env::vars_os().map(|(name, _)| name);
    names.filter(|name| name.to_string_lossy().starts_with("QUORATE_")).for_each(|name| {
        command.env_remove(name);
    });
    // The gateway and the receivers of a trial are on this machine, where no proxy reaches them.
    command.env("NO_PROXY", "127.0.0.0/8,localhost");
    command
}

/// Creates a random secret for the links between nodes, readable by this user only. Keeps an existing one.
///
/// # Errors
/// The file cannot be written.
pub fn create_secret(path: &Path) -> io::Result<()> {
    let mut bytes = [0; 32];
    rand::rng().fill_bytes(&mut bytes);
    let text: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    match File::options().write(true).create_new(true).mode(0o600).open(path) {
        Ok(mut file) => writeln!(file, "{text}"),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(error),
    }
}

/// A port that is free for TCP and UDP on all these hosts. This process never gets the same port twice. Another process
/// could take it before it is used.
///
/// # Errors
/// No port is free.
pub fn free_port(hosts: &[Ipv4Addr]) -> io::Result<u16> {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    // Processes that run at the same time begin their search at different ports.
    let from = std::process::id().wrapping_mul(997);
    let next = || from.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)) % (PORTS.end - PORTS.start);
    let candidates = std::iter::repeat_with(|| (PORTS.start + next()) as u16);
    let is_free = |port: &u16| {
        let mut hosts = hosts.iter().map(|host| (*host, *port));
        hosts.all(|address| TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok())
    };
    let none = || io::Error::new(io::ErrorKind::AddrNotAvailable, format!("no port is free on {hosts:?}"));
    candidates.take(PORTS_TRIED_MAX).find(is_free).ok_or_else(none)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_process_has_stopped_when_pause_returns() {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::new("n1", dir.path().to_owned(), "unused", "unused");
        let mut waits_for_input = Command::new("sh");
        waits_for_input.args(["-c", "read line"]);
        node.start(waits_for_input, &[]).unwrap();
        let status = format!("/proc/{}/status", node.pid().unwrap());
        for _ in 0..1000 {
            node.pause();
            assert!(fs::read_to_string(&status).unwrap().contains("T (stopped)"));
            node.resume();
        }

        node.signal(Signal::KILL);
        node.pause();
        assert_eq!(node.ended().and_then(|status| status.signal()), Some(Signal::KILL.as_raw()));
    }
}
