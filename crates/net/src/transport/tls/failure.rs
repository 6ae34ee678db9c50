//! Describes the errors of rustls for the operator.

use std::io;
use tokio_rustls::rustls::{self, AlertDescription, CertificateError};

/// The reason why TLS failed on a connection.
#[derive(Debug)]
pub enum Failure {
    /// The peer is a node without certificates.
    OneSided,
    /// A description, to be shown after the peer's address.
    Other(String),
}

impl Failure {
    /// Explains an error of a connection. `None` if it is not a TLS error.
    pub fn of(error: &io::Error) -> Option<Self> {
        use CertificateError as Bad;
        use rustls::Error::{AlertReceived, InvalidCertificate, InvalidMessage, NoCertificatesPresented};
        let text = match error.get_ref()?.downcast_ref::<rustls::Error>()? {
            // The answer of a node without certificates; see `handshake::one_sided_tls`.
            AlertReceived(AlertDescription::UnexpectedMessage) => return Some(Self::OneSided),
            InvalidMessage(rustls::InvalidMessage::InvalidContentType) => "it does not speak TLS",
            InvalidCertificate(Bad::UnknownIssuer | Bad::BadSignature) => {
                "its certificate was issued by an authority that is not in transport.tls.ca_file"
            }
            InvalidCertificate(Bad::Expired | Bad::ExpiredContext { .. }) => {
                "its certificate has expired, or the clock of this node is wrong"
            }
            InvalidCertificate(Bad::NotValidYet | Bad::NotValidYetContext { .. }) => {
                "its certificate is not valid yet, or the clock of this node is wrong"
            }
            AlertReceived(AlertDescription::UnknownCA | AlertDescription::DecryptError) => {
                "it does not trust the authority of this node's certificate"
            }
            AlertReceived(AlertDescription::CertificateExpired) => {
                "it considers this node's certificate expired or not yet valid; check both clocks"
            }
            NoCertificatesPresented => "it has no certificate",
            other => return Some(Self::Other(format!("TLS: {other}"))),
        };
        Some(Self::Other(text.into()))
    }
}
