//! The identity of the node at the other end of a connection.

use std::{fmt, sync::Arc};

/// The names that the other side of a connection may claim.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Counterpart {
    /// Any name. There are no certificates: the other side has only proved that it knows the cluster secret.
    Anyone,
    /// One of the names in its certificate.
    Named(Arc<[String]>),
}

impl Counterpart {
    /// Returns `true` if the other side may use this name.
    pub fn may_be(&self, name: &str) -> bool {
        match self {
            Self::Anyone => true,
            Self::Named(names) => names.iter().any(|one| one == name),
        }
    }

    /// # Errors
    /// The other side may not use this name. One line that lists the names it may use.
    pub fn check(&self, name: &str) -> Result<(), String> {
        match self.may_be(name) {
            true => Ok(()),
            false => Err(format!("the certificate is for {self}, not for {name}")),
        }
    }
}

impl fmt::Display for Counterpart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Anyone => f.write_str("anyone"),
            Self::Named(names) if names.is_empty() => f.write_str("no name"),
            Self::Named(names) => f.write_str(&names.join(", ")),
        }
    }
}
