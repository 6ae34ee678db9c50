//! The access tokens that the cluster stores, for the HTTP interface.

use super::{AskError, AskOptions, Cluster};
use crate::{
    catalog::{CATALOG_ID, Catalog, Command, KnownTokens, Rejection, TokenChange, TokenEntry, TokenRefusal},
    request::Unavailable,
};
use std::sync::Arc;

impl Cluster {
    /// This node's copy of the tokens. From this call on, it follows each change at once.
    #[doc(hidden)]
    pub fn known_tokens(&self) -> Arc<KnownTokens> {
        self.node().tokens.wanted.notify_one();
        self.node().tokens.clone()
    }

    /// Reads the tokens from the catalog's owner.
    #[doc(hidden)]
    pub async fn stored_tokens(&self) -> Result<Vec<TokenEntry>, Unavailable> {
        let view = self.founded().await?;
        self.node().tokens.update(&view);
        Ok(view.later.tokens.all())
    }

    /// Changes the tokens.
    #[doc(hidden)]
    pub async fn change_tokens(&self, change: TokenChange, options: AskOptions) -> Result<(), AskError<TokenRefusal>> {
        self.founded().await.map_err(AskError::Unavailable)?;
        match self.entity::<Catalog>(CATALOG_ID).ask_with(Command::ChangeTokens(change), options).await {
            Ok(_) => {
                // The caller's next request to this node sees the change.
                _ = self.stored_tokens().await;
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
