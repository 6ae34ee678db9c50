//! The reasons why a mirror ends, and why a session does.

use std::{error::Error as _, io};
use tokio_postgres::error::DbError;
use tokio_rustls::rustls;

/// The reason why a mirror has ended. The text is one line that includes the fix.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An option cannot be used.
    #[error("{0}")]
    Usage(String),
    /// PostgreSQL or a node has refused something, and would refuse it again.
    #[error("{0}")]
    Refused(String),
    /// PostgreSQL or the cluster was down for longer than [`Options::once`](crate::Options::once) allows.
    #[error("{0}")]
    Unavailable(String),
}

/// The reason why a session has ended. Except after `Fatal`, the next session starts from the stored cursors.
#[derive(Debug)]
pub(crate) enum Setback {
    /// PostgreSQL or the cluster cannot be used at the moment.
    Down(String),
    /// Another mirror has taken the copy over.
    Fenced,
    /// A cursor is no longer valid, so the copy has to be rebuilt.
    Gone(String),
    Fatal(Error),
}

/// SQLSTATE classes and codes that pass by themselves: a lost connection, a conflict of transactions, a full disk, a
/// shutdown, an I/O error, a standby, two timeouts, a lock. The next session also creates a table that was dropped, and
/// gives its statement another name than one that a client has left in a pool.
const TRANSIENT: [&str; 11] = ["08", "40", "53", "57", "58", "25006", "25P03", "25P04", "55P03", "42P01", "42P05"];

/// PgBouncer has one code for all its errors. These words mark the refusals of a login, its own and the server's.
const POOL_CODE: &str = "08P01";
const POOL_REFUSALS: [&str; 11] = [
    "authentication failed",
    "does not exist",
    "login rejected",
    "no pg_hba.conf entry",
    "no such database",
    "no such user",
    "not permitted to log in",
    "permission denied",
    "ssl required",
    "unsupported startup parameter",
    "wrong password type",
];

impl Setback {
    pub fn refused(text: String) -> Self {
        Self::Fatal(Error::Refused(text))
    }

    /// Adds a possible cause to a refusal.
    pub fn with_hint(self, hint: &str) -> Self {
        match self {
            Self::Fatal(error) => Self::refused(format!("{error}; {hint}")),
            other => other,
        }
    }

    pub fn of_login(error: &tokio_postgres::Error) -> Self {
        if let Some(response) = error.as_db_error() {
            return of_login_response(response.code().code(), response.message());
        }
        let Some(io) = error.source().and_then(|cause| cause.downcast_ref::<io::Error>()) else {
            return of_driver(error, "cannot log in to PostgreSQL", "check --to, or set PGPASSWORD");
        };
        match io.kind() {
            io::ErrorKind::PermissionDenied => Self::refused(format!("cannot log in to PostgreSQL: {io}")),
            _ => Self::of_tls(io).unwrap_or_else(|| Self::Down(format!("PostgreSQL: {io}"))),
        }
    }

    /// Returns `None` if the error comes from the network, and not from TLS.
    pub fn of_tls(error: &io::Error) -> Option<Self> {
        let text = match error.get_ref()?.downcast_ref::<rustls::Error>()? {
            rustls::Error::General(text) => text.clone(),
            other => other.to_string(),
        };
        Some(Self::refused(format!("TLS to PostgreSQL has failed: {text}; check sslmode, sslrootcert and sslcert")))
    }
}

impl From<tokio_postgres::Error> for Setback {
    fn from(error: tokio_postgres::Error) -> Self {
        match error.as_db_error() {
            // The detail is left out, because it can quote a customer's data.
            Some(response) => of_response(response.code().code(), response.message()),
            None => of_driver(&error, "PostgreSQL", "if the tables were altered, drop their schema"),
        }
    }
}

/// The server's response, if it has refused a statement and would refuse it again.
pub(crate) fn lasting_refusal(error: &tokio_postgres::Error) -> Option<&DbError> {
    error.as_db_error().filter(|response| !is_transient(response.code().code()))
}

fn is_transient(code: &str) -> bool {
    TRANSIENT.iter().any(|class| code.starts_with(class))
}

fn of_driver(error: &tokio_postgres::Error, subject: &str, fix: &str) -> Setback {
    let text = error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"));
    if error.is_closed() || error.source().is_some_and(|cause| cause.is::<io::Error>()) {
        return Setback::Down(format!("PostgreSQL: {text}"));
    }
    Setback::refused(format!("{subject}: {text}; {fix}"))
}

fn of_login_response(code: &str, message: &str) -> Setback {
    let is_pool_refusal = code == POOL_CODE && POOL_REFUSALS.iter().any(|words| message.to_lowercase().contains(words));
    if is_transient(code) && !is_pool_refusal {
        return Setback::Down(format!("PostgreSQL: {message}"));
    }
    let fix = match code {
        "28000" | "28P01" => "check the user and the password in --to or PGPASSWORD",
        "3D000" => "create it, or name another one in --to",
        _ => "check --to and the variables that begin with PG",
    };
    Setback::refused(format!("PostgreSQL refused the login: {message}; {fix}"))
}

fn of_response(code: &str, message: &str) -> Setback {
    if is_transient(code) {
        return Setback::Down(format!("PostgreSQL: {message}"));
    }
    Setback::refused(match code {
        "42501" => format!("PostgreSQL: {message}; the user must own the schema, or be allowed to create it"),
        "42P10" if message.starts_with("cannot") => {
            format!("PostgreSQL: {message}; set its REPLICA IDENTITY to DEFAULT, or publish all of its columns")
        }
        _ => format!("PostgreSQL: {message} (SQLSTATE {code}); if the tables were altered, drop their schema"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_starts_stops_or_is_full_is_waited_for() {
        for code in ["57P01", "57P03", "53100", "53300", "25006", "25P04", "40P01", "08006"] {
            assert!(matches!(of_response(code, ""), Setback::Down(_)), "{code}");
        }
        for code in ["28P01", "28000", "3D000", "42501", "42703"] {
            assert!(matches!(of_response(code, ""), Setback::Fatal(Error::Refused(_))), "{code}");
        }
    }

    #[test]
    fn a_pool_that_is_full_or_has_no_server_is_waited_for() {
        for message in ["no more connections allowed (max_client_conn)", "pgbouncer cannot connect to server"] {
            assert!(matches!(of_login_response(POOL_CODE, message), Setback::Down(_)), "{message}");
        }
        assert!(matches!(of_login_response(POOL_CODE, "SASL authentication failed"), Setback::Fatal(_)));
    }
}
