//! The access tokens that the cluster stores, for the HTTP interface.

use super::{AskError, AskOptions, Caller, founded};
use crate::{
    catalog::{CATALOG_ID, Catalog, Command, KnownTokens, Rejection, TokenChange, TokenEntry, TokenRefusal},
    request::Unavailable,
};
use std::sync::Arc;

/// Reads and changes the tokens in the catalog.
pub struct Tokens {
    caller: Caller,
    known: Arc<KnownTokens>,
}

impl Tokens {
    pub(crate) fn new(caller: Caller, known: Arc<KnownTokens>) -> Self {
        Self { caller, known }
    }

    /// Reads the tokens from the catalog's owner.
    pub async fn stored(&self) -> Result<Vec<TokenEntry>, Unavailable> {
        let view = founded(&self.caller.member).await?;
        self.known.update(&view);
        Ok(view.later.tokens.all())
    }

    /// Changes the tokens.
    pub async fn change(&self, change: TokenChange, options: AskOptions) -> Result<(), AskError<TokenRefusal>> {
        founded(&self.caller.member).await?;
        match self.caller.ask::<Catalog>(CATALOG_ID, Command::ChangeTokens(change), options).await {
            Ok(_) => {
                // The caller's next request to this node sees the change.
                _ = self.stored().await;
                Ok(())
            }
            Err(AskError::Rejected(Rejection::Token(refusal))) => Err(AskError::Rejected(refusal)),
            Err(AskError::RejectedBefore(Rejection::Token(refusal))) => Err(AskError::RejectedBefore(refusal)),
            Err(AskError::IdempotencyKeyReused) => Err(AskError::IdempotencyKeyReused),
            Err(AskError::Unavailable(why)) => Err(AskError::Unavailable(why)),
            Err(_) => Err(AskError::Unavailable(Unavailable::unexpected_reply())),
        }
    }
}
