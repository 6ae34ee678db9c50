//! The access tokens that the cluster stores. The HTTP interface gives roles and scopes their meaning.
//!
//! They are a part of the catalog, of which every node has a copy. So a node knows them without a quorum.
//!
//! A backup may have tokens that were revoked after it was taken. So a restore stores them as suspended, and they work
//! only after an operator has resumed them.

use super::View;
use crate::request::Unavailable;
use parking_lot::RwLock;
use quorate_entity::{GroupId, ShardId};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::sync::{Notify, futures::Notified, watch};

/// Maximum number of tokens. Every node reads the whole catalog each second.
const TOKENS_MAX: usize = 256;
/// Maximum number of the scopes of all tokens together.
const SCOPES_MAX: usize = 2048;
/// The time for which a request with an unknown token waits for the catalog's owner. It covers an election.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(3);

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
    /// Stores a token under the hash of its text. Repeating it changes nothing. It replaces suspended tokens with the same
    /// name or text.
    Create(String, StoredToken),
    /// Removes the token with this name.
    Revoke(String),
    /// Replaces the suspended tokens by these. It leaves out those whose name or text is in use.
    Restore(BTreeMap<String, StoredToken>),
    /// Ends the suspension of the token with this name, if it has one.
    Resume(String),
}

/// A token with its state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenEntry {
    /// The token.
    #[serde(flatten)]
    pub token: Arc<StoredToken>,
    /// True from a restore until an operator resumes the token.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_suspended: bool,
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
pub struct Tokens(Arc<BTreeMap<String, TokenEntry>>);

/// A node's latest copy of the tokens.
#[derive(Default)]
pub struct KnownTokens {
    /// The version of the catalog, and its tokens.
    latest: RwLock<(u64, Tokens)>,
    /// False while a new node may not have read the tokens yet.
    is_complete: AtomicBool,
    changed: Notify,
    /// A node follows the changes only if its HTTP interface asks for tokens.
    pub(crate) wanted: Notify,
    pub(crate) confirmation_wanted: Notify,
    /// Number of the reads for confirmations that have begun.
    reads: AtomicU64,
    /// The number of the latest one that has succeeded, and `true` if a restore was in progress before it.
    last_read: watch::Sender<(u64, bool)>,
}

impl Tokens {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns false if the change has been made before.
    pub(super) fn check(&self, change: &TokenChange) -> Result<bool, TokenRefusal> {
        match change {
            TokenChange::Create(hash, new) => match self.working_rival(hash, new) {
                Some((old_hash, old)) if old_hash == hash && old.has_name_and_rights_of(new) => return Ok(false),
                Some((_, old)) => return Err(TokenRefusal::Exists(old.name.clone())),
                None => {}
            },
            TokenChange::Revoke(name) | TokenChange::Resume(name) => {
                if self.0.values().all(|entry| entry.token.name != *name) {
                    return Err(TokenRefusal::NotFound(name.clone()));
                }
            }
            TokenChange::Restore(_) => {}
        }
        let mut after = self.clone();
        after.apply(change);
        let scopes: usize = after.0.values().map(|entry| entry.token.scopes.len()).sum();
        if after.0.len() > TOKENS_MAX || scopes > SCOPES_MAX {
            return Err(TokenRefusal::TooMany);
        }
        Ok(after != *self)
    }

    pub(super) fn apply(&mut self, change: &TokenChange) {
        match change {
            TokenChange::Create(hash, token) => {
                self.remove(|entry| entry.token.name == token.name);
                self.insert(hash, token, false);
            }
            TokenChange::Revoke(name) => self.remove(|entry| entry.token.name == *name),
            TokenChange::Restore(tokens) => {
                self.remove(|entry| entry.is_suspended);
                for (hash, token) in tokens {
                    if self.working_rival(hash, token).is_none() {
                        self.insert(hash, token, true);
                    }
                }
            }
            TokenChange::Resume(name) => {
                for entry in Arc::make_mut(&mut self.0).values_mut().filter(|entry| entry.token.name == *name) {
                    entry.is_suspended = false;
                }
            }
        }
    }

    pub fn all(&self) -> Vec<TokenEntry> {
        self.0.values().cloned().collect()
    }

    /// All tokens, as a backup has them.
    pub fn by_hash(&self) -> BTreeMap<String, StoredToken> {
        self.0.iter().map(|(hash, entry)| (hash.clone(), StoredToken::clone(&entry.token))).collect()
    }

    /// A token that is not suspended and has the same text or name, with its hash.
    fn working_rival(&self, hash: &str, token: &StoredToken) -> Option<(&String, &StoredToken)> {
        let mut working = self.0.iter().filter(|(_, entry)| !entry.is_suspended);
        let (hash, entry) = working.find(|(other, entry)| *other == hash || entry.token.name == token.name)?;
        Some((hash, &entry.token))
    }

    fn insert(&mut self, hash: &str, token: &StoredToken, is_suspended: bool) {
        Arc::make_mut(&mut self.0).insert(hash.to_owned(), TokenEntry { token: Arc::new(token.clone()), is_suspended });
    }

    fn remove(&mut self, is_removed: impl Fn(&TokenEntry) -> bool) {
        Arc::make_mut(&mut self.0).retain(|_, entry| !is_removed(entry));
    }
}

