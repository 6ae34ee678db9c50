//! TLS to PostgreSQL, with the modes and the files of libpq.
//!
//! The files are read for each connection, so that certificates can be renewed while the mirror runs.
//!
//! Differences from libpq:
//! - Without `sslmode`, the mode is `verify-full` unless all hosts are sockets or on loopback.
//! - A missing or unusable file in `sslrootcert`, `sslcrl` or `sslcrldir` is an error. So is a revocation list without
//!   a certificate authority.
//! - If `verify-ca` or `verify-full` finds no file with an authority, it behaves as with `sslrootcert=system`.
//! - An intermediate authority in `sslrootcert` is trusted even if the file lacks its root. If the file has the root,
//!   the root's expiry and name constraints apply.
//! - The basic constraints and key usages of a root are ignored, and so are the server's `keyUsage` and `nsCertType`.
//! - A checked certificate needs X.509 version 3, and must not be an authority. A revocation list needs version 2.
//! - With `sslmode=prefer` and `sslrootcert`, a failed handshake is not followed by a connection without TLS.
//! - TLS before 1.2, RSA keys below 2,048 bits and signatures with SHA-1 are refused.

mod files;
mod identity;
mod verifier;

use super::{
    hosts::Host,
    settings::Settings,
    wire::{Stream, Transport},
};
use crate::error::{Error, Setback};
use files::Trust;
use identity::{Identity, Offer};
use ring::digest;
use std::{path::PathBuf, sync::Arc};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::{
    TlsConnector,
    rustls::{self, ClientConfig, SupportedProtocolVersion, crypto, pki_types::ServerName, version},
};
use verifier::Verifier;
use x509_parser::{
    oid_registry as oid,
    prelude::{FromDer, X509Certificate},
};

/// The message `SSLRequest` of PostgreSQL's protocol.
const REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
const PROTOCOL: &[u8] = b"postgresql";
/// Follows an error that the default for other machines has caused.
const DEFAULT_HINT: &str = "the default for another machine is sslmode=verify-full. Name the server's authority in \
    --to with sslrootcert=FILE, or choose sslmode=require (no check of the server) or sslmode=disable (no encryption)";

/// The values of `sslmode`, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

pub(super) struct Tls {
    pub mode: Mode,
    /// Nobody has chosen a mode, and a host is another machine.
    verifies_by_default: bool,
    /// The file that `sslcert` names, if it does not exist. libpq then connects without a certificate.
    pub missing_certificate: Option<PathBuf>,
    /// `None` if the server's certificate is not checked.
    trust: Option<Trust>,
    identity: Option<Identity>,
    needs_identity: bool,
    versions: Vec<&'static SupportedProtocolVersion>,
    /// The handshake begins without a request for it.
    is_direct: bool,
    sends_name: bool,
}

impl Tls {
    pub fn new(settings: &Settings, hosts: &[Host]) -> Result<Self, Error> {
        let verifies_by_default = !settings.names_sslmode && !hosts.iter().all(Host::is_local);
        let mode = if verifies_by_default { Mode::VerifyFull } else { mode(settings)? };
        let certificate_mode = settings.choice("sslcertmode", &["disable", "allow", "require"])?;
        let mut tls = Self {
            mode,
            verifies_by_default,
            missing_certificate: None,
            trust: None,
            identity: None,
            needs_identity: certificate_mode == Some("require"),
            versions: versions(settings)?,
            is_direct: settings.choice("sslnegotiation", &["postgres", "direct"])? == Some("direct"),
            sends_name: settings.text("sslsni").is_none_or(|value| value.starts_with('1')),
        };
        if tls.is_direct && mode < Mode::Require {
            return Err(settings.refuse("sslnegotiation", "direct needs sslmode=require, verify-ca or verify-full"));
        }
        if mode == Mode::Disable || hosts.iter().all(Host::is_socket) {
            return Ok(tls);
        }
        let explain =
            |error| if verifies_by_default { Error::Usage(format!("{error}; {DEFAULT_HINT}")) } else { error };
        tls.trust = Trust::new(settings, mode >= Mode::VerifyCa).map_err(explain)?;
        // The authorities of the system sign for everybody, so only the name proves anything.
        if tls.trust.as_ref().is_some_and(Trust::is_system) {
            tls.mode = Mode::VerifyFull;
        }
        if tls.mode == Mode::VerifyFull && hosts.iter().any(|host| host.name.is_empty()) {
            let reason = "sslmode=verify-full also needs the server's name in host";
            return Err(explain(settings.refuse("hostaddr", reason)));
        }
        if certificate_mode != Some("disable") {
            tls.identity = Identity::new(settings)?;
            tls.missing_certificate = settings.path("sslcert").filter(|_| tls.identity.is_none());
        }
        Ok(tls)
    }

    /// Asks the server for TLS. Returns false if it has none, and the mode allows that.
    pub async fn request(&self, socket: &mut Box<dyn Stream>, host: &Host) -> Result<bool, Setback> {
        if self.is_direct {
            return Ok(true);
        }
        socket.write_all(&REQUEST).await.map_err(|error| host.down(&error))?;
        // Only one byte is read, so nothing that came without encryption can pass for a part of the session.
        match socket.read_u8().await.map_err(|error| host.down(&error))? {
            b'S' => Ok(true),
            b'N' if self.mode < Mode::Require => Ok(false),
            b'N' => {
                let text = format!("PostgreSQL at {host} does not offer TLS, which sslmode demands");
                Err(self.explain(Setback::refused(text)))
            }
            b'E' => Err(Setback::Down(format!("PostgreSQL at {host} cannot accept a connection"))),
            _ => Err(Setback::refused(format!("the server at {host} is not PostgreSQL; check the port in --to"))),
        }
    }

