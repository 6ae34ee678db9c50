//! Certificates for test servers on `localhost`.

use quorate_client::outbound;
use quorate_net::transport::tls::Authority;
use std::{fs, path::PathBuf, sync::Arc, time::Duration};
use tempfile::TempDir;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpListener,
};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{
        ServerConfig,
        crypto::aws_lc_rs::default_provider,
        pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    },
};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// A private certificate authority. Clients must be configured to trust it.
pub struct Https {
    authority: Authority,
    dir: TempDir,
}

impl Https {
    pub fn new() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (authority, issued) = Authority::create(DAY).expect("an authority");
        let https = Self { authority, dir };
        fs::write(https.ca_file(), issued.certificate).expect("written");
        https
    }

    /// The path of the CA certificate.
    pub fn ca_file(&self) -> PathBuf {
        self.dir.path().join("ca.crt")
    }

    /// Outbound options that trust this CA.
    pub fn outbound(&self) -> outbound::Options {
        outbound::Options { ca_file: Some(self.ca_file()), allow: Vec::new() }
    }

    /// A port on loopback, for a server that is certified as `name`.
    pub async fn listen_as(&self, name: &str) -> Door {
        let issued = self.authority.issue(name, DAY).expect("a certificate");
        let certificate = CertificateDer::from_pem_slice(issued.certificate.as_bytes()).expect("PEM");
        let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).expect("PEM");
        let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_no_client_auth()
            .with_single_cert(vec![certificate], key)
            .expect("a pair");
        Door { listener: loopback().await, tls: Some(TlsAcceptor::from(Arc::new(config))) }
    }

    pub async fn listen(&self) -> Door {
        self.listen_as("localhost").await
    }
}

/// A test server's listener, with or without TLS.
pub struct Door {
    listener: TcpListener,
    tls: Option<TlsAcceptor>,
}

impl Door {
    /// Listens without TLS.
    pub async fn open() -> Self {
        Self { listener: loopback().await, tls: None }
    }

    /// `http://127.0.0.1:PORT` or `https://localhost:PORT`.
    pub fn url(&self) -> String {
        let address = self.listener.local_addr().expect("an address");
        match self.tls {
            None => format!("http://{address}"),
            Some(_) => format!("https://localhost:{}", address.port()),
        }
    }

    /// Passes every connection to `talk`, after its handshake.
    pub async fn serve<F: Future<Output = ()> + Send + 'static>(
        self,
        talk: impl Fn(Stream) -> F + Send + Sync + 'static,
    ) {
        let (tls, talk) = (self.tls, Arc::new(talk));
        while let Ok((stream, _)) = self.listener.accept().await {
            let (tls, talk) = (tls.clone(), talk.clone());
            tokio::spawn(async move {
                match tls {
                    None => talk(Box::new(stream)).await,
                    Some(tls) => {
                        // An error means that the client does not trust the certificate.
                        let Ok(stream) = tls.accept(stream).await else { return };
                        talk(Box::new(stream)).await;
                    }
                }
            });
        }
    }
}

/// A connection, with or without TLS.
pub type Stream = Box<dyn Connection>;

pub trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Connection for S {}

async fn loopback() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").await.expect("a port on loopback")
}
