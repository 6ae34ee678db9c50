//! The errors of commands.

use std::process::ExitCode;

/// The reason why a command failed, with the exit code on which scripts rely. The text is one line that includes the
/// fix.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// Exit code 1.
    #[error("{0}")]
    Operation(String),
    /// A node requires a token, or one with another role: exit code 1. Another node would answer the same.
    #[error("{0}")]
    Refused(String),
    /// Bad usage or configuration: exit code 2.
    #[error("{0}")]
    Usage(String),
    /// The cluster cannot be reached or has no quorum: exit code 3.
    #[error("{0}")]
    Unavailable(String),
}

impl Failure {
    /// An `Operation` failure, with the text joined into one line.
    pub fn operation(text: impl Into<String>) -> Self {
        Self::Operation(one_line(&text.into()))
    }

    /// A `Refused` failure, with the text joined into one line.
    pub fn refused(text: impl Into<String>) -> Self {
        Self::Refused(one_line(&text.into()))
    }

    /// A `Usage` failure, with the text joined into one line.
    pub fn usage(text: impl Into<String>) -> Self {
        Self::Usage(one_line(&text.into()))
    }

    /// An `Unavailable` failure, with the text joined into one line.
    pub fn unavailable(text: impl Into<String>) -> Self {
        Self::Unavailable(one_line(&text.into()))
    }

    /// 2 for bad usage, 3 for an unavailable cluster, and 1 for all other failures.
    pub fn exit_code(&self) -> ExitCode {
        ExitCode::from(match self {
            Self::Operation(_) | Self::Refused(_) => 1,
            Self::Usage(_) => 2,
            Self::Unavailable(_) => 3,
        })
    }
}

impl From<crate::config::Error> for Failure {
    fn from(error: crate::config::Error) -> Self {
        Self::usage(error.to_string())
    }
}

impl From<crate::signals::ListenError> for Failure {
    fn from(error: crate::signals::ListenError) -> Self {
        Self::operation(error.to_string())
    }
}

fn one_line(text: &str) -> String {
    text.split('\n').map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join(" ")
}
