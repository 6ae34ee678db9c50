//! Permanent removal of members.

use crate::{
    caller::{AskError, AskOptions, Caller, founded},
    catalog::{CATALOG_ID, Catalog, Command, Rejection, Reply},
    request::{Idempotency, Unavailable},
};
use quorate_entity::__private::invariant;

/// The reason why a member cannot be removed. Nothing happened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RemoveError {
    /// The cluster has no such member.
    #[error("there is no member `{0}`")]
    NotFound(String),
    /// All other members have left or are leaving.
    #[error("{0} is the last member and cannot leave: all data would be lost")]
    LastMember(String),
    /// The idempotency key was used before with another request.
    #[error("the idempotency key was used before with another request")]
    IdempotencyKeyReused,
    /// The runtime could not answer.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

/// The member is leaving.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Removal {
    /// True if the idempotency key had been used before.
    pub replayed: bool,
}

pub async fn remove(caller: &Caller, name: &str, idempotency: Option<Idempotency>) -> Result<Removal, RemoveError> {
    founded(&caller.member).await?;
    let options = AskOptions { idempotency, ..AskOptions::default() };
    match caller.ask::<Catalog>(CATALOG_ID, Command::Leave { name: name.to_owned() }, options).await {
        Ok(answer) => {
            invariant!(matches!(answer.reply, Reply::Member(_)), "{:?}", answer.reply);
            Ok(Removal { replayed: answer.replayed })
        }
        Err(AskError::Rejected(rejection) | AskError::RejectedBefore(rejection)) => Err(match rejection {
            Rejection::LastMember { name } => RemoveError::LastMember(name),
            _ => RemoveError::NotFound(name.to_owned()),
        }),
        Err(AskError::IdempotencyKeyReused) => Err(RemoveError::IdempotencyKeyReused),
        Err(AskError::VersionMismatch { .. }) => Err(RemoveError::NotFound(name.to_owned())),
        Err(AskError::Unavailable(unavailable)) => Err(unavailable.into()),
    }
}
