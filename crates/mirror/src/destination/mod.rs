//! The database that gets the copy. Its settings mean what they mean in libpq, the library of `psql`.
//!
//! ```text
//! --to, service file, environment ─▶ settings ─▶ for each host: socket ─▶ TLS ─▶ login ─▶ connection
//! ```
//!
//! The driver gets a stream that is already open and encrypted, because it knows only a part of libpq's settings.
//! It also hides its socket, which `requirepeer` and `require_auth` need. Linking libpq would make the program depend
//! on that library and on OpenSSL.
//!
//! Small differences from libpq, beyond those in the manual:
//! - Among several hosts, standbys are skipped, and the next host is tried after a refused login.
//! - Without a host, the socket is in `/var/run/postgresql`, or in `/tmp` if that directory does not exist.
//! - `requirepeer` knows only the users in `/etc/passwd`.
//! - Without `connect_timeout`, a connection may take 5 s, and 30 s together with the login.
//! - Keepalives go out every 10 s by default. On Linux, a connection ends after 30 s without an acknowledgement.

mod hosts;
mod login;
mod password_file;
mod service_file;
mod settings;
mod syntax;
#[cfg(test)]
mod tests;
mod tls;
mod wire;

use crate::error::{Error, Setback};
use hosts::{Address, Host, Sockets};
use login::Login;
use rand::seq::SliceRandom;
use settings::{Environment, Settings};
use std::{env, fmt, path::PathBuf, time::Duration};
use tls::{Mode, Tls};
use tokio_postgres::Client;
use wire::Transport;

/// Timeout for opening a socket, unless `connect_timeout` is set.
const SOCKET_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for connecting and logging in at one address, unless `connect_timeout` is set.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// A PostgreSQL database. It is displayed as `host:port/database`, without the credentials.
pub struct Destination {
    /// Never empty.
    hosts: Vec<Host>,
    is_shuffled: bool,
    connect_timeout: Option<Duration>,
    sockets: Sockets,
    tls: Tls,
    login: Login,
}

/// A connection to a server that accepts writes.
pub(crate) struct Connection {
    pub client: Client,
    /// The server's process for this connection. It is `None` behind a pool, where each transaction may get another.
    pub pid: Option<i32>,
    /// The major version of the server.
    pub version: i32,
    /// `host:port/database`
    pub name: String,
}

/// The progress of TLS in one attempt to connect.
enum Encryption {
    None,
    Offered,
    Established,
}

impl Destination {
    /// Reads what `psql` takes as a database: a URL such as `postgresql://user@host:5432/database?sslmode=verify-full`,
    /// pairs such as `host=db dbname=shop`, or a name. libpq's service files and environment variables supply the
    /// settings that `url` lacks. `password` takes the place of the variable `PGPASSWORD`. Unlike in libpq, the default
    /// of `sslmode` is `verify-full` if a host is another machine.
    ///
    /// # Errors
    /// [`Error::Usage`], which names the setting and does not quote the URL.
    pub fn parse(url: &str, password: Option<&str>) -> Result<Self, Error> {
        Self::parse_in(url, &|name| match (name, password) {
            ("PGPASSWORD", Some(password)) => Some(password.into()),
            ("HOME", _) => env::home_dir().map(PathBuf::into_os_string),
            _ => env::var_os(name),
        })
    }

    fn parse_in(url: &str, environment: Environment<'_>) -> Result<Self, Error> {
        let settings = Settings::collect(url, environment)?;
        let hosts = Host::all(&settings)?;
        let connect_timeout = settings.number("connect_timeout")?.map(|seconds| match seconds {
            0 => Duration::MAX,
            _ => Duration::from_secs(seconds.max(2).into()),
        });
        Ok(Self {
            is_shuffled: settings.choice("load_balance_hosts", &["disable", "random"])? == Some("random"),
            connect_timeout,
            sockets: Sockets::new(&settings)?,
            tls: Tls::new(&settings, &hosts)?,
            login: Login::new(&settings)?,
            hosts,
        })
    }

