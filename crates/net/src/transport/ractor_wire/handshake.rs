//! The handshake on a new connection. Both sides prove that they know the cluster secret, and the dialler states the
//! purpose of the connection.
//!
//! ```text
//! dialler                                            acceptor
//!   magic, version, purpose, nonce, port ──────────▶
//!   ◀────────────────────────── magic, version, nonce, port
//!   ◀───────── TLS begins, if it is needed ─────────▶
//!   length, body, HMAC(greeting, session, body) ───▶
//!   ◀───── status, length, body, HMAC(all of the above)
//! ```
//!
//! The first two messages are the [`Greeting`]. In it, each side names the dialler's port if it sees a loopback connection.
//! The ports are equal only if no proxy lies in between, and only such a connection does without TLS.
//!
//! Nodes of neighbouring versions understand each other, so that a cluster can be upgraded one node at a time. The dialler
//! begins with its newest version. An acceptor that does not know it answers with its own, and the dialler tries again
//! with that.
//!
//! Invariants:
//! - The secret never crosses the wire.
//! - A proof is valid only in its own TLS session, or on its own loopback connection.
//! - Two nodes never agree on a version below the newest one that both speak.
//! - Every length is checked before memory is allocated by it.
//! - Nothing is read past the handshake.
//! - The dialler proves itself first, so a stranger gets no data to test guessed secrets against.
//!
//! The caller sets the deadline.

use crate::transport::{
    INTRODUCTION_BYTES_MAX, PROTOCOLS, tls,
    versions::Mismatch,
    wire::{Hello, LinkId},
};
use bytes::{Buf, Bytes};
use quorate_entity::{ClusterId, NodeId};
use ring::{hmac, rand::SecureRandom};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

pub(super) const MAGIC: [u8; 8] = *b"QUORATE\n";
/// The first bytes of TLS records (RFC 8446, 5.1): a client begins with a handshake; an alert can end a connection.
const TLS_HANDSHAKE: u8 = 22;
const TLS_ALERT: u8 = 21;
/// A fatal alert, `unexpected_message` (RFC 8446, 6.2). A peer with TLS decodes it; a peer without TLS recognizes its
/// first byte.
const ONE_SIDED_TLS: [u8; 7] = [TLS_ALERT, 3, 3, 0, 2, 2, 10];
/// More bytes than a dialler sends before it waits for an answer.
const BEGINNING_BYTES_MAX: usize = 4096;
const NONCE_BYTES: usize = 32;
const TAG_BYTES: usize = 32;
/// Longest node name on the wire, in bytes.
const NAME_BYTES_MAX: usize = 255;
/// Longest error text for a refused connection, in bytes.
const REFUSAL_BYTES_MAX: usize = 1024;

/// The first version with this handshake. A dialler that is too old completes it, so that it gets the reason in words.
const FIRST_VERSION: u16 = 2;
/// The first version that encrypts without certificates.
const ENCRYPTING_VERSION: u16 = 7;
/// The end of the nonce of an acceptor that speaks a newer version than the dialler has asked for, as in RFC 8446, 4.1.3.
/// The proofs of all versions cover the nonce, so nobody can remove the mark.
const NEWER_MARK: [u8; 8] = *b"DOWNGRD\n";

const PURPOSE_LINK: u8 = 1;
const PURPOSE_INTRODUCTION: u8 = 2;

const STATUS_DONE: u8 = 0;
const STATUS_WRONG_SECRET: u8 = 1;
const STATUS_UNKNOWN: u8 = 2;
const STATUS_REFUSED: u8 = 3;

/// The purpose of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Link,
    Introduction,
}

impl Purpose {
    fn byte(self) -> [u8; 1] {
        match self {
            Self::Link => [PURPOSE_LINK],
            Self::Introduction => [PURPOSE_INTRODUCTION],
        }
    }
}

/// The acceptor's answer to a dialler that has proven itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Answer {
    /// Link: the acceptor's boot id. Introduction: the reply.
    Done(Bytes),
    /// The acceptor does not know the dialler yet.
    Unknown(String),
    Refused(String),
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("the program that listens there is not a Quorate node")]
    NotQuorate,
    #[error("one side has a certificate for node links (transport.tls), the other has none")]
    OneSidedTls,
    #[error("{0}")]
    Tls(String),
    #[error("{}", Mismatch { theirs: *theirs, ours: *PROTOCOLS.end() })]
    Version { theirs: u16 },
    #[error("something between the nodes has asked for an older version of the link protocol than both speak")]
    Downgrade,
    #[error("the cluster secret differs")]
    WrongSecret,
    #[error("malformed handshake: {0}")]
    Malformed(&'static str),
    #[error("the connection was closed during the handshake")]
    Closed,
    #[error(transparent)]
    Io(io::Error),
}

