//! HTTPS on the HTTP port. New connections get a new certificate as soon as its files change; open ones stay as they are.

use crate::options::tls::{CERTIFICATE, KEY, Options};
use quorate_net::files::{
    Reloaded,
    pem::{ExpiryReport, Leaf, PemFile, now},
};
use quorate_runtime::{__private::CertificateKind, Cluster};
use std::{io, sync::Arc};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{ServerConfig, crypto::aws_lc_rs::default_provider},
    server::TlsStream,
};

const HTTP2: &[u8] = b"h2";

/// The certificate of the HTTP port. Cheap to clone.
#[derive(Clone)]
pub(super) struct Tls(Reloaded<Loaded>);

struct Loaded {
    config: Arc<ServerConfig>,
    /// End of the certificate's validity, in seconds since 1970.
    not_after: i64,
}

impl Tls {
    /// Reads the files. `None` if none are set.
    ///
    /// # Errors
    /// One line for the operator, with the key and the file that cannot be used.
    pub fn open(options: &Options) -> Result<Option<Self>, String> {
        if let Some(invalid) = options.problem() {
            return Err(invalid.to_string());
        }
        let (Some(certificate), Some(key)) = (&options.certificate_file, &options.key_file) else { return Ok(None) };
        let paths = vec![certificate.clone(), key.clone()];
        let certificate = PemFile { key: CERTIFICATE, path: certificate.clone() };
        let key = PemFile { key: KEY, path: key.clone() };
        let loaded = Reloaded::open("certificates of the HTTP port", paths, move || load(&certificate, &key));
        loaded.map(|loaded| Some(Self(loaded)))
    }

    /// Checks the files until this future is dropped. Warns before the certificate expires.
    pub async fn watch(self) {
        let mut expiry = ExpiryReport::new("http", format!("replace the files in `{CERTIFICATE}` and `{KEY}`"));
        self.0.watch(move |loaded| expiry.check(loaded.not_after)).await;
    }

    /// Performs the handshake. Returns true if the client has chosen HTTP/2. The caller sets the deadline.
    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(&self, stream: S) -> io::Result<(TlsStream<S>, bool)> {
        let config = self.0.current().config.clone();
        let stream = TlsAcceptor::from(config).accept(stream).await?;
        let is_http2 = stream.get_ref().1.alpn_protocol() == Some(HTTP2);
        Ok((stream, is_http2))
    }
}

/// Adds the certificate of the HTTP port to the status of the cluster.
pub(crate) fn watch_certificate(cluster: &Cluster, options: &Options) {
    let Some(path) = options.certificate_file.clone() else { return };
    let options = options.clone();
    let is_usable = Box::new(move || Tls::open(&options).is_ok());
    cluster.certificates().watch(CertificateKind::Https, PemFile { key: CERTIFICATE, path }, is_usable);
}

fn load(certificate: &PemFile, key: &PemFile) -> Result<Loaded, String> {
    let (chain, private_key) = (certificate.certificates()?, key.private_key()?);
    let leaf = Leaf::parse(&chain[0]).map_err(|error| certificate.refused(error))?;
    let now = now().as_secs().cast_signed();
    if leaf.not_after < now {
        return Err(certificate.refused(format_args!("expired at {}; renew it", leaf.not_after_text)));
    }
    if leaf.not_before > now {
        return Err(certificate.refused("is not valid yet; check the clock of this machine"));
    }
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_no_client_auth()
        .with_single_cert(chain, private_key);
    let mut config =
        config.map_err(|error| key.refused(format_args!("is not the key of `{CERTIFICATE}` ({error})")))?;
    config.alpn_protocols = vec![HTTP2.to_vec(), b"http/1.1".to_vec()];
    Ok(Loaded { config: config.into(), not_after: leaf.not_after })
}