    /// Connects to the first host that accepts writes. If none does, a refusal counts more than an outage.
    pub(crate) async fn connect(&self) -> Result<Connection, Setback> {
        let mut failures = Vec::new();
        for host in self.in_order(self.hosts.iter().collect()) {
            let addresses = host.addresses().await.unwrap_or_else(|setback| {
                failures.push(setback);
                Vec::new()
            });
            for address in self.in_order(addresses) {
                let timeout = self.connect_timeout.unwrap_or(LOGIN_TIMEOUT);
                match tokio::time::timeout(timeout, Box::pin(self.connect_at(host, &address))).await {
                    Ok(Ok(connection)) => return Ok(connection),
                    Ok(Err(setback)) => failures.push(setback),
                    Err(_) => failures.push(Setback::Down(format!("PostgreSQL at {host} does not respond"))),
                }
            }
        }
        let worst = failures.into_iter().min_by_key(|setback| !matches!(setback, Setback::Fatal(_)));
        Err(worst.unwrap_or_else(|| Setback::Down("PostgreSQL's host has no address".into())))
    }

    fn in_order<T>(&self, mut items: Vec<T>) -> Vec<T> {
        if self.is_shuffled {
            items.shuffle(&mut rand::rng());
        }
        items
    }

    /// With `sslmode=prefer` or `allow`, a failed attempt is followed by one with the other encryption.
    async fn connect_at(&self, host: &Host, address: &Address) -> Result<Connection, Setback> {
        let mode = if host.is_socket() { Mode::Disable } else { self.tls.mode };
        let mut encryption = Encryption::None;
        let first = match self.attempt(host, address, mode >= Mode::Prefer, &mut encryption).await {
            Ok(connection) => return Ok(connection),
            Err(setback) => setback,
        };
        // A server that is only busy or starting is no reason to give up the encryption.
        let with_tls = match (mode, &encryption, &first) {
            (Mode::Allow, _, Setback::Fatal(_)) => true,
            // psql may accept a certificate that rustls refuses, and would then keep the encryption.
            (Mode::Prefer, Encryption::Offered, _) if self.tls.checks_server() => return Err(first),
            (Mode::Prefer, Encryption::Offered, _) | (Mode::Prefer, Encryption::Established, Setback::Fatal(_)) => {
                false
            }
            _ => return Err(first),
        };
        self.attempt(host, address, with_tls, &mut encryption).await.map_err(|second| match (first, second) {
            (Setback::Fatal(first), Setback::Fatal(second)) if first != second => {
                Setback::refused(format!("{first}. Then, {} TLS: {second}", if with_tls { "with" } else { "without" }))
            }
            (Setback::Fatal(_), second) => second,
            (first, _) => first,
        })
    }

    /// Records in `encryption` how far TLS has got.
    async fn attempt(
        &self,
        host: &Host,
        address: &Address,
        with_tls: bool,
        encryption: &mut Encryption,
    ) -> Result<Connection, Setback> {
        let mut socket = self.sockets.open(host, address, self.connect_timeout.unwrap_or(SOCKET_TIMEOUT)).await?;
        let transport = if with_tls && self.tls.request(&mut socket, host).await? {
            *encryption = Encryption::Offered;
            self.tls.handshake(socket, host).await.inspect(|_| *encryption = Encryption::Established)?
        } else {
            Transport { stream: socket, end_point: None, has_certificate: false }
        };
        self.tls.check_client_certificate(&transport)?;
        self.login.log_in(transport, host).await.map_err(|setback| match &self.tls.missing_certificate {
            Some(file) => setback.with_hint(&format!("the file {} of sslcert does not exist", file.display())),
            None => setback,
        })
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts: Vec<String> = self.hosts.iter().map(Host::to_string).collect();
        write!(f, "{}/{}", hosts.join(","), self.login.database)
    }
}

impl fmt::Debug for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Destination({self})")
    }
}
