//! The production wire: TCP connections that this module accepts and dials, with `ractor_cluster` on top.
//!
//! ```text
//! accept / dial ─▶ handshake and TLS ─▶ introduction: one request, one reply
//!                                  └──▶ link: session of ractor_cluster ─▶ batch receivers find each other
//! ```
//!
//! This module replaces the listener of `ractor_cluster`, because one silent client blocks that listener, and its
//! cookie gives no security. `ractor_cluster` also does not reconnect, notice a frozen peer, or distinguish an old
//! connection from a new one; [`super::links`] does. Its registries belong to the process. Several of these wires can still
//! run in one process, because a session announces only its own batch receiver: see [`announcements`].

mod accept;
mod announcements;
mod batch_receiver;
mod dial;
#[cfg(any(test, fuzzing))]
pub(super) mod fuzzing;
mod handshake;
mod pending_handshakes;
mod sessions;
mod stream;
mod timeouts;

use super::{
    BATCH_BYTES_MAX, Counterpart, FRAME_BYTES_MAX, Handler, Identity, Introduced, Options, Peer,
    links::Links,
    tls::{Anonymous, Tls},
    versions::Versions,
    wire::{DialError, Hello, Line, LinkId, Process, Wire},
};
use crate::{
    __private::supervision::{self, spawn_restarting},
    impairment::Impairments,
    transport::ractor_wire::{
        batch_receiver::BatchReceiver,
        handshake::{Answer, Greeting, Keys, Purpose},
        pending_handshakes::PendingHandshakes,
        sessions::{Connection, Sessions, Stage, Subscription},
        stream::{Channel, LinkStream, Side},
    },
};
use bytes::{Buf, Bytes};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_entity::NodeId;
use quorate_telemetry::Limited;
use ractor::{Actor, ActorRef};
use ractor_cluster::{NodeServer, NodeServerMessage, node::NodeConnectionMode};
use std::{
    io::ErrorKind,
    net::Ipv4Addr,
    sync::{Arc, Weak, atomic::AtomicU64},
    time::Duration,
};
use tokio::{
    net::TcpListener,
    runtime::Handle,
    sync::Semaphore,
    task::{AbortHandle, JoinHandle},
    time::timeout,
};

/// Timeout from the end of our handshake until both batch receivers know each other.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum time for which an introduction waits for the first lookup of a name, before its timeout begins.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for an actor to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// The largest message of a session: the largest batch and its envelope.
const SESSION_FRAME_BYTES_MAX: u64 = (FRAME_BYTES_MAX + BATCH_BYTES_MAX) as u64;

/// An error while starting the node links.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The options are invalid. The text describes the problem.
    #[error("node links: {0}")]
    Options(String),
    /// The node's name is empty or too long. Contains its length in bytes.
    #[error("node links: the name must have 1 to 255 bytes, not {0}")]
    Name(usize),
    /// The cluster secret is empty.
    #[error("node links: the cluster secret is empty")]
    NoSecret,
    /// The key that encrypts links cannot be created. The text describes the problem.
    #[error("node links: cannot create a key: {0}")]
    Key(String),
    /// `ractor` cannot start an actor.
    #[error("node links: {0}")]
    Actor(#[from] ractor::SpawnErr),
    /// The node server of `ractor_cluster` stopped while it was starting.
    #[error("node links: the node server stopped while starting")]
    Stopped,
}

pub(super) struct RactorWire {
    links: Weak<Links>,
    options: Options,
    name: String,
    boot_id: u64,
    keys: Keys,
    versions: Arc<Versions>,
    tls: Option<Tls>,
    anonymous: Anonymous,
    /// Source address of outgoing connections. `None` lets the system choose.
    from: Option<Ipv4Addr>,
    server: ActorRef<NodeServerMessage>,
    receiver: ActorRef<batch_receiver::Batch>,
    sessions: Arc<Sessions>,
    pending_handshakes: Arc<PendingHandshakes>,
    introductions: Arc<Semaphore>,
    timeouts: timeouts::Timeouts,
    /// Tokio tasks that run until the links are closed.
    background: Mutex<Vec<AbortHandle>>,
    log: Limited,
    /// Number of connections that were refused or dropped before they finished the handshake.
    rejected: AtomicU64,
}

