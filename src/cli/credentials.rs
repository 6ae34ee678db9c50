//! The token for nodes that require one, and the authorities to trust for nodes with HTTPS.

use super::{Failure, operator::failure};
use quorate_client::{node::Client, outbound::Trust};
use quorate_runtime::config::Secret;
use std::{
    ffi::OsString,
    path::{Path, PathBuf},
    sync::OnceLock,
    time::Duration,
};

const VARIABLE: &str = "QUORATE_TOKEN";

/// The sources of the token. A flag overrides the environment variable. clap cannot express this for two mutually
/// exclusive flags, so the variable is read here.
#[derive(Debug, Clone, Default, clap::Args)]
pub(super) struct Credentials {
    /// Token for nodes that require one; visible to anyone who can list processes [env: QUORATE_TOKEN]
    #[arg(long, value_parser = secret, conflicts_with = "token_file")]
    token: Option<Secret>,
    /// A file that holds the token
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// PEM file with the certificate authority of the nodes' HTTPS certificates, if this system does not trust it
    #[arg(long, value_name = "FILE", env = "QUORATE_CA_FILE")]
    ca_file: Option<PathBuf>,
    /// Read once, because the authorities of a system are some hundred files.
    #[arg(skip)]
    trust: OnceLock<Trust>,
}

impl Credentials {
    /// A client for the node at `url`.
    ///
    /// # Errors
    /// The URL, the token or a file cannot be used.
    pub fn client(&self, url: &str, timeout: Duration) -> Result<Client, Failure> {
        let client = Client::new(url).map_err(|error| failure(&error))?;
        let token = self.token()?;
        Ok(client.with_token(token.as_ref().map(Secret::expose)).with_trust(self.trust()?).with_timeout(timeout))
    }

    fn trust(&self) -> Result<Trust, Failure> {
        if let Some(trust) = self.trust.get() {
            return Ok(trust.clone());
        }
        let trust = match &self.ca_file {
            Some(file) => Trust::only("--ca-file", file).map_err(Failure::usage)?,
            None => Trust::system(),
        };
        Ok(self.trust.get_or_init(|| trust).clone())
    }

    /// The token, if there is one.
    ///
    /// # Errors
    /// The file cannot be read, or the value is not a valid token.
    pub fn token(&self) -> Result<Option<Secret>, Failure> {
        self.token_or(std::env::var_os(VARIABLE))
    }

    fn token_or(&self, variable: Option<OsString>) -> Result<Option<Secret>, Failure> {
        match (&self.token, &self.token_file, variable) {
            (Some(token), _, _) => usable("--token", token.expose()),
            (None, Some(path), _) => {
                let from = format!("--token-file {}", path.display());
                usable(&from, &read(&from, path)?)
            }
            (None, None, Some(text)) if !text.is_empty() => usable(VARIABLE, &text.to_string_lossy()),
            _ => return Ok(None),
        }
        .map(Some)
    }
}

fn secret(text: &str) -> Result<Secret, String> {
    Ok(Secret::new(text))
}

fn read(from: &str, path: &Path) -> Result<String, Failure> {
    quorate_net::files::text::read(path)
        .map_err(|error| Failure::usage(format!("{from}: {error}; name a file that this user may read")))
}

/// Removes surrounding whitespace and checks the token. It is sent in a header, where a line break would start
/// another header.
fn usable(from: &str, text: &str) -> Result<Secret, Failure> {
    let token = text.trim();
    match !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic()) {
        true => Ok(Secret::new(token)),
        false => Err(Failure::usage(format!("{from}: a token consists of visible ASCII characters without spaces"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(token: Option<&str>, file: Option<&Path>, variable: Option<&str>) -> Result<Option<String>, Failure> {
        let (token, token_file) = (token.map(Secret::new), file.map(Path::to_owned));
        let credentials = Credentials { token, token_file, ..Credentials::default() };
        let found = credentials.token_or(variable.map(Into::into))?;
        Ok(found.map(|token| token.expose().to_owned()))
    }

    #[test]
    fn a_flag_beats_the_environment() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let file = dir.path().join("token");
        std::fs::write(&file, "from-the-file\n").expect("writing");
        assert_eq!(found(None, None, None), Ok(None));
        assert_eq!(found(None, None, Some("")), Ok(None), "an empty variable is none");
        assert_eq!(found(None, None, Some("from-outside")), Ok(Some("from-outside".into())));
        assert_eq!(found(None, Some(&file), Some("from-outside")), Ok(Some("from-the-file".into())));
        assert_eq!(found(Some("given"), None, Some("from-outside")), Ok(Some("given".into())));
    }

    #[test]
    fn what_can_be_no_token_is_refused_by_where_it_came_from_and_not_shown() {
        let absent = found(None, Some(Path::new("/nonexistent/token")), None);
        assert!(matches!(&absent, Err(Failure::Usage(text)) if text.contains("--token-file /nonexistent/token")));
        for bad in ["two words", "a\r\nx-other: header", " ", "é"] {
            for (given, variable, from) in [(Some(bad), None, "--token"), (None, Some(bad), "QUORATE_TOKEN")] {
                let refused = found(given, None, variable).expect_err("refused").to_string();
                assert!(refused.starts_with(from) && (bad == " " || !refused.contains(bad)), "{bad:?}: {refused}");
            }
        }
        let debugged = format!("{:?}", Credentials { token: Some(Secret::new("s3cret")), ..Credentials::default() });
        assert!(!debugged.contains("s3cret"), "{debugged}");
    }
}
