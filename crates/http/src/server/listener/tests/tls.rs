//! HTTPS, with certificates of a cluster's own authority.

use super::{
    http2::{client_on, get_text},
    idle::{assert_served, until_slow_head_is_cut_off},
    *,
};
use crate::options::tls;
use quorate_net::transport::tls::Authority;
use std::{fs, time::SystemTime};
use tempfile::TempDir;
use tokio_rustls::{
    TlsConnector,
    client::TlsStream,
    rustls::{
        ClientConfig, RootCertStore,
        crypto::aws_lc_rs::default_provider,
        pki_types::{CertificateDer, pem::PemObject},
    },
};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// An authority, and the files of one server.
struct Certificates {
    dir: TempDir,
    authority: Authority,
    root: CertificateDer<'static>,
}

impl Certificates {
    fn new() -> Self {
        let (authority, issued) = Authority::create(DAY).expect("an authority");
        let root = CertificateDer::from_pem_slice(issued.certificate.as_bytes()).expect("a certificate");
        let this = Self { dir: tempfile::tempdir().expect("a temporary directory"), authority, root };
        this.renew(SystemTime::now() + DAY);
        this
    }

    /// Replaces the certificate and its key.
    fn renew(&self, not_after: SystemTime) {
        let issued = self.authority.issue_https_until(&["127.0.0.1".into()], not_after).expect("a certificate");
        let tls = self.tls();
        fs::write(tls.key_file.expect("a key"), issued.key).expect("written");
        fs::write(tls.certificate_file.expect("a certificate"), issued.certificate).expect("written");
    }

    fn tls(&self) -> tls::Options {
        let file = |name: &str| Some(self.dir.path().join(name));
        tls::Options { certificate_file: file("https.crt"), key_file: file("https.key") }
    }

    fn options(&self) -> Options {
        Options { tls: self.tls(), ..Options::default() }
    }

    /// Connects as a client that trusts this authority and speaks one of these protocols.
    async fn connect(&self, address: SocketAddr, protocols: &[&str]) -> io::Result<TlsStream<TcpStream>> {
        let mut roots = RootCertStore::empty();
        roots.add(self.root.clone()).expect("an authority");
        let config = ClientConfig::builder_with_provider(Arc::new(default_provider()));
        let config = config.with_safe_default_protocol_versions().expect("versions");
        let mut config = config.with_root_certificates(roots).with_no_client_auth();
        config.alpn_protocols = protocols.iter().map(|protocol| protocol.as_bytes().to_vec()).collect();
        let connecting = TlsConnector::from(Arc::new(config)).connect(address.ip().into(), connect(address).await);
        timeout(PATIENCE, connecting).await.expect("in time")
    }
}

fn certificate(stream: &TlsStream<TcpStream>) -> CertificateDer<'static> {
    stream.get_ref().1.peer_certificates().expect("a certificate")[0].clone().into_owned()
}

#[tokio::test]
async fn a_client_chooses_between_http_1_and_http_2_in_the_handshake() {
    let certificates = Certificates::new();
    let running = start(certificates.options()).await;
    let stream = certificates.connect(running.address, &["h2", "http/1.1"]).await.expect("trusted");
    let (client, _connection) = client_on(stream).await;
    assert_eq!(get_text(&client, "/").await, "hello");
    for protocols in [&["http/1.1"][..], &[]] {
        let mut stream = certificates.connect(running.address, protocols).await.expect("trusted");
        send(&mut stream, "/").await;
        assert!(read_until(&mut stream, "hello").await.starts_with("HTTP/1.1 200"), "{protocols:?}");
    }
}

#[tokio::test]
async fn an_idle_connection_outlasts_the_header_timeout_over_tls() {
    let certificates = Certificates::new();
    let running = start(Options { header_read_timeout: Duration::from_secs(1), ..certificates.options() }).await;
    let connect = async || certificates.connect(running.address, &[]).await.expect("trusted");
    let mut idle = connect().await;
    for _ in 0..2 {
        until_slow_head_is_cut_off(connect().await).await;
        assert_served(&mut idle).await;
    }
}

#[tokio::test]
async fn a_client_that_does_not_know_the_authority_gets_no_connection() {
    let certificates = Certificates::new();
    let running = start(certificates.options()).await;
    let error = Certificates::new().connect(running.address, &[]).await.expect_err("another authority");
    assert!(error.to_string().contains("UnknownIssuer"), "{error}");
}