/// Starts node links on a listener that is already bound.
pub(super) async fn start(
    options: &Options,
    identity: Identity,
    listener: TcpListener,
    handler: Arc<dyn Handler>,
    impairments: Impairments,
    versions: Versions,
) -> Result<(Arc<Links>, Arc<RactorWire>), StartError> {
    crate::Invalid::first(options.problems()).map_err(StartError::Options)?;
    if identity.name.is_empty() || identity.name.len() > 255 {
        return Err(StartError::Name(identity.name.len()));
    }
    if identity.secret.is_empty() {
        return Err(StartError::NoSecret);
    }
    let keys = Keys::derive(&identity.secret);
    let anonymous = Anonymous::new().map_err(|error| StartError::Key(error.to_string()))?;
    let links =
        Links::new(identity.name.clone(), identity.boot_id, options.clone(), handler, impairments, versions.into());
    let sessions = Sessions::new(Arc::downgrade(&links));
    let server = start_server(&identity, &keys, &sessions, &links).await?;
    let receiver =
        BatchReceiver { name: identity.name.clone(), links: Arc::downgrade(&links), sessions: sessions.clone() };
    let (receiver, running) = Actor::spawn(None, receiver, ()).await?;
    report_end(running, &links, "the receiver of batches has ended");
    let wire = Arc::new(RactorWire {
        versions: links.versions.clone(),
        links: Arc::downgrade(&links),
        options: options.clone(),
        name: identity.name,
        boot_id: identity.boot_id,
        keys,
        tls: identity.tls,
        anonymous,
        from: dial::source(&listener),
        server,
        receiver,
        sessions,
        pending_handshakes: PendingHandshakes::new(options.handshakes_max),
        introductions: Arc::new(Semaphore::new(options.introductions_max)),
        timeouts: timeouts::Timeouts::default(),
        background: Mutex::default(),
        log: Limited::new(),
        rejected: AtomicU64::new(0),
    });
    links.attach(Arc::new(wire.clone()));
    let (runtime, accepting, listener) = (Handle::current(), wire.clone(), Arc::new(listener));
    let accept = move || accept::run(accepting.clone(), listener.clone());
    let mut background = vec![spawn_restarting(&runtime, accept).abort_handle()];
    let watch = |tls: Tls| spawn_restarting(&runtime, move || tls.clone().watch()).abort_handle();
    background.extend(wire.tls.clone().map(watch));
    *wire.background.lock() = background;
    Ok((links, wire))
}

/// No link works without this actor, and its sessions cannot be given to another one.
fn report_end(actor: JoinHandle<()>, links: &Arc<Links>, why: &'static str) {
    let links = Arc::downgrade(links);
    supervision::spawn(async move {
        // A task is cancelled only with its runtime.
        if !actor.await.is_err_and(|error| error.is_cancelled())
            && let Some(links) = links.upgrade()
        {
            links.wire_failed(why);
        }
    });
}

async fn start_server(
    identity: &Identity,
    keys: &Keys,
    sessions: &Arc<Sessions>,
    links: &Arc<Links>,
) -> Result<ActorRef<NodeServerMessage>, StartError> {
    // The name is unique per process, because after a crash the peer may still hold a session with the former process.
    // Host and port must differ too, or two nodes would take each other for themselves.
    let unique = format!("{}-{:016x}", identity.name, identity.boot_id);
    let server = NodeServer::new(0, keys.cookie(), unique.clone(), unique, None, Some(NodeConnectionMode::Isolated))
        .with_listen_addr(std::net::Ipv4Addr::LOCALHOST.into())
        .with_max_inbound_frame_size(SESSION_FRAME_BYTES_MAX);
    let (server, running) = Actor::spawn(None, server, ()).await?;
    report_end(running, links, "the node server has ended");
    let subscription = Box::new(Subscription(sessions.clone()));
    let subscribed = server.cast(NodeServerMessage::SubscribeToEvents { id: "quorate".to_owned(), subscription });
    subscribed.map_err(|_| StartError::Stopped)?;
    Ok(server)
}

