//! Mutual TLS on node links. Each side shows a certificate that names its node and was issued by the cluster's own
//! authority. Nodes without certificates use the module `anonymous` instead.
//!
//! ```text
//! quorate certs ─▶ Authority ─▶ PEM files ─▶ Loaded (rustls) ─┬─ connect ─▶ Channel + Counterpart
//!                                              ▲ read again    └─ accept ──▶ Channel + Counterpart
//!                                              └ when a file has changed
//! ```
//!
//! Invariants:
//! - TLS 1.3 only and no resumption, so every connection shows its certificate again.
//! - Both sides have a certificate, or there is no connection.
//! - The code that receives a claimed name compares it with the certificate ([`Counterpart::may_be`]).
//! - The proof of the cluster secret is required in addition.

mod anonymous;
#[cfg(any(test, feature = "authority"))]
mod authority;
mod configs;
mod counterpart;
mod failure;
mod files;
#[cfg(test)]
pub(super) mod tests;
mod trust;

use crate::Invalid;
use crate::files::{
    Reloaded,
    pem::{ExpiryReport, Leaf, PemFile},
};
use files::Loaded;
use quorate_telemetry::__private::program;
use serde::{Deserialize, Serialize};
use std::{fmt, io, path::PathBuf, sync::Arc};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{
    TlsAcceptor, TlsConnector, TlsStream,
    rustls::{self, pki_types::ServerName},
};

pub(super) use anonymous::{Anonymous, binding};
#[cfg(any(test, feature = "authority"))]
pub use authority::{Authority, Issued};
pub use counterpart::Counterpart;
pub use failure::Failure;

/// The files of this node's certificate. Set all three, or none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// A PEM file with the certificate of the cluster's certificate authority. The file can hold several, so that you
    /// can change from one certificate authority to another.
    pub ca_file: Option<PathBuf>,
    /// A PEM file with this node's certificate. The node reads the file again when it changes.
    pub certificate_file: Option<PathBuf>,
    /// A PEM file with the private key of this node's certificate.
    pub key_file: Option<PathBuf>,
}

impl Options {
    /// Checks that either all three files are set, or none.
    pub fn problems(&self) -> Vec<Invalid> {
        let all =
            [("ca_file", &self.ca_file), ("certificate_file", &self.certificate_file), ("key_file", &self.key_file)];
        let given = all.iter().find(|(_, file)| file.is_some());
        let missing = all.iter().find(|(_, file)| file.is_none());
        let (Some((given, _)), Some((missing, _))) = (given, missing) else { return Vec::new() };
        let keys = [given, missing].map(|key| format!("transport.tls.{key}")).into();
        vec![Invalid {
            keys,
            what: format!("{given} is set and {missing} is not"),
            fix: "set all three, or none".into(),
        }]
    }
}

/// This node's certificate, and the authorities that it trusts. Cheap to clone.
#[derive(Clone)]
pub struct Tls {
    loaded: Reloaded<Loaded>,
    name: Arc<str>,
}

impl Tls {
    /// Reads the files for the node `name`. `None` if none are set.
    ///
    /// # Errors
    /// One line for the operator: a file that cannot be read, a key that does not match, or a certificate of another
    /// authority, of another node, or out of date.
    pub fn open(options: &Options, name: &str) -> Result<Option<Self>, String> {
        Invalid::first(options.problems())?;
        let (Some(ca), Some(certificate), Some(key)) = (&options.ca_file, &options.certificate_file, &options.key_file)
        else {
            return Ok(None);
        };
        let file = |key, path: &PathBuf| PemFile { key, path: path.clone() };
        let files = files::Files {
            ca: file("transport.tls.ca_file", ca),
            certificate: file("transport.tls.certificate_file", certificate),
            key: file("transport.tls.key_file", key),
        };
        let name: Arc<str> = name.into();
        let (paths, node) = (files.paths(), name.clone());
        let loaded = Reloaded::open("certificates of the node links", paths, move || files.load(&node))?;
        Ok(Some(Self { loaded, name }))
    }

    /// Checks the files until this future is dropped. New certificates are used from the next connection on. Warns
    /// before a certificate expires.
    pub(super) async fn watch(self) {
        let fix = format!("create a new one with `{} certs node {} --overwrite`", program::name(), self.name);
        let mut expiry = ExpiryReport::new("cluster", fix);
        self.loaded.watch(move |loaded| expiry.check(loaded.not_after)).await;
    }

    /// Reads changed files at once.
    #[cfg(test)]
    pub(super) fn reload(&self) {
        self.loaded.reload();
    }

    /// Secures a connection that this node has dialled. The caller sets the deadline.
    ///
    /// # Errors
    /// The connection broke, or one side does not trust the other; [`Failure`] describes the reason.
    pub async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
    ) -> io::Result<(TlsStream<S>, Counterpart)> {
        let loaded = self.loaded.current();
        // No name is sent. The name in the certificate is compared later with the one that the peer claims.
        let nobody = ServerName::IpAddress(std::net::Ipv4Addr::UNSPECIFIED.into());
        let stream = TlsConnector::from(loaded.client.clone()).connect(nobody, stream).await?;
        let acceptor = counterpart(stream.get_ref().1)?;
        Ok((TlsStream::Client(stream), acceptor))
    }

    /// Secures a connection that this node has accepted. The caller sets the deadline.
    ///
    /// # Errors
    /// As for [`Tls::connect`].
    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
    ) -> io::Result<(TlsStream<S>, Counterpart)> {
        let loaded = self.loaded.current();
        let stream = TlsAcceptor::from(loaded.server.clone()).accept(stream).await?;
        let dialler = counterpart(stream.get_ref().1)?;
        Ok((TlsStream::Server(stream), dialler))
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("name", &self.name).finish_non_exhaustive()
    }
}

fn counterpart(connection: &rustls::CommonState) -> io::Result<Counterpart> {
    let certificate = connection.peer_certificates().and_then(<[_]>::first);
    let certificate = certificate.ok_or_else(|| io::Error::other("accepted a peer without a certificate"))?;
    let named = Leaf::parse(certificate).map_err(io::Error::other)?;
    Ok(Counterpart::Named(named.names.into()))
}
