//! The settings of rustls that all node links have: TLS 1.3, no resumption, and no server name.

use std::sync::Arc;
use tokio_rustls::rustls::{
    CipherSuite, ClientConfig, ConfigBuilder, Error, ServerConfig, WantsVerifier,
    client::{Resumption, WantsClientCert, danger::ServerCertVerifier},
    crypto::{CryptoProvider, aws_lc_rs::default_provider},
    server::NoServerSessionStorage,
    version::TLS13,
};

pub(super) type Provider = Arc<CryptoProvider>;

/// Prefers AES-128-GCM, which is the quickest cipher on processors with AES instructions.
pub(super) fn provider() -> Provider {
    let mut provider = default_provider();
    provider.cipher_suites.sort_by_key(|suite| suite.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
    Arc::new(provider)
}

/// `identify` adds the dialler's certificate, if it has one.
pub(super) fn client_config(
    verifier: Arc<dyn ServerCertVerifier>,
    identify: impl FnOnce(ConfigBuilder<ClientConfig, WantsClientCert>) -> Result<ClientConfig, Error>,
) -> Result<Arc<ClientConfig>, Error> {
    let builder = ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13])?;
    let mut config = identify(builder.dangerous().with_custom_certificate_verifier(verifier))?;
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    Ok(Arc::new(config))
}

/// `identify` adds the check of diallers, and the acceptor's key.
pub(super) fn server_config(
    identify: impl FnOnce(ConfigBuilder<ServerConfig, WantsVerifier>) -> Result<ServerConfig, Error>,
) -> Result<Arc<ServerConfig>, Error> {
    let mut config = identify(ServerConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13])?)?;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}