/// A node that has answered a handshake.
struct Reached {
    channel: Channel,
    there: Counterpart,
    version: u16,
    answer: Answer,
}

impl RactorWire {
    async fn connect(&self, address: &str) -> Result<(Channel, Counterpart), String> {
        let stream = match timeout(self.options.connect_timeout, dial::connect(address, self.from)).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => return Err(format!("cannot connect to {address}: {error}")),
            Err(_) => return Err(format!("cannot connect to {address} within {:?}", self.options.connect_timeout)),
        };
        stream::tune(&stream, self.options.keepalive)
            .map_err(|error| format!("cannot set up the connection to {address}: {error}"))?;
        let Some(tls) = &self.tls else { return Ok((Channel::Plain(stream), Counterpart::Anyone)) };
        match timeout(self.options.handshake_timeout, tls.connect(stream::buffered(stream))).await {
            Ok(Ok((stream, peer))) => Ok((Channel::Tls(stream.into()), peer)),
            Ok(Err(error)) => Err(format!("{address}: {}", handshake::Error::from(error))),
            Err(_) => Err(format!("{address}: no TLS within {:?}", self.options.handshake_timeout)),
        }
    }

    async fn open(&self, me: NodeId, peer: Peer) -> Result<(), DialError> {
        self.sessions.retire(peer.node).await;
        let address = peer.address;
        let failed = |what: &dyn std::fmt::Display| DialError::Failed(format!("{address}: {what}"));
        let hello = Hello {
            link: LinkId(rand::random()),
            from: me,
            from_name: self.name.clone(),
            boot_id: self.boot_id,
            to: peer.node,
            to_name: peer.name.clone(),
            cluster: self.links.upgrade().and_then(|links| links.cluster()),
        };
        let within = self.options.handshake_timeout;
        let reached = self.reach(&address, Some(&peer.name), Purpose::Link, &hello.encode(), within).await;
        let Reached { channel, version, answer, .. } = reached.map_err(DialError::Failed)?;
        let boot_id = match answer {
            Answer::Done(mut body) => body.try_get_u64().map_err(|_| failed(&"malformed welcome"))?,
            Answer::Unknown(detail) => return Err(DialError::Unknown { address, detail }),
            Answer::Refused(detail) => return Err(failed(&detail)),
        };
        let process = Process { boot_id, version };
        let opened = self.hand_over(channel, hello.link, peer.node, peer.name, process, false).await;
        opened.map_err(|error| failed(&error))
    }

    /// Hands a connection to `ractor_cluster`, and waits until the link over it is up.
    async fn hand_over(
        &self,
        channel: Channel,
        id: LinkId,
        peer: NodeId,
        name: String,
        process: Process,
        is_server: bool,
    ) -> Result<(), String> {
        let socket = channel.socket().map_err(|error| error.to_string())?;
        let connection = Connection::new(id, peer, name, process, socket);
        if !self.sessions.register(&connection) {
            return Err("the link id is taken".to_owned());
        }
        let stream = Box::new(LinkStream {
            channel,
            label: connection.label(),
            last_part: connection.last_part.clone(),
            receiver: self.receiver.get_id(),
        });
        let mut stage = connection.stage.subscribe();
        let handed = self.server.cast(NodeServerMessage::ConnectionOpenedExternal { stream, is_server });
        let result = match handed {
            Err(_) => Err("the node server has stopped".to_owned()),
            Ok(()) => match timeout(OPEN_TIMEOUT, stage.wait_for(|stage| *stage != Stage::Opening)).await {
                Ok(Ok(stage)) if *stage == Stage::Up => Ok(()),
                Ok(_) => Err("the session ended while it was being opened".to_owned()),
                Err(_) => Err(format!("no session within {OPEN_TIMEOUT:?}")),
            },
        };
        if result.is_err() {
            connection.hang_up();
            self.sessions.end(&connection, "could not be opened");
        }
        result
    }

    async fn ask(&self, address: &str, request: &[u8]) -> Introduced {
        let _attempt = self.timeouts.begin(address);
        // Any node may listen there: only its address is known.
        let Reached { there, answer, .. } =
            self.reach(address, None, Purpose::Introduction, request, Duration::MAX).await?;
        match answer {
            Answer::Done(reply) => Ok((reply, there)),
            Answer::Unknown(detail) | Answer::Refused(detail) => Err(format!("{address} refused: {detail}")),
        }
    }

    /// Connects and shakes hands, in the newest version that the other side understands. `name` is the name that it must
    /// have, if that is known.
    async fn reach(
        &self,
        address: &str,
        name: Option<&str>,
        purpose: Purpose,
        body: &[u8],
        within: Duration,
    ) -> Result<Reached, String> {
        let mut version = self.versions.newest();
        loop {
            let (channel, there) = self.connect(address).await?;
            if let Some(name) = name {
                there.check(name).map_err(|error| format!("{address}: {error}"))?;
            }
            match timeout(within, self.shake_hands(channel, version, purpose, body)).await {
                Ok(Ok((channel, answer))) => return Ok(Reached { channel, there, version, answer }),
                Ok(Err(handshake::Error::Version { theirs })) if theirs < version => {
                    if let Err(mismatch) = self.versions.check(theirs) {
                        let why = format!("{address}: {mismatch}");
                        self.versions.older_peer.get_or_init(|| why.clone());
                        return Err(why);
                    }
                    version = theirs;
                }
                Ok(Err(error)) => return Err(format!("{address}: {error}")),
                Err(_) => return Err(format!("{address}: no handshake within {within:?}")),
            }
        }
    }

    async fn shake_hands(
        &self,
        mut channel: Channel,
        version: u16,
        purpose: Purpose,
        body: &[u8],
    ) -> Result<(Channel, Answer), handshake::Error> {
        let port = channel.loopback_port(Side::Dialler)?;
        let greeting = Greeting::send(&mut channel, version, purpose, port).await?;
        if greeting.is_downgraded(self.versions.newest()) {
            return Err(handshake::Error::Downgrade);
        }
        let mut channel = channel.encrypt(&greeting, &self.anonymous, Side::Dialler).await?;
        let binding = channel.binding()?;
        let answer = greeting.prove(&mut channel, &self.keys, &binding, body).await?;
        Ok((channel, answer))
    }
}

