//! TLS between nodes that have no certificates.
//!
//! The acceptor shows a random raw public key (RFC 7250), and the dialler accepts any key. So a session alone proves
//! nothing about its other end: the handshake inside it must cover the session's [`binding`]. Somebody in the middle has
//! two sessions with different bindings, and cannot make the proof for either without the cluster secret.
//!
//! The key is not derived from the secret, because a stranger could then test guessed secrets against it.

use super::configs::{Provider, client_config, provider, server_config};
use ring::{rand::SystemRandom, signature::Ed25519KeyPair};
use std::{io, net::Ipv4Addr, sync::Arc};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{
    TlsAcceptor, TlsConnector, TlsStream,
    rustls::{
        DigitallySignedStruct, Error, PeerIncompatible, SignatureScheme,
        client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        crypto::verify_tls13_signature_with_raw_key,
        pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, UnixTime},
        server::AlwaysResolvesServerRawPublicKeys,
        sign::CertifiedKey,
    },
};

/// The label and the length of a channel binding (RFC 9266).
const BINDING_LABEL: &[u8] = b"EXPORTER-Channel-Binding";
const BINDING_BYTES: usize = 32;

/// Encrypts connections without authenticating them.
pub(in crate::transport) struct Anonymous {
    connector: TlsConnector,
    acceptor: TlsAcceptor,
}

impl Anonymous {
    pub fn new() -> Result<Self, Error> {
        let key = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).map_err(|_| Error::FailedToGetRandomBytes)?;
        let key = provider().key_provider.load_private_key(PrivatePkcs8KeyDer::from(key.as_ref().to_vec()).into())?;
        let public = key.public_key().expect("an Ed25519 key has a public key").to_vec();
        let shown = AlwaysResolvesServerRawPublicKeys::new(Arc::new(CertifiedKey::new(vec![public.into()], key)));
        let server = server_config(|builder| Ok(builder.with_no_client_auth().with_cert_resolver(Arc::new(shown))))?;
        let client = client_config(Arc::new(AnyKey(provider())), |builder| Ok(builder.with_no_client_auth()))?;
        Ok(Self { connector: client.into(), acceptor: server.into() })
    }

    pub async fn connect<S: AsyncRead + AsyncWrite + Unpin>(&self, stream: S) -> io::Result<TlsStream<S>> {
        Ok(self.connector.connect(Ipv4Addr::UNSPECIFIED.into(), stream).await?.into())
    }

    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(&self, stream: S) -> io::Result<TlsStream<S>> {
        Ok(self.acceptor.accept(stream).await?.into())
    }
}

/// A value that both ends of a TLS session know, and that differs for every other session.
pub(in crate::transport) fn binding<S>(stream: &TlsStream<S>) -> io::Result<Vec<u8>> {
    let output = vec![0; BINDING_BYTES];
    let exported = match stream {
        TlsStream::Client(stream) => stream.get_ref().1.export_keying_material(output, BINDING_LABEL, None),
        TlsStream::Server(stream) => stream.get_ref().1.export_keying_material(output, BINDING_LABEL, None),
    };
    exported.map_err(io::Error::other)
}

#[derive(Debug)]
struct AnyKey(Provider);

impl ServerCertVerifier for AnyKey {
    fn verify_server_cert(
        &self,
        _key: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _key: &CertificateDer<'_>,
        _signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls13_signature_with_raw_key(message, &key.as_ref().into(), signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}