    pub async fn handshake(&self, socket: Box<dyn Stream>, host: &Host) -> Result<Transport, Setback> {
        // The files were in order at the start, so somebody may be replacing them.
        let (mut config, offer) = self.config(host).map_err(Setback::Down)?;
        // rustls sends no name for an address. No certificate is for this one.
        let address = || ServerName::from(std::net::Ipv4Addr::UNSPECIFIED);
        let name = ServerName::try_from(host.name.clone()).unwrap_or_else(|_| address());
        (config.alpn_protocols, config.enable_sni) = (vec![PROTOCOL.to_vec()], self.sends_name);
        let connected = TlsConnector::from(Arc::new(config)).connect(name, socket).await;
        let stream =
            connected.map_err(|error| self.explain(Setback::of_tls(&error).unwrap_or_else(|| host.down(&error))))?;
        let session = stream.get_ref().1;
        if self.is_direct && session.alpn_protocol() != Some(PROTOCOL) {
            return Err(Setback::refused(format!("the server at {host} does not support sslnegotiation=direct")));
        }
        let end_point = session.peer_certificates().and_then(|sent| end_point(sent.first()?));
        Ok(Transport { stream: Box::new(stream), end_point, has_certificate: offer.is_taken() })
    }

    pub fn checks_server(&self) -> bool {
        self.trust.is_some()
    }

    pub fn check_client_certificate(&self, transport: &Transport) -> Result<(), Setback> {
        if self.needs_identity && !transport.has_certificate {
            let text = "sslcertmode demands a client certificate, but PostgreSQL asks for none, or sslcert has none";
            return Err(Setback::refused(text.into()));
        }
        Ok(())
    }

    fn explain(&self, setback: Setback) -> Setback {
        if self.verifies_by_default { setback.with_hint(DEFAULT_HINT) } else { setback }
    }

    fn config(&self, host: &Host) -> Result<(ClientConfig, Arc<Offer>), String> {
        let provider = Arc::new(crypto::aws_lc_rs::default_provider());
        let authorities = self.trust.as_ref().map(Trust::load).transpose()?;
        let verifier = Verifier::new(authorities, &host.name, self.mode == Mode::VerifyFull, &provider)?;
        let offer = Arc::new(Offer::new(self.identity.as_ref().map(Identity::load).transpose()?));
        let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(&self.versions);
        let builder = builder.map_err(|error: rustls::Error| format!("TLS: {error}"))?.dangerous();
        Ok((
            builder.with_custom_certificate_verifier(Arc::new(verifier)).with_client_cert_resolver(offer.clone()),
            offer,
        ))
    }
}

fn mode(settings: &Settings) -> Result<Mode, Error> {
    let names = ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"];
    Ok(match settings.choice("sslmode", &names)? {
        Some("disable") if settings.text("sslrootcert").as_deref() == Some(files::SYSTEM) => {
            return Err(settings.refuse("sslmode", "sslrootcert=system demands verify-full"));
        }
        Some("disable") => Mode::Disable,
        Some("allow") => Mode::Allow,
        Some("require") => Mode::Require,
        Some("verify-ca") => Mode::VerifyCa,
        Some("verify-full") => Mode::VerifyFull,
        _ => Mode::Prefer,
    })
}

fn versions(settings: &Settings) -> Result<Vec<&'static SupportedProtocolVersion>, Error> {
    const NAMES: [&str; 4] = ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"];
    let minor = |parameter, default: usize| match settings.text(parameter) {
        Some(text) => (NAMES.iter().position(|name| name.eq_ignore_ascii_case(&text)))
            .ok_or_else(|| settings.refuse(parameter, format!("it must be one of {}", NAMES.join(", ")))),
        None => Ok(default),
    };
    let allowed = minor("ssl_min_protocol_version", 2)?..=minor("ssl_max_protocol_version", 3)?;
    let known = [(2, &version::TLS12), (3, &version::TLS13)].into_iter();
    let versions: Vec<_> = known.filter(|(minor, _)| allowed.contains(minor)).map(|(_, version)| version).collect();
    if versions.is_empty() {
        let reason = "it must be TLSv1.2 or later, and not below ssl_min_protocol_version";
        return Err(settings.refuse("ssl_max_protocol_version", reason));
    }
    Ok(versions)
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, &'static str> {
    X509Certificate::from_der(der).map(|(_, certificate)| certificate).map_err(|_| "it is not in the format X.509")
}

/// The value `tls-server-end-point` of RFC 5929: the certificate's hash, by the function of its own signature.
fn end_point(certificate: &[u8]) -> Option<Vec<u8>> {
    let signature = parse(certificate).ok()?.signature_algorithm.algorithm;
    let functions = [
        (oid::OID_PKCS1_SHA1WITHRSA, &digest::SHA256),
        (oid::OID_PKCS1_SHA256WITHRSA, &digest::SHA256),
        (oid::OID_PKCS1_SHA384WITHRSA, &digest::SHA384),
        (oid::OID_PKCS1_SHA512WITHRSA, &digest::SHA512),
        (oid::OID_SIG_ECDSA_WITH_SHA256, &digest::SHA256),
        (oid::OID_SIG_ECDSA_WITH_SHA384, &digest::SHA384),
        (oid::OID_SIG_ECDSA_WITH_SHA512, &digest::SHA512),
    ];
    let (_, function) = functions.into_iter().find(|(known, _)| *known == signature)?;
    Some(digest::digest(function, certificate).as_ref().to_vec())
}
