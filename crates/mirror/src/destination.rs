//! The database that gets the copy: its URL, and connections to it.

use crate::{
    error::{Error, Setback},
    tls::{self, Verify},
};
use percent_encoding::percent_decode_str;
use std::{fmt, time::Duration};
use tokio_postgres::{
    Client, Config,
    config::{Host, SslMode},
};
use tokio_postgres_rustls::MakeRustlsConnect;

/// Timeout for connecting to one host.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for connecting and logging in, over all hosts.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// A connection ends if the server's machine does not acknowledge packets for this long.
const SILENCE_MAX: Duration = Duration::from_secs(30);
const KEEPALIVE: Duration = Duration::from_secs(10);

/// A PostgreSQL database. It is displayed as `host:port/database`, without the credentials.
pub struct Destination {
    config: Config,
    tls: MakeRustlsConnect,
}

impl Destination {
    /// Reads a URL such as `postgresql://user:password@host:5432/database?sslmode=verify-full`. `sslmode` and
    /// `sslrootcert` mean what they mean in libpq. `password` is used if the URL has none.
    ///
    /// # Errors
    /// [`Error::Usage`], which does not quote the URL.
    pub fn parse(url: &str, password: Option<&str>) -> Result<Self, Error> {
        if !url.starts_with("postgresql://") && !url.starts_with("postgres://") {
            return Err(bad("it does not start with postgresql://"));
        }
        // The driver would take a part of such a password for the host, which messages show.
        if url.split_once('@').is_some_and(|(before, after)| before.contains('?') || after.contains('@')) {
            return Err(bad("a name or a password in it needs %40 for @, and %3F for ?"));
        }
        let (address, query) = url.split_once('?').unwrap_or((url, ""));
        let (mut mode, mut authorities, mut others) = (None, None, Vec::new());
        for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
            match parameter.split_once('=') {
                Some(("sslmode", value)) => mode = Some(value),
                Some(("sslrootcert", value)) => authorities = Some(percent_decode_str(value).decode_utf8_lossy()),
                _ => others.push(parameter),
            }
        }
        let parsed = format!("{address}?{}", others.join("&")).parse::<Config>();
        let mut config = parsed.map_err(|_| bad("its port or one of its parameters is not valid"))?;
        if config.get_hosts().is_empty() {
            return Err(bad("it has no host"));
        }
        let (mode, verify) = security(mode, authorities.as_deref())?;
        config.ssl_mode(mode);
        complete(&mut config, password);
        Ok(Self { config, tls: tls::connector(verify, authorities.as_deref())? })
    }

    pub(crate) async fn connect(&self) -> Result<Client, Setback> {
        let connecting = Box::pin(self.config.connect(self.tls.clone()));
        let connected = tokio::time::timeout(LOGIN_TIMEOUT, connecting).await;
        let (client, connection) = connected.map_err(|_| Setback::Down("PostgreSQL does not answer".into()))??;
        // The task ends with the client. After an error, the client's requests fail.
        #[expect(clippy::disallowed_methods, reason = "the mirror connects again when its requests fail")]
        tokio::spawn(connection);
        Ok(client)
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.config.get_hosts().first() {
            Some(Host::Tcp(host)) => f.write_str(host)?,
            Some(Host::Unix(directory)) => write!(f, "{}", directory.display())?,
            None => {}
        }
        write!(f, ":{}", self.config.get_ports().first().unwrap_or(&5432))?;
        self.config.get_dbname().map_or(Ok(()), |name| write!(f, "/{name}"))
    }
}

impl fmt::Debug for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Destination({self})")
    }
}

fn bad(reason: &str) -> Error {
    Error::Usage(format!("--to cannot be used: {reason}; write it as postgresql://user:password@host:5432/database"))
}

fn security(mode: Option<&str>, authorities: Option<&str>) -> Result<(SslMode, Verify), Error> {
    let by_default = if authorities.is_some() { Verify::Authority } else { Verify::Nothing };
    match (mode, authorities) {
        (Some("disable"), _) => Ok((SslMode::Disable, Verify::Nothing)),
        // The authorities of the system sign for everybody, so only the name proves anything.
        (Some("verify-full"), _) | (_, Some(tls::SYSTEM)) | (Some("verify-ca"), None) => {
            Ok((SslMode::Require, Verify::AuthorityAndName))
        }
        (Some("verify-ca"), Some(_)) => Ok((SslMode::Require, Verify::Authority)),
        (Some("require"), _) => Ok((SslMode::Require, by_default)),
        (None | Some("prefer" | "allow"), _) => Ok((SslMode::Prefer, by_default)),
        (Some(_), _) => Err(bad("sslmode is disable, prefer, require, verify-ca or verify-full")),
    }
}

/// Sets what the URL leaves open.
fn complete(config: &mut Config, password: Option<&str>) {
    if let (None, Some(password)) = (config.get_password(), password) {
        config.password(password);
    }
    if config.get_application_name().is_none() {
        config.application_name("quorate mirror");
    }
    if config.get_connect_timeout().is_none() {
        config.connect_timeout(CONNECT_TIMEOUT);
    }
    if config.get_tcp_user_timeout().is_none() {
        config.tcp_user_timeout(SILENCE_MAX);
    }
    if config.get_keepalives_interval().is_none() {
        config.keepalives_idle(KEEPALIVE).keepalives_interval(KEEPALIVE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_password_is_in_no_message() {
        let good = Destination::parse("postgresql://ada:s3cret@db:5433/shop?sslmode=require", None).expect("valid");
        assert_eq!(format!("{good} {good:?}"), "db:5433/shop Destination(db:5433/shop)");
        for url in [
            "mysql://ada:s3cret@db/shop",
            "postgresql://ada:s3cret",
            "postgresql://ada:x@s3cret@db/shop",
            "postgresql://ada:x?s3cret@db/shop",
            "postgresql://db/shop?password=x@s3cret",
            "postgresql://db/shop?password=x&s3cret=y",
            "postgresql://ada:s3cret@/shop",
            "postgresql://ada:s3cret@db/shop?sslmode=s3cret",
        ] {
            let refused = Destination::parse(url, None).expect_err(url);
            assert!(matches!(&refused, Error::Usage(text) if !text.contains("s3cret")), "{refused}");
        }
    }

    #[test]
    fn the_password_of_the_url_beats_that_of_the_environment() {
        for (url, password) in [("postgres://ada:a%40b@db", "a@b"), ("postgres://ada@db", "outside")] {
            let destination = Destination::parse(url, Some("outside")).expect("valid");
            assert_eq!(destination.config.get_password(), Some(password.as_bytes()));
        }
    }
}
