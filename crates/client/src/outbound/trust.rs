//! The certificate authorities and the internal addresses that this node trusts.
//!
//! No authorities are built into the program, because such a list would become outdated.

use super::Range;
use serde::{Deserialize, Serialize};
use std::{
    error::Error,
    fmt::{self, Display},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio::{net::TcpStream, sync::OnceCell};
use tokio_rustls::{
    TlsConnector,
    client::TlsStream,
    rustls::{
        self, CertificateError, ClientConfig, RootCertStore,
        crypto::aws_lc_rs::default_provider,
        pki_types::{CertificateDer, ServerName, pem::PemObject},
    },
};

/// Options for requests to card gateways and webhook receivers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// A PEM file with certificate authorities that the node trusts for card gateways and webhook receivers, in
    /// addition to those of the operating system.
    pub ca_file: Option<PathBuf>,
    /// Address ranges, such as `"10.77.0.0/24"`, to which this node may send webhooks although they are on its own
    /// machine or network. A node whose `node.http` is a loopback address needs none. See
    /// docs/shop/webhooks.md#receivers-in-your-network.
    pub allow: Vec<Range>,
}

/// The trusted authorities and address ranges. Cheap to clone.
#[derive(Clone)]
pub struct Trust(Arc<Inner>);

struct Inner {
    more: RootCertStore,
    allowed: Vec<Range>,
    /// Created when it is first needed, because that reads the system's authorities.
    config: OnceCell<Arc<ClientConfig>>,
}

impl Trust {
    /// Trusts the authorities of this system: those in its package of CA certificates, or those that `SSL_CERT_FILE`
    /// and `SSL_CERT_DIR` name instead.
    #[must_use]
    pub fn system() -> Self {
        Self::and(RootCertStore::empty(), Vec::new())
    }

    /// # Errors
    /// One line for the operator, if `outbound.ca_file` holds no certificates.
    pub fn of(options: &Options) -> Result<Self, String> {
        let more = options.ca_file.as_deref().map(|file| authorities("outbound.ca_file", file)).transpose()?;
        Ok(Self::and(more.unwrap_or_else(RootCertStore::empty), options.allow.clone()))
    }

    /// Trusts the authorities in `file` and no others. Errors call the file `name`.
    ///
    /// # Errors
    /// One line for the operator, if the file holds no certificates.
    pub fn only(name: &str, file: &Path) -> Result<Self, String> {
        let config = OnceCell::new_with(Some(Arc::new(tls_config(authorities(name, file)?)?)));
        Ok(Self(Arc::new(Inner { more: RootCertStore::empty(), allowed: Vec::new(), config })))
    }

    fn and(more: RootCertStore, allowed: Vec<Range>) -> Self {
        Self(Arc::new(Inner { more, allowed, config: OnceCell::new() }))
    }

    /// The ranges in `outbound.allow`.
    #[doc(hidden)]
    pub fn allowed(&self) -> &[Range] {
        &self.0.allowed
    }

    /// Opens TLS to `host`, written as in the URL.
    ///
    /// # Errors
    /// The problem with the server, or with the authorities of this system.
    pub async fn secure(&self, host: &str, stream: TcpStream) -> Result<TlsStream<TcpStream>, String> {
        let name = server_name(host).ok_or_else(|| format!("no certificate can be for {host}"))?;
        let config = self.config().await?;
        TlsConnector::from(config).connect(name, stream).await.map_err(|error| root_cause(&error))
    }

    /// The TLS configuration. Loads the authorities if that has not been done. Loading continues if the caller stops
    /// waiting, because it may take longer than any one caller waits.
    ///
    /// # Errors
    /// There are no authorities.
    pub(super) async fn config(&self) -> Result<Arc<ClientConfig>, String> {
        if let Some(config) = self.0.config.get() {
            return Ok(config.clone());
        }
        let inner = self.0.clone();
        #[expect(clippy::disallowed_methods, reason = "the caller joins it, and the next caller starts it again")]
        let loading = tokio::spawn(async move {
            let load = || async {
                let more = inner.more.clone();
                // This reads some hundred files.
                let loaded = tokio::task::spawn_blocking(move || load(more)).await;
                loaded.map_err(|error| error.to_string()).flatten()
            };
            inner.config.get_or_try_init(load).await.cloned()
        });
        loading.await.map_err(|error| error.to_string()).flatten()
    }
}

/// The name for TLS of a host that is written as in a URL.
pub(super) fn server_name(host: &str) -> Option<ServerName<'static>> {
    let unbracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    ServerName::try_from(unbracketed.to_owned()).ok()
}

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Trust").field("more", &self.0.more.len()).finish_non_exhaustive()
    }
}

fn load(mut roots: RootCertStore) -> Result<Arc<ClientConfig>, String> {
    let system = rustls_native_certs::load_native_certs();
    // Some of the system's many certificates may be unreadable. They are skipped.
    let (added, _) = roots.add_parsable_certificates(system.certs);
    if let Some(error) = system.errors.first() {
        tracing::warn!(
            all = system.errors.len(),
            read = added,
            "certificate authorities of this system cannot be read: {error}"
        );
    }
    if roots.is_empty() {
        let why = system.errors.first().map(|error| format!(" ({error})")).unwrap_or_default();
        return Err(format!(
            "this system has no certificate authorities{why}: install its package of CA certificates, or name some in SSL_CERT_FILE, in --ca-file of a command, or in `outbound.ca_file` of a node"
        ));
    }
    tls_config(roots).map(Arc::new)
}

pub(super) fn tls_config(roots: RootCertStore) -> Result<ClientConfig, String> {
    let config = ClientConfig::builder_with_provider(Arc::new(default_provider()));
    let config = config.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
    let mut config = config.with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(config)
}

/// Reads all authorities in a file. There must be at least one.
fn authorities(name: &str, file: &Path) -> Result<RootCertStore, String> {
    let refused = |what: &dyn Display| format!("`{name}` = {}: {what}", file.display());
    let bytes = std::fs::read(file).map_err(|error| refused(&error))?;
    // Files that were joined have a byte order mark in their middle.
    let text = encoding_rs::UTF_8.decode(&bytes).0.replace('\u{feff}', "");
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(text.as_bytes()) {
        let certificate =
            certificate.map_err(|error| refused(&format_args!("no certificate in PEM form ({error})")))?;
        roots.add(certificate).map_err(|error| refused(&error))?;
    }
    match roots.is_empty() {
        true => Err(refused(&"holds no certificate in PEM form")),
        false => Ok(roots),
    }
}

/// Describes the innermost cause of an error. The errors around it say only that a request failed.
pub(super) fn root_cause(error: &(dyn Error + 'static)) -> String {
    let cause = match error.downcast_ref::<io::Error>() {
        // Its `source` would skip the error in it.
        Some(error) => error.get_ref().map(|cause| cause as &(dyn Error + 'static)),
        None => error.source(),
    };
    match (cause, error.downcast_ref::<rustls::Error>()) {
        (Some(cause), _) => root_cause(cause),
        (None, Some(error)) => describe(error),
        (None, None) => error.to_string(),
    }
}

fn describe(error: &rustls::Error) -> String {
    use rustls::{Error, InvalidMessage};
    match error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "its certificate is of an authority that is not trusted here; --ca-file or SSL_CERT_FILE of a command, or `outbound.ca_file` of a node, names others".into()
        }
        Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        ) => "its certificate is for another name".into(),
        Error::InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. }) => {
            "its certificate has expired".into()
        }
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => "it does not speak TLS".into(),
        other => format!("TLS: {other}"),
    }
}
