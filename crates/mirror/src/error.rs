//! The reasons why a mirror ends, and why a session does.

use std::{error::Error as _, io};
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

impl Setback {
    pub fn refused(text: String) -> Self {
        Self::Fatal(Error::Refused(text))
    }
}

/// SQLSTATE classes and codes that pass by themselves: a lost connection, a conflict of transactions, a full disk, a
/// shutdown, an I/O error, a standby, a timeout, a lock. The next session also creates a table that was dropped.
const TRANSIENT: [&str; 9] = ["08", "40", "53", "57", "58", "25006", "25P03", "55P03", "42P01"];

impl From<tokio_postgres::Error> for Setback {
    fn from(error: tokio_postgres::Error) -> Self {
        if let Some(answer) = error.as_db_error() {
            // The detail is left out, because it can quote a customer's data.
            return of_answer(answer.code().code(), answer.message());
        }
        let text = error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"));
        let io = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
        let is_tls = io.and_then(io::Error::get_ref).is_some_and(|cause| cause.is::<rustls::Error>());
        if is_tls {
            Self::refused(format!("PostgreSQL: {text}; check sslmode and sslrootcert in --to"))
        } else if io.is_some() || error.is_closed() {
            Self::Down(format!("PostgreSQL: {text}"))
        } else {
            Self::refused(format!("cannot log in to PostgreSQL: {text}; check --to, or set PGPASSWORD"))
        }
    }
}

fn of_answer(code: &str, message: &str) -> Setback {
    if TRANSIENT.iter().any(|class| code.starts_with(class)) {
        return Setback::Down(format!("PostgreSQL: {message}"));
    }
    Setback::refused(match code {
        "28000" | "28P01" => {
            format!("PostgreSQL refused the login: {message}; check the user and the password in --to or PGPASSWORD")
        }
        "3D000" => format!("PostgreSQL refused the login: {message}; create it, or name another one in --to"),
        "42501" => format!("PostgreSQL: {message}; the user must own the schema, or be allowed to create it"),
        _ => format!("PostgreSQL: {message} (SQLSTATE {code}); if the tables were altered, drop their schema"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_starts_stops_or_is_full_is_waited_for() {
        for code in ["57P01", "57P03", "53100", "53300", "25006", "40P01", "08006"] {
            assert!(matches!(of_answer(code, ""), Setback::Down(_)), "{code}");
        }
        for code in ["28P01", "28000", "3D000", "42501", "42703"] {
            assert!(matches!(of_answer(code, ""), Setback::Fatal(Error::Refused(_))), "{code}");
        }
    }
}