impl Error {
    /// A short name for metrics.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::NotQuorate => "not-quorate",
            Self::OneSidedTls => "one-sided-tls",
            Self::Tls(_) => "tls",
            Self::Version { .. } | Self::Downgrade => "version",
            Self::WrongSecret => "wrong-secret",
            Self::Malformed(_) => "malformed",
            Self::Closed => "closed",
            Self::Io(_) => "io",
        }
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        match tls::Failure::of(&error) {
            Some(tls::Failure::OneSided) => return Self::OneSidedTls,
            Some(tls::Failure::Other(text)) => return Self::Tls(text),
            None => {}
        }
        match error.kind() {
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => Self::Closed,
            _ => Self::Io(error),
        }
    }
}

/// Keys derived from the cluster secret. The secret itself is not kept.
#[derive(Clone)]
pub(super) struct Keys {
    handshake: hmac::Key,
    cookie: String,
}

impl Keys {
    pub fn derive(secret: &[u8]) -> Self {
        let key = blake3::derive_key("quorate 2026-11 node link handshake", secret);
        let cookie = blake3::derive_key("quorate 2026-11 ractor_cluster cookie", secret);
        Self {
            handshake: hmac::Key::new(hmac::HMAC_SHA256, &key),
            cookie: blake3::Hash::from_bytes(cookie).to_hex().to_string(),
        }
    }

    /// The cookie that `ractor_cluster` uses to authenticate its sessions, in addition to this handshake.
    pub fn cookie(&self) -> String {
        self.cookie.clone()
    }

    fn sign(&self, parts: &[&[u8]]) -> [u8; TAG_BYTES] {
        let mut context = hmac::Context::with_key(&self.handshake);
        for part in parts {
            context.update(&(part.len() as u64).to_be_bytes());
            context.update(part);
        }
        let mut tag = [0; TAG_BYTES];
        tag.copy_from_slice(context.sign().as_ref());
        tag
    }

    fn compare(&self, expected: &[u8; TAG_BYTES], tag: &[u8; TAG_BYTES]) -> Result<(), Error> {
        // Compares MACs of the tags, so that the comparison takes the same time for any tag.
        let check = hmac::sign(&self.handshake, expected);
        hmac::verify(&self.handshake, tag, check.as_ref()).map_err(|_| Error::WrongSecret)
    }
}

fn nonce() -> Result<[u8; NONCE_BYTES], Error> {
    let mut nonce = [0; NONCE_BYTES];
    ring::rand::SystemRandom::new().fill(&mut nonce).map_err(|_| Error::Io(io::Error::other("no randomness")))?;
    Ok(nonce)
}

/// The first two messages. Nothing in them is proven yet.
pub(super) struct Greeting {
    version: u16,
    purpose: Purpose,
    dialler_nonce: [u8; NONCE_BYTES],
    acceptor_nonce: [u8; NONCE_BYTES],
    /// The loopback port that both sides have named, or 0.
    shared_port: u16,
}

