//! The tokens that a node knows, as digests.
//!
//! ```text
//! when read     HMAC(key of this process, SHA-256 of the token) is stored
//! per request   the same for the received token, compared with each in constant time
//! ```
//!
//! The key is random and never leaves the process. So even a client that chooses what it sends cannot
//! know which values are compared.

use crate::options::{
    Role,
    tokens::{Digest, LEN_MAX, TokenOptions, problems, same, sha256},
};
use quorate_runtime::{__private::SharedSettings, config::Invalid};
use ring::hmac;
use std::sync::Arc;

const WITHDRAWN: &str = "an access token is withdrawn, because its file is deleted; remove it from `http.tokens`, or the \
    node will not start again";

/// The tokens in the configuration of a node.
pub struct Tokens {
    key: hmac::Key,
    /// One for each entry of the configuration. `None` while its file is deleted.
    known: Vec<Option<Known>>,
}

/// One token.
#[derive(Clone)]
pub(super) struct Known {
    pub name: Arc<str>,
    pub role: Role,
    /// The nodes compare their tokens by it. It covers the role, and not the name.
    pub fingerprint: u64,
    tag: hmac::Tag,
}

impl Tokens {
    /// Without any token: every request is refused.
    pub(super) fn none() -> Self {
        Self { key: hmac::Key::new(hmac::HMAC_SHA256, &rand::random::<[u8; 32]>()), known: Vec::new() }
    }

    /// Reads the tokens, including those in files.
    ///
    /// # Errors
    /// The first error, in one sentence for the operator.
    pub fn resolve(entries: &[TokenOptions]) -> Result<Self, Invalid> {
        if let Some(first) = problems(entries).into_iter().next() {
            return Err(first);
        }
        let digests: Vec<Digest> = entries.iter().map(TokenOptions::digest).collect::<Result<_, _>>()?;
        if let Some(problem) = same(entries.iter().zip(digests.iter().copied())) {
            return Err(problem);
        }
        let mut tokens = Self::none();
        tokens.known = entries.iter().zip(digests).map(|(entry, digest)| Some(tokens.know(entry, digest))).collect();
        Ok(tokens)
    }

    /// Reads each token again by itself. A deleted file withdraws its token, and an unusable one changes nothing. Also
    /// returns the problems.
    pub(super) fn reread(&self, entries: &[TokenOptions]) -> (Self, Vec<Invalid>) {
        if self.known.is_empty() {
            return Self::resolve(entries)
                .map_or_else(|problem| (Self::none(), vec![problem]), |all| (all, Vec::new()));
        }
        let digests: Vec<Result<Digest, Invalid>> = entries.iter().map(TokenOptions::digest).collect();
        let mut known = self.known.clone();
        let mut problems = Vec::new();
        for ((entry, digest), known) in entries.iter().zip(&digests).zip(&mut known) {
            let unique = digest.clone().and_then(|own| {
                let equal = entries.iter().zip(&digests).filter(|(_, other)| other.as_ref().ok() == Some(&own));
                same(equal.map(|(entry, _)| (entry, own))).map_or(Ok(own), Err)
            });
            match unique {
                Ok(digest) => {
                    let new = self.know(entry, digest);
                    if known.as_ref().is_none_or(|old| old.fingerprint != new.fingerprint) {
                        tracing::info!(token = entry.name, "an access token was replaced");
                    }
                    *known = Some(new);
                }
                Err(_) if entry.token_file.as_ref().is_some_and(|file| matches!(file.try_exists(), Ok(false))) => {
                    if known.take().is_some() {
                        tracing::warn!(token = entry.name, "{WITHDRAWN}");
                    }
                }
                Err(problem) => problems.push(problem),
            }
        }
        (Self { key: self.key.clone(), known }, problems)
    }

    fn know(&self, entry: &TokenOptions, digest: Digest) -> Known {
        let fingerprint = SharedSettings::fingerprint(&[&digest[..], entry.role.name().as_bytes()].concat());
        Known { name: entry.name.as_str().into(), role: entry.role, fingerprint, tag: hmac::sign(&self.key, &digest) }
    }

    pub(super) fn fingerprints(&self) -> Vec<u64> {
        let all: Vec<u64> = self.known.iter().flatten().map(|known| known.fingerprint).collect();
        // An empty list would say that the cluster needs no tokens.
        if all.is_empty() { vec![0] } else { all }
    }

    pub(super) fn has(&self, fingerprint: u64) -> bool {
        self.known.iter().flatten().any(|known| known.fingerprint == fingerprint)
    }

    /// The entry of this token. Takes the same time for a known token as for an unknown one.
    pub(super) fn find(&self, token: &[u8]) -> Option<&Known> {
        if token.len() > LEN_MAX {
            return None;
        }
        let digest = sha256(token);
        let is = |known: &Known| hmac::verify(&self.key, &digest, known.tag.as_ref()).is_ok();
        self.known.iter().flatten().fold(None, |found, known| if is(known) { Some(known) } else { found })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_tokens_of_one_role_count_at_once() {
        let of = |name: &str, token: &str| TokenOptions::new(name, Role::Write, token);
        let tokens = Tokens::resolve(&[of("shop-1", "an-old-token-0001"), of("shop-2", "a-new-token-00002")]);
        let tokens = tokens.unwrap_or_else(|problem| panic!("{problem}"));
        let name = |token: &str| tokens.find(token.as_bytes()).map(|known| &*known.name);
        assert_eq!(name("an-old-token-0001"), Some("shop-1"));
        assert_eq!(name("a-new-token-00002"), Some("shop-2"));
        assert_eq!((name("a-new-token-00003"), name("")), (None, None));
    }

    #[test]
    fn one_token_in_two_files_is_refused() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("token");
        std::fs::write(&path, "0123456789abcdef\n").expect("writing");
        let in_file = |name: &str| TokenOptions {
            token: None,
            token_file: Some(path.clone()),
            ..TokenOptions::new(name, Role::Read, "")
        };
        let refused = Tokens::resolve(&[in_file("a"), in_file("b")]).err().map(|problem| problem.what);
        assert_eq!(refused.as_deref(), Some("`a` and `b` are the same token"));
        assert!(Tokens::resolve(&[in_file("a")]).is_ok());
    }
}