#[tokio::test]
async fn a_request_without_tls_is_told_to_use_it() {
    let certificates = Certificates::new();
    let running = start(certificates.options()).await;
    let mut stream = connect(running.address).await;
    send(&mut stream, "/").await;
    let answer = read_until(&mut stream, "").await;
    assert!(answer.starts_with("HTTP/1.1 400") && answer.contains("this port accepts HTTPS only"), "{answer}");
}

#[tokio::test]
async fn a_connection_beyond_the_limit_is_told_so_over_tls() {
    let certificates = Certificates::new();
    let running = start(Options { connections_max: 1, ..certificates.options() }).await;
    let mut busy = certificates.connect(running.address, &[]).await.expect("trusted");
    send(&mut busy, "/slow").await;
    timeout(PATIENCE, running.reached.notified()).await.expect("the request in the handler");
    let mut refused = certificates.connect(running.address, &[]).await.expect("trusted");
    send(&mut refused, "/").await;
    let answer = read_until(&mut refused, "").await;
    assert!(answer.starts_with("HTTP/1.1 503") && answer.contains("too-many-connections"), "{answer}");
}

#[tokio::test]
async fn a_slow_handshake_is_cut_off_and_gives_way_to_other_connections() {
    let certificates = Certificates::new();
    // The beginning of a handshake.
    let begin = async |running: &Running| {
        let mut stream = connect(running.address).await;
        stream.write_all(&[22, 3, 1]).await.expect("written");
        stream
    };
    let short = Options { header_read_timeout: Duration::from_millis(100), ..certificates.options() };
    let running = start(short).await;
    assert_eq!(read_until(&mut begin(&running).await, "").await, "");

    let running = start(Options { connections_max: 1, ..certificates.options() }).await;
    let mut slow = begin(&running).await;
    let mut other = certificates.connect(running.address, &[]).await.expect("trusted");
    assert_eq!(read_until(&mut slow, "").await, "");
    send(&mut other, "/").await;
    assert!(read_until(&mut other, "hello").await.starts_with("HTTP/1.1 200"));
}

#[tokio::test]
async fn a_client_that_reads_nothing_of_its_response_is_cut_off_over_tls() {
    let certificates = Certificates::new();
    let options = Options { send_timeout: Duration::from_millis(100), ..certificates.options() };
    let running = start(options).await;
    let mut client = certificates.connect(running.address, &[]).await.expect("trusted");
    send(&mut client, "/endless").await;
    timeout(PATIENCE, running.dropped.notified()).await.expect("the response given up");
}

#[tokio::test]
async fn a_renewed_certificate_is_used_for_new_connections_and_open_ones_stay() {
    let certificates = Certificates::new();
    let running = start(certificates.options()).await;
    let mut open = certificates.connect(running.address, &[]).await.expect("trusted");
    certificates.renew(SystemTime::now() + DAY / 2);
    let renewed = async {
        while certificate(&certificates.connect(running.address, &[]).await.expect("trusted")) == certificate(&open) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, renewed).await.expect("the new certificate");
    send(&mut open, "/").await;
    assert!(read_until(&mut open, "hello").await.starts_with("HTTP/1.1 200"));
}

#[test]
fn a_certificate_that_cannot_be_used_is_named_with_its_key_and_file() {
    let certificates = Certificates::new();
    let refused = |options: tls::Options| {
        let options = Options { tls: options, ..Options::default() };
        options.check_files().expect_err("it cannot be used")
    };
    let good = certificates.tls();
    assert_eq!(certificates.options().check_files(), Ok(()));
    let error = refused(tls::Options { key_file: None, ..good.clone() });
    assert!(error.contains("`http.tls.certificate_file` and `http.tls.key_file`: only one of them"), "{error}");
    let other = Certificates::new();
    let error = refused(tls::Options { key_file: other.tls().key_file, ..good.clone() });
    assert!(error.contains("`http.tls.key_file` = ") && error.contains("is not the key of"), "{error}");
    let error = refused(tls::Options { certificate_file: good.key_file.clone(), ..good.clone() });
    assert!(error.contains("`http.tls.certificate_file` = ") && error.contains("https.key: contains no"), "{error}");
    certificates.renew(SystemTime::now() - Duration::from_secs(60));
    let error = refused(good);
    assert!(error.contains("`http.tls.certificate_file` = ") && error.contains("https.crt: expired at"), "{error}");
}
