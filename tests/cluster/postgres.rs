//! A real PostgreSQL server for one test, with the database `shop` and its owner `shop`. Queries go through `psql`.
#![allow(dead_code, reason = "not every scenario uses every tool")]

use crate::harness::{PATIENCE, free_ports, wait_until};
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, geteuid, kill_process};
use std::{
    env, fs,
    os::unix::{
        fs::{PermissionsExt, chown},
        process::CommandExt,
    },
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};
use tempfile::TempDir;

pub const PASSWORD: &str = "s3cret-of-the-shop";
/// PostgreSQL does not run as root.
const NOBODY: u32 = 65_534;

pub struct Postgres {
    dir: TempDir,
    port: u16,
    process: Mutex<Option<Child>>,
}

impl Postgres {
    pub async fn start() -> Self {
        // Not in `TMPDIR`: another user must reach it, and the path of a socket must be short.
        let dir = tempfile::tempdir_in("/tmp").expect("a temporary directory");
        give_to_server(dir.path());
        let server = Self { dir, port: free_ports(1)[0], process: Mutex::new(None) };
        let mut initdb = server.as_server("initdb");
        initdb.args(["--pgdata=data", "--username=postgres", "--encoding=UTF8", "--locale=C", "--no-sync"]);
        succeed(initdb.args(["--auth-local=trust", "--auth-host=scram-sha-256"])).expect("initdb");
        server.restart().await;
        let mut psql = server.client("psql", "postgres");
        psql.args(["-c", &format!("CREATE USER shop PASSWORD '{PASSWORD}'"), "-c", "CREATE DATABASE shop OWNER shop"]);
        succeed(&mut psql).expect("creating the database");
        server
    }

    /// The URL of the database `shop`, with the password.
    pub fn url(&self) -> String {
        format!("postgresql://shop:{PASSWORD}@127.0.0.1:{}/shop", self.port)
    }

    /// Runs SQL as the superuser. The rows are lines, with `|` between the columns.
    #[track_caller]
    pub fn sql(&self, sql: &str) -> String {
        self.try_sql("shop", sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    pub fn try_sql(&self, database: &str, sql: &str) -> Result<String, String> {
        succeed(self.client("psql", database).args(["--no-psqlrc", "--no-align", "--tuples-only", "-c", sql]))
    }

    /// Waits until the query has this result. Its tables may not exist yet.
    pub async fn wait_for(&self, sql: &str, result: &str) {
        let has_result = || async { self.try_sql("shop", sql).is_ok_and(|found| found == result) };
        wait_until(&format!("`{sql}` gives {result:?}"), PATIENCE, has_result).await;
    }

    /// All data of the database, as text.
    pub fn dump(&self) -> String {
        succeed(&mut self.client("pg_dump", "shop")).expect("pg_dump")
    }

    /// SIGKILL for the main process. The others end when they notice it.
    pub fn kill9(&self) {
        self.end(Signal::KILL);
    }

    /// Starts the server, and waits until it has recovered.
    pub async fn restart(&self) {
        wait_until("PostgreSQL accepts queries", PATIENCE, || async {
            let mut process = self.process.lock();
            // It ends at once while processes of a killed server are left.
            if process.as_mut().is_none_or(|child| child.try_wait().expect("its status").is_some()) {
                let mut command = self.as_server("postgres");
                command.args(["-D", "data", "-h", "127.0.0.1", "-p", &self.port.to_string(), "-c", "fsync=off", "-k"]);
                command.arg(self.dir.path()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
                *process = Some(command.spawn().expect("starting postgres"));
            }
            self.try_sql("postgres", "SELECT 1").is_ok()
        })
        .await;
    }

    /// Restarts the server with this certificate. It then refuses connections without TLS.
    pub async fn require_tls(&self, certificate: &Path, key: &Path) {
        let data = self.dir.path().join("data");
        for (from, name) in [(certificate, "server.crt"), (key, "server.key")] {
            fs::copy(from, data.join(name)).expect("copying");
            fs::set_permissions(data.join(name), fs::Permissions::from_mode(0o600)).expect("permissions");
            give_to_server(&data.join(name));
        }
        fs::write(data.join("pg_hba.conf"), "local all all trust\nhostssl all all all scram-sha-256\n")
            .expect("writing");
        self.sql("ALTER SYSTEM SET ssl = on");
        self.end(Signal::INT);
        self.restart().await;
    }

    fn end(&self, signal: Signal) {
        let Some(mut child) = self.process.lock().take() else { return };
        if child.try_wait().is_ok_and(|status| status.is_none()) {
            let _ = kill_process(Pid::from_child(&child), signal);
        }
        let _ = child.wait();
    }

    fn as_server(&self, program: &str) -> Command {
        let mut command = command(program);
        command.current_dir(self.dir.path());
        if geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }

    fn client(&self, program: &str, database: &str) -> Command {
        let mut command = command(program);
        command.args(["-U", "postgres", "-d", database, "-p", &self.port.to_string(), "-h"]).arg(self.dir.path());
        command.env("PGCLIENTENCODING", "UTF8");
        command
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.end(Signal::QUIT);
    }
}

/// A program of the server's package, without the user's settings. Debian keeps these programs out of `PATH`.
fn command(program: &str) -> Command {
    let debian = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let mut folders: Vec<PathBuf> = debian.map(|version| version.path().join("bin")).collect();
    folders.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    let folder = folders.iter().find(|folder| folder.join("initdb").is_file());
    let folder = folder.expect("this test needs PostgreSQL's `initdb` (Debian: apt-get install postgresql)");
    let mut command = Command::new(folder.join(program));
    command.env_clear();
    command
}

fn give_to_server(path: &Path) {
    if geteuid().is_root() {
        chown(path, Some(NOBODY), Some(NOBODY)).expect("changing the owner");
    }
}

/// The output of the command, or its error message.
fn succeed(command: &mut Command) -> Result<String, String> {
    let output = command.stdin(Stdio::null()).output().map_err(|error| error.to_string())?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned()),
        false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
    }
}
