//! The part of a backup that comes from the catalog, and from no shard.
//!
//! It is the member `annex` of the header's JSON.

use super::{RestoreError, RestoredSettings};
use crate::{
    caller::{AskError, AskOptions, Tokens},
    catalog::{ShortFingerprints, StoredToken, TokenChange, View},
    request::{Consistency, Unavailable},
    routing::InCluster,
};
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Annex {
    /// The stored access tokens by their hashes, also the suspended ones.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    tokens: BTreeMap<String, StoredToken>,
    /// The shared settings.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: ShortFingerprints,
}

impl Annex {
    pub fn of(view: &View) -> Self {
        Self { tokens: view.later.tokens.by_hash(), settings: view.later.settings_for_backup() }
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// A catalog without a quorum does not prevent a backup: this node's copy stands in for it.
    pub fn read(member: &InCluster) -> BoxFuture<'_, Self> {
        Box::pin(async move {
            let view = member.read_catalog(Consistency::Linearizable).await;
            Self::of(&view.unwrap_or_else(|| member.view.get()))
        })
    }

    /// Runs before the first shard opens, so a restore that fails here runs it again when it is repeated.
    pub fn restore<'a>(
        &'a self,
        settings: RestoredSettings<'a>,
        tokens: &'a Tokens,
    ) -> BoxFuture<'a, Result<(), RestoreError>> {
        Box::pin(async move {
            settings.expect(&self.settings).await?;
            if self.tokens.is_empty() {
                return Ok(());
            }
            match tokens.change(TokenChange::Restore(self.tokens.clone()), AskOptions::default()).await {
                Ok(()) => Ok(()),
                Err(AskError::Rejected(refusal)) => Err(unfinished(&refusal)),
                Err(AskError::Unavailable(why)) => Err(why.into()),
                Err(_) => Err(Unavailable::unexpected_reply().into()),
            }
        })
    }
}

fn unfinished(why: &dyn std::fmt::Display) -> RestoreError {
    RestoreError::Incompatible(format!("the backup's tokens cannot be stored: {why}; then restore the backup again"))
}
