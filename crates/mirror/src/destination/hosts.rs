//! The hosts of a destination, and sockets to them.

use super::{settings::Settings, wire::Stream};
use crate::error::{Error, Setback};
use socket2::{SockRef, TcpKeepalive};
use std::{
    fmt, fs, io,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::net::{TcpStream, UnixStream, lookup_host};

const DEFAULT_PORT: u16 = 5432;
/// By default, a connection ends if the server's machine does not acknowledge packets for this long.
const SILENCE_MAX_MS: u32 = 30_000;
const KEEPALIVE_SECONDS: u32 = 10;

pub(super) struct Host {
    /// A name, an IP address, or the directory of a socket. It is empty if only `hostaddr` is set.
    pub name: String,
    hostaddr: Option<IpAddr>,
    pub port: u16,
}

pub(super) enum Address {
    Tcp(SocketAddr),
    Socket(PathBuf),
}

/// The options of new sockets. `None` leaves the default of the system.
pub(super) struct Sockets {
    keepalive: Option<TcpKeepalive>,
    #[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only Linux has this option"))]
    silence_max: Option<Duration>,
    /// The user who must run the server behind a Unix socket.
    peer: Option<String>,
}

impl Host {
    /// Returns at least one host.
    pub fn all(settings: &Settings) -> Result<Vec<Self>, Error> {
        let list = |name| settings.text(name).map(|text| text.split(',').map(String::from).collect::<Vec<_>>());
        let (names, hostaddrs, ports) = (list("host"), list("hostaddr"), list("port").unwrap_or_default());
        let count = names.as_ref().or(hostaddrs.as_ref()).map_or(1, Vec::len);
        let [names, hostaddrs] = [names, hostaddrs].map(|list| list.unwrap_or_else(|| vec![String::new(); count]));
        if hostaddrs.len() != count {
            return Err(settings.refuse("hostaddr", "it needs one address for each host"));
        }
        if ports.len() > 1 && ports.len() != count {
            return Err(settings.refuse("port", "it needs one number, or one for each host"));
        }
        let mut hosts = Vec::new();
        for (index, (name, hostaddr)) in names.into_iter().zip(hostaddrs).enumerate() {
            let port = match ports.get(index).or(ports.first()).map_or("", |port| port.trim()) {
                "" => Some(DEFAULT_PORT),
                port => port.parse().ok().filter(|port| *port > 0),
            };
            let port = port.ok_or_else(|| settings.refuse("port", "it must be a number from 1 to 65535"))?;
            let hostaddr = (!hostaddr.is_empty()).then(|| hostaddr.parse()).transpose();
            let hostaddr = hostaddr.map_err(|_| settings.refuse("hostaddr", "it must be an IP address"))?;
            let name = if name.is_empty() && hostaddr.is_none() { default_directory().into() } else { name };
            hosts.push(Self { name, hostaddr, port });
        }
        Ok(hosts)
    }

    pub fn is_socket(&self) -> bool {
        self.hostaddr.is_none() && self.name.starts_with(['/', '@'])
    }

    /// True for a socket and for loopback. No name but `localhost` counts, because its address can change.
    pub fn is_local(&self) -> bool {
        match self.hostaddr.or_else(|| self.name.parse().ok()) {
            Some(address) => address.to_canonical().is_loopback(),
            None => self.is_socket() || self.name.eq_ignore_ascii_case("localhost"),
        }
    }

    /// The name under which the password file lists this host.
    pub fn name_for_password(&self) -> String {
        if self.name == default_directory() { "localhost".into() } else { self.name_or_address() }
    }

    pub async fn addresses(&self) -> Result<Vec<Address>, Setback> {
        if let Some(address) = self.hostaddr {
            return Ok(vec![Address::Tcp((address, self.port).into())]);
        }
        if self.is_socket() {
            // Linux marks the name of an abstract socket with a zero byte.
            let directory = self.name.strip_prefix('@').map_or_else(|| self.name.clone(), |name| format!("\0{name}"));
            return Ok(vec![Address::Socket(format!("{directory}/.s.PGSQL.{}", self.port).into())]);
        }
        let found = lookup_host((self.name.as_str(), self.port)).await.map_err(|error| self.down(&error))?;
        Ok(found.map(Address::Tcp).collect())
    }

    pub fn down(&self, error: &io::Error) -> Setback {
        Setback::Down(format!("PostgreSQL at {self}: {error}"))
    }

    fn name_or_address(&self) -> String {
        self.hostaddr.filter(|_| self.name.is_empty()).map_or_else(|| self.name.clone(), |address| address.to_string())
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.name_or_address(), self.port)
    }
}