impl StoredToken {
    fn has_name_and_rights_of(&self, other: &Self) -> bool {
        self.name == other.name && self.role == other.role && self.scopes == other.scopes
    }
}

impl KnownTokens {
    /// The token with this hash, also if it is suspended.
    pub fn find(&self, hash: &str) -> Option<TokenEntry> {
        self.latest.read().1.0.get(hash).cloned()
    }

    /// Completes at the first change of the tokens after this call.
    pub fn next_change(&self) -> Notified<'_> {
        self.changed.notified()
    }

    /// Brings the copy up to date. Until then, a token that it lacks may well be valid.
    ///
    /// # Errors
    /// [`Unavailable::Restoring`] if the copy is current, but a restore may still add tokens. Any other error means that the
    /// node has not reached the catalog's owner.
    pub async fn confirm(&self) -> Result<(), Unavailable> {
        let no_quorum = Unavailable::NoQuorum { shard: ShardId(GroupId::CATALOG.0) };
        if !self.is_complete.load(Ordering::Acquire) {
            return Err(no_quorum);
        }
        // A read that has begun before this call proves nothing.
        let begun = self.reads.load(Ordering::SeqCst);
        self.confirmation_wanted.notify_one();
        let mut last_read = self.last_read.subscribe();
        let later = tokio::time::timeout(CONFIRMATION_TIMEOUT, last_read.wait_for(|(read, _)| *read > begun)).await;
        match later.ok().and_then(Result::ok).map(|read| read.1) {
            Some(false) => Ok(()),
            Some(true) => Err(Unavailable::Restoring { shard: ShardId(0) }),
            None => Err(no_quorum),
        }
    }

    /// Returns the number of the read.
    pub(crate) fn begin_read(&self) -> u64 {
        self.reads.fetch_add(1, Ordering::SeqCst) + 1
    }

    pub(crate) fn end_read(&self, read: u64, is_restoring: bool) {
        self.last_read.send_replace((read, is_restoring));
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
            let is_changed = latest.1 != view.later.tokens;
            *latest = (view.version, view.later.tokens.clone());
            if is_changed {
                self.changed.notify_waiters();
            }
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
    use quorate_entity::{codec::Tail, wire};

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

    /// The change that restores a backup of these tokens.
    fn restore(changes: &[TokenChange]) -> TokenChange {
        let mut tokens = Tokens::default();
        changes.iter().for_each(|change| tokens.apply(change));
        TokenChange::Restore(tokens.by_hash())
    }

    /// Makes a change, and returns the names of all tokens, each with `true` if it is suspended.
    fn after(tokens: &mut Tokens, change: &TokenChange) -> Vec<(String, bool)> {
        assert_eq!(tokens.check(change), Ok(true));
        tokens.apply(change);
        tokens.all().iter().map(|entry| (entry.token.name.clone(), entry.is_suspended)).collect()
    }

    #[test]
    fn restore_replaces_suspended_tokens_and_leaves_working_ones() {
        let mut tokens = Tokens::default();
        tokens.apply(&create(1, 1, 0));
        tokens.apply(&create(2, 2, 0));
        tokens.apply(&restore(&[create(9, 9, 0)]));
        let backup = restore(&[create(1, 3, 0), create(3, 2, 0), create(4, 4, 0)]);
        assert_eq!(after(&mut tokens, &backup), [("t1".into(), false), ("t2".into(), false), ("t4".into(), true)]);
        assert_eq!(tokens.check(&backup), Ok(false));
        assert_eq!(tokens.check(&restore(&[create(5, 5, SCOPES_MAX + 1)])), Err(TokenRefusal::TooMany));
    }

    #[test]
    fn suspended_token_can_be_resumed_revoked_or_created_again() {
        let mut tokens = Tokens::default();
        tokens.apply(&restore(&[create(1, 1, 0), create(2, 2, 0), create(3, 3, 0), create(4, 4, 0)]));
        for change in [TokenChange::Resume("t1".into()), TokenChange::Revoke("t2".into()), create(3, 3, 0)] {
            after(&mut tokens, &change);
        }
        let working = ["t1", "t3", "t4"].map(|name| (name.to_owned(), false));
        assert_eq!(after(&mut tokens, &create(5, 4, 0)), working);
        assert_eq!(tokens.check(&TokenChange::Resume("t1".into())), Ok(false));
        assert_eq!(tokens.check(&TokenChange::Resume("t2".into())), Err(TokenRefusal::NotFound("t2".into())));
    }

    #[test]
    fn working_tokens_keep_the_bytes_of_format_5() {
        let mut tokens = Tail(Tokens::default());
        tokens.apply(&create(1, 1, 2));
        let released = wire::encode("tokens", &Tail(tokens.by_hash())).expect("it fits");
        assert_eq!(wire::encode("tokens", &tokens).expect("it fits"), released);
        assert_eq!(wire::decode::<Tail<Tokens>>("tokens", &released).expect("it is read"), tokens);

        tokens.apply(&restore(&[create(2, 2, 1)]));
        let stored = wire::encode("tokens", &tokens).expect("it fits");
        assert_eq!(wire::decode::<Tail<Tokens>>("tokens", &stored).expect("it is read"), tokens);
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
