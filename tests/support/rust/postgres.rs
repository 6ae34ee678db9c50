//! A real PostgreSQL server for one test, with the database `shop` and its owner `shop`. Queries go through `psql`.

use super::harness::{PATIENCE, free_ports, wait_until};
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

/// The oldest and the newest version that docs/operate/sql.md names. `.ci/install.sh` installs both.
pub const OLDEST: u32 = 10;
pub const NEWEST: u32 = 18;

pub struct Postgres {
    /// The directory of its programs.
    programs: PathBuf,
    dir: TempDir,
    pub port: u16,
    process: Mutex<Option<Child>>,
}

impl Postgres {
    /// Starts the version of this system.
    pub async fn start() -> Self {
        Self::start_from(system_programs()).await
    }

    pub async fn start_version(version: u32) -> Self {
        Self::start_from(programs_of(version)).await
    }

    async fn start_from(programs: PathBuf) -> Self {
        // Not in `TMPDIR`: another user must reach it, and the path of a socket must be short.
        let dir = tempfile::tempdir_in("/tmp").expect("a temporary directory");
        give_to_server(dir.path());
        let server = Self { programs, dir, port: free_ports(1)[0], process: Mutex::new(None) };
        let mut initdb = server.as_server(&server.programs.join("initdb"));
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

    /// The directory of its socket. The server may read and write it.
    pub fn dir(&self) -> &Path {
        self.dir.path()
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

    /// Holds a lock until [`Self::unlock`], as a long transaction does.
    pub fn lock(&self, table: &str, mode: &str) {
        self.sql(&format!("BEGIN; LOCK {table} IN {mode} MODE; PREPARE TRANSACTION 'lock'"));
    }

    pub fn unlock(&self) {
        self.sql("COMMIT PREPARED 'lock'");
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
                let mut command = self.as_server(&self.programs.join("postgres"));
                command.args(["-D", "data", "-h", "127.0.0.1", "-p", &self.port.to_string(), "-c", "fsync=off"]);
                command.args(["-c", "max_prepared_transactions=1", "-k"]);
                command.arg(self.dir.path()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
                *process = Some(command.spawn().expect("starting postgres"));
            }
            self.try_sql("postgres", "SELECT 1").is_ok()
        })
        .await;
    }

    /// Restarts the server with this certificate. It then refuses connections without TLS.
    pub async fn require_tls(&self, certificate: &Path, key: &Path) {
        self.install(certificate, "server.crt");
        self.install(key, "server.key");
        self.reconfigure(&["ssl = on"], "hostssl all all all scram-sha-256").await;
    }

    /// Copies a file into the server's data directory.
    pub fn install(&self, file: &Path, name: &str) {
        let copy = self.dir.path().join("data").join(name);
        fs::copy(file, &copy).expect("copying");
        fs::set_permissions(&copy, fs::Permissions::from_mode(0o600)).expect("permissions");
        give_to_server(&copy);
    }

    /// Restarts the server with more settings, and with these lines of `pg_hba.conf` for TCP.
    pub async fn reconfigure(&self, settings: &[&str], access: &str) {
        fs::write(self.dir.path().join("data/pg_hba.conf"), format!("local all all trust\n{access}\n"))
            .expect("writing");
        for setting in settings {
            self.sql(&format!("ALTER SYSTEM SET {setting}"));
        }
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

    /// A command that runs as the server's user, in its directory.
    pub fn as_server(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.env_clear().current_dir(self.dir.path());
        if geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }

    fn client(&self, program: &str, database: &str) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command
            .env_clear()
            .args(["-U", "postgres", "-d", database, "-p", &self.port.to_string(), "-h"])
            .arg(self.dir.path());
        command.env("PGCLIENTENCODING", "UTF8");
        command
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.end(Signal::QUIT);
    }
}

/// The directory of the programs of [`OLDEST`] or [`NEWEST`].
pub fn programs_of(version: u32) -> PathBuf {
    let folder = PathBuf::from(format!("/opt/quorate-ci/postgresql-{version}/bin"));
    assert!(folder.join("initdb").is_file(), "this test needs {} (`.ci/run tools` installs it)", folder.display());
    folder
}

/// Debian keeps the server's programs out of `PATH`.
fn system_programs() -> PathBuf {
    let debian = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let mut folders: Vec<PathBuf> = debian.map(|version| version.path().join("bin")).collect();
    folders.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    let folder = folders.into_iter().find(|folder| folder.join("initdb").is_file());
    folder.expect("this test needs PostgreSQL's `initdb` (Debian: apt-get install postgresql)")
}

fn give_to_server(path: &Path) {
    if geteuid().is_root() {
        chown(path, Some(NOBODY), Some(NOBODY)).expect("changing the owner");
    }
}

/// The output of the command, or its error message.
pub fn succeed(command: &mut Command) -> Result<String, String> {
    let output = command.stdin(Stdio::null()).output().map_err(|error| error.to_string())?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned()),
        false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
    }
}