impl Sockets {
    pub fn new(settings: &Settings) -> Result<Self, Error> {
        let positive = |name, default| settings.number(name).map(|set| Some(set.unwrap_or(default)).filter(|n| *n > 0));
        let mut keepalive = TcpKeepalive::new();
        if let Some(seconds) = positive("keepalives_idle", KEEPALIVE_SECONDS)? {
            keepalive = keepalive.with_time(Duration::from_secs(seconds.into()));
        }
        if let Some(seconds) = positive("keepalives_interval", KEEPALIVE_SECONDS)? {
            keepalive = keepalive.with_interval(Duration::from_secs(seconds.into()));
        }
        if let Some(count) = positive("keepalives_count", 0)? {
            keepalive = keepalive.with_retries(count);
        }
        Ok(Self {
            keepalive: positive("keepalives", 1)?.map(|_| keepalive),
            silence_max: positive("tcp_user_timeout", SILENCE_MAX_MS)?.map(|ms| Duration::from_millis(ms.into())),
            peer: settings.text("requirepeer"),
        })
    }

    pub async fn open(&self, host: &Host, address: &Address, timeout: Duration) -> Result<Box<dyn Stream>, Setback> {
        match address {
            Address::Tcp(address) => {
                let connected = tokio::time::timeout(timeout, TcpStream::connect(address)).await;
                let stream = connected.unwrap_or_else(|late| Err(late.into())).map_err(|error| host.down(&error))?;
                self.configure(&stream).map_err(|error| {
                    Setback::Down(format!("the system refuses a keepalives parameter or tcp_user_timeout: {error}"))
                })?;
                Ok(Box::new(stream))
            }
            Address::Socket(path) => {
                let stream = UnixStream::connect(path).await.map_err(|error| host.down(&error))?;
                if let Some(peer) = &self.peer {
                    check_peer(peer, stream.peer_cred().map_err(|error| host.down(&error))?.uid())?;
                }
                Ok(Box::new(stream))
            }
        }
    }

    fn configure(&self, stream: &TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let socket = SockRef::from(stream);
        #[cfg(target_os = "linux")]
        socket.set_tcp_user_timeout(self.silence_max)?;
        self.keepalive.as_ref().map_or(Ok(()), |keepalive| socket.set_tcp_keepalive(keepalive))
    }
}

/// Linux distributions put the socket into a directory of its own, and PostgreSQL's source puts it into `/tmp`. Any
/// user can listen in `/tmp`, so the mirror does not go there just because the server is down.
fn default_directory() -> &'static str {
    const OF_DISTRIBUTIONS: &str = "/var/run/postgresql";
    if Path::new(OF_DISTRIBUTIONS).is_dir() { OF_DISTRIBUTIONS } else { "/tmp" }
}

fn check_peer(peer: &str, uid: u32) -> Result<(), Setback> {
    let (users, uid) = (fs::read_to_string("/etc/passwd").unwrap_or_default(), uid.to_string());
    let user = users.lines().find(|line| line.split(':').nth(2) == Some(&uid)).and_then(|line| line.split(':').next());
    if user == Some(peer) {
        return Ok(());
    }
    let user = user.map_or_else(|| format!("the id {uid}, which is not in /etc/passwd"), String::from);
    Err(Setback::refused(format!("requirepeer demands the user {peer}, but PostgreSQL runs as {user}")))
}