impl Greeting {
    /// The dialling side. [`Error::Version`] names the acceptor's version.
    pub async fn send<S>(stream: &mut S, version: u16, purpose: Purpose, loopback_port: u16) -> Result<Self, Error>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let dialler_nonce = nonce()?;
        write_start(stream, version, &[&purpose.byte()[..], &dialler_nonce].concat(), loopback_port).await?;
        let theirs = read_start(stream).await?;
        if theirs != version {
            return Err(Error::Version { theirs });
        }
        let acceptor_nonce = read_array(stream).await?;
        let shared_port = read_shared_port(stream, version, loopback_port).await?;
        Ok(Self { version, purpose, dialler_nonce, acceptor_nonce, shared_port })
    }

    /// The accepting side, which speaks the versions up to `newest`.
    pub async fn receive<S>(stream: &mut S, newest: u16, loopback_port: u16) -> Result<Self, Error>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let version = match read_start(stream).await {
            Err(Error::OneSidedTls) => return Err(one_sided_tls(stream).await),
            start => start?,
        };
        if !(FIRST_VERSION..=newest).contains(&version) {
            // Sent so that the other side can use this version, or name both.
            stream.write_all(&[&MAGIC[..], &newest.to_be_bytes()].concat()).await?;
            stream.flush().await?;
            return Err(Error::Version { theirs: version });
        }
        let purpose = stream.read_u8().await?;
        let dialler_nonce = read_array(stream).await?;
        let shared_port = read_shared_port(stream, version, loopback_port).await?;
        let purpose = match purpose {
            PURPOSE_LINK => Purpose::Link,
            PURPOSE_INTRODUCTION => Purpose::Introduction,
            _ => return Err(Error::Malformed("unknown purpose")),
        };
        let mut acceptor_nonce = nonce()?;
        if version < newest {
            acceptor_nonce[NONCE_BYTES - NEWER_MARK.len()..].copy_from_slice(&NEWER_MARK);
        }
        write_start(stream, version, &acceptor_nonce, loopback_port).await?;
        Ok(Self { version, purpose, dialler_nonce, acceptor_nonce, shared_port })
    }

    /// Returns `true` if the rest of the connection must be inside TLS.
    pub fn needs_tls(&self) -> bool {
        self.version >= ENCRYPTING_VERSION && self.shared_port == 0
    }

    /// Returns `true` if both the acceptor and a dialler with the versions up to `newest` speak a newer version.
    pub fn is_downgraded(&self, newest: u16) -> bool {
        self.version < newest && self.acceptor_nonce.ends_with(&NEWER_MARK)
    }

    /// The rest of the dialling side, up to the acceptor's answer. `binding` identifies the TLS session.
    pub async fn prove<S>(&self, stream: &mut S, keys: &Keys, binding: &[u8], body: &[u8]) -> Result<Answer, Error>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let proof = self.proof(keys, binding, body);
        let message = [&(body.len() as u32).to_be_bytes()[..], body, &proof].concat();
        stream.write_all(&message).await?;
        stream.flush().await?;
        let status = stream.read_u8().await?;
        if status == STATUS_WRONG_SECRET {
            return Err(Error::WrongSecret);
        }
        let answer = read_body(stream, INTRODUCTION_BYTES_MAX).await?;
        let tag = read_array(stream).await?;
        keys.compare(&keys.sign(&[b"answer", &[status], &proof, &answer]), &tag)?;
        let text = || String::from_utf8_lossy(&answer).into_owned();
        match status {
            STATUS_DONE => Ok(Answer::Done(answer.clone())),
            STATUS_UNKNOWN => Ok(Answer::Unknown(text())),
            STATUS_REFUSED => Ok(Answer::Refused(text())),
            _ => Err(Error::Malformed("unknown status")),
        }
    }

    /// The accepting side, until the dialler has proven itself. [`Proven::answer`] completes it.
    pub async fn verify<S>(&self, stream: &mut S, keys: &Keys, binding: &[u8]) -> Result<Proven, Error>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let body_max = match self.purpose {
            Purpose::Link => Hello::BYTES_MAX,
            Purpose::Introduction => INTRODUCTION_BYTES_MAX,
        };
        let body = read_body(stream, body_max).await?;
        let proof = read_array(stream).await?;
        if let Err(error) = keys.compare(&self.proof(keys, binding, &body), &proof) {
            stream.write_all(&[STATUS_WRONG_SECRET]).await?;
            stream.flush().await?;
            return Err(error);
        }
        Ok(Proven { version: self.version, purpose: self.purpose, body, proof })
    }

    fn proof(&self, keys: &Keys, binding: &[u8], body: &[u8]) -> [u8; TAG_BYTES] {
        let purpose = self.purpose.byte();
        let version = self.version.to_be_bytes();
        let port = self.shared_port.to_be_bytes();
        let mut parts: Vec<&[u8]> = vec![b"dial", &purpose, &self.dialler_nonce, &self.acceptor_nonce, body];
        if self.version >= ENCRYPTING_VERSION {
            parts.extend([&version[..], &port, binding]);
        }
        keys.sign(&parts)
    }
}

/// Tells a dialler that only one side uses TLS.
pub(super) async fn one_sided_tls<S: AsyncRead + AsyncWrite + Unpin>(stream: &mut S) -> Error {
    // Read first: closing a connection with unread data would discard the answer.
    let mut beginning = [0; BEGINNING_BYTES_MAX];
    let told = async {
        let _ = stream.read(&mut beginning).await?;
        stream.write_all(&ONE_SIDED_TLS).await?;
        stream.shutdown().await
    };
    // It does not matter whether the dialler receives this.
    let _ = told.await;
    Error::OneSidedTls
}

/// A connection whose dialler has proven itself.
pub(super) struct Proven {
    /// The dialler's version. The caller must refuse one that is too old.
    pub version: u16,
    pub purpose: Purpose,
    pub body: Bytes,
    proof: [u8; TAG_BYTES],
}