impl Wire for Arc<RactorWire> {
    fn dial(&self, me: NodeId, peer: Peer) -> BoxFuture<'static, Result<(), DialError>> {
        let wire = self.clone();
        Box::pin(async move { wire.open(me, peer).await })
    }

    fn introduce(&self, address: String, request: Bytes, _: Duration) -> BoxFuture<'static, Introduced> {
        let wire = self.clone();
        Box::pin(async move { wire.ask(&address, &request).await })
    }

    fn prepare_introduction(&self, address: String, least: Duration) -> BoxFuture<'static, Duration> {
        let grown = self.timeouts.of(&address, least);
        Box::pin(async move {
            // The introduction reports the error.
            _ = timeout(LOOKUP_TIMEOUT, crate::host_names::resolve(&address)).await;
            grown
        })
    }

    fn is_refused(&self, address: String) -> BoxFuture<'static, bool> {
        let from = self.from;
        Box::pin(async move {
            dial::connect(&address, from).await.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
        })
    }

    fn close(&self) -> BoxFuture<'static, ()> {
        let wire = self.clone();
        Box::pin(async move {
            wire.halt();
            let _ = wire.receiver.stop_and_wait(None, Some(STOP_TIMEOUT)).await;
            let _ = wire.server.stop_and_wait(None, Some(STOP_TIMEOUT)).await;
        })
    }

    fn abandon(&self) {
        self.halt();
        self.receiver.stop(None);
        self.server.stop(None);
    }
}

impl RactorWire {
    fn halt(&self) {
        for task in std::mem::take(&mut *self.background.lock()) {
            task.abort();
        }
        self.pending_handshakes.clear();
        self.sessions.hang_up_all();
    }
}

#[cfg(test)]
impl RactorWire {
    pub(super) fn rejected(&self) -> u64 {
        self.rejected.load(std::sync::atomic::Ordering::Relaxed)
    }

    pub(super) fn unproven(&self) -> usize {
        self.pending_handshakes.len()
    }
}
