//! The access tokens that the cluster stores. The HTTP interface gives roles and scopes their meaning.
//!
//! They are a part of the catalog, of which every node has a copy. So a node knows them without a quorum, and a restore
//! brings no revoked token back.

use super::View;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::sync::Notify;

/// Maximum number of tokens. Every node reads the whole catalog each second.
const TOKENS_MAX: usize = 256;
/// Maximum number of the scopes of all tokens together.
const SCOPES_MAX: usize = 2048;

/// A token, without its text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredToken {
    /// Unique in the cluster.
    pub name: String,
    /// The name of its role.
    pub role: String,
    /// Empty if only the role limits the token.
    pub scopes: Vec<String>,
    /// In milliseconds since the epoch.
    pub created_at_ms: u64,
}

/// A change of the stored tokens.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum TokenChange {
    /// Stores a token under the hash of its text. Repeating it changes nothing.
    Create(String, StoredToken),
    /// Removes the token with this name.
    Revoke(String),
}

/// The reason why the tokens were not changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum TokenRefusal {
    #[error("the token `{0}` exists already; revoke it first, or create one with another name and text")]
    Exists(String),
    #[error("there is no token `{0}`")]
    NotFound(String),
    #[error("a cluster stores at most {TOKENS_MAX} tokens, with {SCOPES_MAX} scopes in all; revoke some")]
    TooMany,
}

/// The tokens by their hashes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tokens(Arc<BTreeMap<String, Arc<StoredToken>>>);

/// A node's latest copy of the tokens.
#[derive(Default)]
pub struct KnownTokens {
    /// The version of the catalog, and its tokens.
    latest: RwLock<(u64, Tokens)>,
    is_complete: AtomicBool,
    /// A node follows the changes only if its HTTP interface asks for tokens.
    pub(crate) wanted: Notify,
}

impl Tokens {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns false if the change has been made before.
    pub(super) fn check(&self, change: &TokenChange) -> Result<bool, TokenRefusal> {
        let named = |name: &str| self.0.values().find(|token| token.name == name);
        let (hash, new) = match change {
            TokenChange::Create(hash, new) => (hash, new),
            TokenChange::Revoke(name) if named(name).is_some() => return Ok(true),
            TokenChange::Revoke(name) => return Err(TokenRefusal::NotFound(name.clone())),
        };
        let same_text = self.0.get(hash);
        if same_text.is_some_and(|old| old.name == new.name && old.role == new.role && old.scopes == new.scopes) {
            return Ok(false);
        }
        if let Some(old) = same_text.or_else(|| named(&new.name)) {
            return Err(TokenRefusal::Exists(old.name.clone()));
        }
        let scopes: usize = self.0.values().map(|token| token.scopes.len()).sum();
        if self.0.len() >= TOKENS_MAX || scopes + new.scopes.len() > SCOPES_MAX {
            return Err(TokenRefusal::TooMany);
        }
        Ok(true)
    }

    pub(super) fn apply(&mut self, change: &TokenChange) {
        let tokens = Arc::make_mut(&mut self.0);
        match change {
            TokenChange::Create(hash, token) => drop(tokens.insert(hash.clone(), Arc::new(token.clone()))),
            TokenChange::Revoke(name) => tokens.retain(|_, token| token.name != *name),
        }
    }

    pub fn all(&self) -> Vec<Arc<StoredToken>> {
        self.0.values().cloned().collect()
    }
}

impl KnownTokens {
    /// The token with this hash.
    pub fn find(&self, hash: &str) -> Option<Arc<StoredToken>> {
        self.latest.read().1.0.get(hash).cloned()
    }

    /// False while a new node may not have read the tokens yet.
    pub fn is_complete(&self) -> bool {
        self.is_complete.load(Ordering::Acquire)
    }

    pub(crate) fn set_complete(&self) {
        self.is_complete.store(true, Ordering::Release);
    }

    pub(crate) fn version(&self) -> u64 {
        self.latest.read().0
    }

    /// Takes the tokens of a view, if it is newer than the last one.
    pub(crate) fn update(&self, view: &View) {
        let mut latest = self.latest.write();
        if view.version > latest.0 {
            *latest = (view.version, view.later.tokens.clone());
        }
    }
}

impl View {
    /// The view for the answer to a join, which has no room for the tokens. It counts as older, so the node reads the
    /// catalog again.
    pub fn without_tokens(mut self) -> Self {
        if !self.later.tokens.is_empty() {
            self.later.tokens = Tokens::default();
            self.version -= 1;
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::wire;

    fn create(hash: usize, name: usize, scopes: usize) -> TokenChange {
        let scopes = vec!["s".repeat(75); scopes];
        let token = StoredToken { name: format!("t{name}"), role: "write".into(), scopes, created_at_ms: 1 };
        TokenChange::Create(format!("{hash:064}"), token)
    }

    #[test]
    fn name_and_text_belong_to_one_token() {
        let mut tokens = Tokens::default();
        tokens.apply(&create(1, 1, 1));
        assert_eq!(tokens.check(&create(1, 1, 1)), Ok(false));
        for other in [create(2, 1, 1), create(1, 2, 1), create(1, 1, 0)] {
            assert_eq!(tokens.check(&other), Err(TokenRefusal::Exists("t1".into())));
        }
        assert_eq!(tokens.check(&create(2, 2, SCOPES_MAX)), Err(TokenRefusal::TooMany));
    }

    #[test]
    fn node_can_join_a_cluster_with_the_most_tokens() {
        let mut view = View { version: 300, ..View::empty() };
        for number in 0..TOKENS_MAX {
            let change = create(number, number, SCOPES_MAX / TOKENS_MAX);
            assert_eq!(view.later.tokens.check(&change), Ok(true));
            view.later.tokens.apply(&change);
        }
        assert_eq!(view.later.tokens.check(&create(999, 999, 0)), Err(TokenRefusal::TooMany));
        let stored = wire::encode("view", &view).expect("it fits");
        assert!(wire::decode::<View>("view", &stored).expect("it is read") == view);

        let welcome = view.clone().without_tokens();
        assert!(wire::encode("view", &welcome).expect("it fits").len() < 1024);
        let known = KnownTokens::default();
        for seen in [&welcome, &view, &welcome] {
            known.update(seen);
        }
        assert!(known.find(&format!("{:064}", 7)).is_some());
    }
}