impl Proven {
    /// Sends the result to the dialler.
    pub async fn answer<S: AsyncWrite + Unpin>(
        &self,
        stream: &mut S,
        keys: &Keys,
        answer: &Answer,
    ) -> Result<(), Error> {
        let clipped;
        let (status, body): (u8, &[u8]) = match answer {
            Answer::Done(body) => (STATUS_DONE, body),
            Answer::Unknown(text) => {
                clipped = clip(text);
                (STATUS_UNKNOWN, clipped)
            }
            Answer::Refused(text) => {
                clipped = clip(text);
                (STATUS_REFUSED, clipped)
            }
        };
        let tag = keys.sign(&[b"answer", &[status], &self.proof, body]);
        let message = [&[status][..], &(body.len() as u32).to_be_bytes(), body, &tag].concat();
        stream.write_all(&message).await?;
        Ok(stream.flush().await?)
    }
}

fn clip(text: &str) -> &[u8] {
    &text.as_bytes()[..text.len().min(REFUSAL_BYTES_MAX)]
}

async fn write_start<S: AsyncWrite + Unpin>(stream: &mut S, version: u16, fields: &[u8], port: u16) -> io::Result<()> {
    let mut message = [&MAGIC[..], &version.to_be_bytes(), fields].concat();
    if version >= ENCRYPTING_VERSION {
        message.extend(port.to_be_bytes());
    }
    stream.write_all(&message).await?;
    stream.flush().await
}

async fn read_shared_port<S: AsyncRead + Unpin>(stream: &mut S, version: u16, mine: u16) -> io::Result<u16> {
    let is_shared = version >= ENCRYPTING_VERSION && stream.read_u16().await? == mine;
    Ok(if is_shared { mine } else { 0 })
}

/// The version of the other side.
async fn read_start<S: AsyncRead + Unpin>(stream: &mut S) -> Result<u16, Error> {
    let first = stream.read_u8().await?;
    if [TLS_HANDSHAKE, TLS_ALERT].contains(&first) {
        return Err(Error::OneSidedTls);
    }
    let rest: [u8; MAGIC.len() - 1] = read_array(stream).await?;
    if first != MAGIC[0] || rest != MAGIC[1..] {
        return Err(Error::NotQuorate);
    }
    Ok(stream.read_u16().await?)
}

async fn read_array<const N: usize, S: AsyncRead + Unpin>(stream: &mut S) -> Result<[u8; N], Error> {
    let mut bytes = [0; N];
    stream.read_exact(&mut bytes).await?;
    Ok(bytes)
}

async fn read_body<S: AsyncRead + Unpin>(stream: &mut S, len_max: usize) -> Result<Bytes, Error> {
    let len = stream.read_u32().await? as usize;
    if len > len_max {
        return Err(Error::Malformed("a length is out of range"));
    }
    let mut body = vec![0; len];
    stream.read_exact(&mut body).await?;
    Ok(body.into())
}

impl Hello {
    /// Longest encoding of a hello.
    pub(super) const BYTES_MAX: usize = 4 * 8 + 2 * (1 + NAME_BYTES_MAX) + 16;

    /// The body of a link handshake. Names longer than 255 bytes are truncated, and then refused by the peer.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(Self::BYTES_MAX);
        for number in [self.link.0, self.from.0, self.boot_id, self.to.0] {
            bytes.extend_from_slice(&number.to_be_bytes());
        }
        for name in [&self.from_name, &self.to_name] {
            let name = &name.as_bytes()[..name.len().min(NAME_BYTES_MAX)];
            bytes.push(name.len() as u8);
            bytes.extend_from_slice(name);
        }
        if let Some(cluster) = self.cluster {
            bytes.extend_from_slice(&cluster.0.to_be_bytes());
        }
        bytes
    }

    pub(super) fn decode(mut bytes: Bytes) -> Result<Self, Error> {
        const SHORT: Error = Error::Malformed("short hello");
        let mut number = || bytes.try_get_u64().map_err(|_| SHORT);
        let (link, from, boot_id, to) = (number()?, number()?, number()?, number()?);
        let mut name = || {
            let len = usize::from(bytes.try_get_u8().map_err(|_| SHORT)?);
            if bytes.len() < len {
                return Err(SHORT);
            }
            String::from_utf8(bytes.split_to(len).to_vec()).map_err(|_| Error::Malformed("a name is not UTF-8"))
        };
        let (from_name, to_name) = (name()?, name()?);
        let cluster = bytes.try_get_u128().ok().map(ClusterId);
        if !bytes.is_empty() {
            return Err(Error::Malformed("long hello"));
        }
        Ok(Self { link: LinkId(link), from: NodeId(from), from_name, boot_id, to: NodeId(to), to_name, cluster })
    }
}

#[cfg(test)]
#[path = "../tests/handshake.rs"]
mod tests;
