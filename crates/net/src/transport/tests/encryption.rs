//! Links between nodes that have only the cluster secret. A proxy stands for the network.

use super::{
    tls::{Wiretap, name},
    *,
};
use crate::transport::{
    tls::Anonymous,
    versions::Versions,
    wire::{DialError, Wire},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    net::TcpStream,
    task::JoinHandle,
};

const OLD: u16 = *PROTOCOLS.start();
const NEW: u16 = *PROTOCOLS.end();
const EMAIL: &[u8] = b"ada@example.org";

async fn node(number: u64, newest: u16, secret: &str) -> (Node, Arc<dyn Wire>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let peer = Peer { node: NodeId(number), name: name(), address: listener.local_addr().unwrap().to_string() };
    let identity = Identity::new(&peer.name, secret);
    let handler = Arc::new(Obedient::default());
    let versions = Versions::up_to(newest);
    let started =
        ractor_wire::start(&Options::default(), identity, listener, handler, Impairments::none(), versions).await;
    let (links, wire) = started.unwrap();
    (Node { transport: Arc::new(links), peer }, Arc::new(wire))
}

/// Two nodes with these versions, and their link through a wiretap.
async fn tapped(dialler: u16, acceptor: u16) -> (Pair, Wiretap) {
    let (a, _) = node(1, dialler, "secret").await;
    let (mut b, _) = node(2, acceptor, "secret").await;
    let tap = Wiretap::start(b.peer.address.clone()).await;
    b.peer.address = tap.address.clone();
    let pair = Pair { a, b, network: None, certificates: None };
    pair.acquaint();
    pair.wait_up().await;
    (pair, tap)
}

/// Dials a node once, through the proxy that `proxy` starts for its address. Returns the dialler's error.
async fn refusal<F: Future<Output = String>>(secret: &str, proxy: impl FnOnce(String) -> F) -> String {
    let (a, wire) = node(1, NEW, "secret").await;
    let (b, _) = node(2, NEW, secret).await;
    b.transport.set_peers(b.peer.node, vec![a.peer.clone()]);
    let address = proxy(b.peer.address.clone()).await;
    let dialled = wire.dial(a.peer.node, Peer { address: address.clone(), ..b.peer.clone() }).await;
    let Err(DialError::Failed(error)) = dialled else { panic!("{dialled:?}") };
    assert!(!b.transport.is_linked(a.peer.node));
    tokio::join!(a.transport.close(PATIENCE), b.transport.close(PATIENCE));
    error.strip_prefix(&format!("{address}: ")).unwrap().to_owned()
}

/// Passes on messages 1 and 2 of one handshake, and gives both connections to `rest`.
/// With `hides`, each side gets the port that it has sent itself, as on a direct connection.
async fn intercept<F>(target: String, hides: bool, rest: fn(TcpStream, TcpStream) -> F) -> (String, JoinHandle<()>)
where
    F: Future<Output = ()> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let task = tokio::spawn(async move {
        let (mut near, _) = listener.accept().await.unwrap();
        let mut far = TcpStream::connect(target).await.unwrap();
        let ports = [far.local_addr().unwrap().port(), near.peer_addr().unwrap().port()];
        let hidden = ports.map(|port| hides.then_some(port));
        pass_greeting(&mut near, &mut far, 43, hidden[0]).await;
        pass_greeting(&mut far, &mut near, 42, hidden[1]).await;
        rest(near, far).await;
    });
    (address, task)
}

async fn pass_greeting(from: &mut TcpStream, to: &mut TcpStream, bytes_before_port: usize, port: Option<u16>) {
    let mut beginning = vec![0; bytes_before_port];
    from.read_exact(&mut beginning).await.unwrap();
    let sent = from.read_u16().await.unwrap();
    to.write_all(&beginning).await.unwrap();
    to.write_u16(port.unwrap_or(sent)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn link_and_introduction_through_a_proxy_have_no_plain_text() {
    let (pair, tap) = tapped(NEW, NEW).await;
    let Pair { a, b, .. } = &pair;
    let large = EMAIL.repeat(FRAME_BYTES_MAX / EMAIL.len());
    assert_eq!(a.ask(b, EMAIL).await.unwrap(), EMAIL);
    assert!(b.ask(a, large.clone()).await.unwrap() == large);
    let (reply, _) = a.transport.introduce(tap.address.clone(), EMAIL.into(), PATIENCE).await.unwrap();
    assert!(reply.ends_with(EMAIL));
    assert!(tap.heard(b"QUORATE\n"));
    // The names are also in the messages of ractor_cluster.
    for text in [EMAIL, a.peer.name.as_bytes(), b.peer.name.as_bytes()] {
        assert!(!tap.heard(text), "{}", String::from_utf8_lossy(text));
    }
    pair.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_release_links_without_encryption_until_its_version_is_refused() {
    for (dialler, acceptor) in [(NEW, OLD), (OLD, NEW)] {
        let (pair, tap) = tapped(dialler, acceptor).await;
        let (new, old) = if dialler == NEW { (&pair.a, &pair.b) } else { (&pair.b, &pair.a) };
        assert_eq!(new.wait_link(old, "up", |state| state.up).await.version, OLD);
        assert_eq!(new.ask(old, EMAIL).await.unwrap(), EMAIL);
        assert!(tap.heard(EMAIL));
        assert_eq!(new.transport.older_peer(), None);

        new.transport.refuse_protocols_below(NEW);
        assert!(!new.transport.is_linked(old.peer.node));
        old.wait_link(new, "closed", |state| !state.up).await;
        for (from, to) in [(new, old), (old, new)] {
            let error = from.transport.introduce(to.peer.address.clone(), Bytes::new(), PATIENCE).await.unwrap_err();
            assert!(error.contains("upgrade the older node"), "{error}");
        }
        assert!(!new.transport.is_linked(old.peer.node));
        pair.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_secret_is_named_on_an_encrypted_connection() {
    let error = refusal("another", |target| async { Wiretap::start(target).await.address }).await;
    assert_eq!(error, "the cluster secret differs");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxy_that_ends_tls_itself_gets_no_link() {
    let mut task = None;
    let error = refusal("secret", |target| async {
        let decrypt = |near, far| async {
            let tls = Anonymous::new().unwrap();
            let (mut near, mut far) = tokio::try_join!(tls.accept(near), tls.connect(far)).unwrap();
            // The nodes close their connections without an alert, which is an error.
            _ = copy_bidirectional(&mut near, &mut far).await;
        };
        let (address, running) = intercept(target, false, decrypt).await;
        task = Some(running);
        address
    });
    assert_eq!(error.await, "the cluster secret differs");
    task.unwrap().await.expect("the proxy had both sessions");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxy_that_poses_as_a_direct_connection_gets_no_link() {
    let copy = |mut near, mut far| async move { _ = copy_bidirectional(&mut near, &mut far).await };
    let error = refusal("secret", |target| async move { intercept(target, true, copy).await.0 }).await;
    assert_eq!(error, "the cluster secret differs");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxy_that_poses_as_the_last_release_gets_no_link() {
    let error = refusal("secret", |target| strangers::acceptor_of(OLD, target)).await;
    assert!(error.contains("has asked for an older version"), "{error}");
}
