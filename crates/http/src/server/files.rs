//! Checks the files that the options name, before a server needs them.

use super::tls::Tls;
use crate::{auth::Tokens, options::Options};
use quorate_runtime::config::Invalid;

impl Options {
    /// Checks that the tokens and the certificate can be used, including those in files. If the tokens cannot be used,
    /// a router refuses every request that needs one.
    ///
    /// # Errors
    /// One sentence for the operator.
    pub fn check_files(&self) -> Result<(), String> {
        self.file_problems().into_iter().next().map_or(Ok(()), Err)
    }

    /// Like [`Options::check_files`], with a sentence for each file that cannot be used.
    #[must_use]
    pub fn file_problems(&self) -> Vec<String> {
        let alone = self.tokens.chunks(1).filter_map(|token| Tokens::resolve(token).err());
        let mut found: Vec<Invalid> = alone.collect();
        if found.is_empty() {
            found.extend(Tokens::resolve(&self.tokens).err());
        }
        found.iter().map(ToString::to_string).chain(Tls::open(&self.tls).err()).collect()
    }
}
