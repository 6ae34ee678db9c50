//! Connections to the cluster port from outside the cluster are harmless, logged and limited.

use super::*;
use crate::transport::{links::Links, ractor_wire::RactorWire};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

struct Target {
    wire: Arc<RactorWire>,
    links: Arc<Links>,
    address: String,
}

fn hasty() -> Options {
    Options { handshake_timeout: Duration::from_millis(300), handshakes_max: 8, ..Options::default() }
}

async fn target(options: Options, secret: &str) -> Target {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let identity = Identity::new(format!("{:016x}", rand::random::<u64>()), secret);
    let (links, wire) = ractor_wire::start(
        &options,
        identity,
        listener,
        Arc::new(Obedient::default()),
        Impairments::none(),
        Default::default(),
    )
    .await
    .unwrap();
    Target { wire, links, address }
}

impl Target {
    async fn connect(&self) -> TcpStream {
        TcpStream::connect(&self.address).await.unwrap()
    }

    /// Checks that it still answers a node that belongs to it.
    async fn assert_serves(&self) {
        let friend = target(Options::default(), "secret").await;
        let answer = friend.links.introduce(self.address.clone(), "friend".into(), PATIENCE).await;
        assert_eq!(answer.unwrap().0, "nice to meet you, friend");
        friend.links.close(PATIENCE).await;
    }

    async fn wait_rejected(&self, count: u64, reason: &str) {
        eventually(reason, || self.wire.rejected() >= count).await;
    }
}

/// Reads until the other side closes.
async fn closed(mut stream: TcpStream) -> Vec<u8> {
    let mut answer = Vec::new();
    // A reset counts as an end, too.
    let _ = timeout(PATIENCE, stream.read_to_end(&mut answer)).await.expect("the stranger is not shown out");
    answer
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn garbage_is_closed_and_counted() {
    let target = target(hasty(), "secret").await;
    let magic = b"QUORATE\n\x00\x02";
    let mut knocks: Vec<Vec<u8>> = vec![
        b"GET / HTTP/1.1\r\nHost: x\r\n\r\n".to_vec(),
        vec![0xff; 100_000],
        b"QUORATE\n\x00\x09 and so on, for long enough to be read as a start".to_vec(),
        // a purpose that does not exist
        [&magic[..], &[77], &[0; 32]].concat(),
        // a length of 4 GiB
        [&magic[..], &[1], &[0; 32], &[0xff; 4], &[0; 64]].concat(),
        // a session of ractor_cluster, without our handshake
        [&24u64.to_be_bytes()[..], &[10; 24]].concat(),
        // right shape, wrong proof
        [&magic[..], &[2], &[0; 32], &2u32.to_be_bytes(), b"hi", &[0; 32]].concat(),
    ];
    let random = |len: usize| (0..len).map(|_| rand::random::<u8>()).collect::<Vec<_>>();
    knocks.extend((1..40).map(|number| random(43 + number * 37)));
    let count = knocks.len() as u64;
    for knock in knocks {
        let mut stream = target.connect().await;
        // it may be closed before everything is written
        let _ = stream.write_all(&knock).await;
        closed(stream).await;
    }
    target.wait_rejected(count, "every stranger is counted").await;
    target.assert_serves().await;
    target.links.close(PATIENCE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silence_and_half_a_handshake_end_at_the_deadline() {
    let target = target(hasty(), "secret").await;
    let halves: [&[u8]; 4] =
        [b"", b"QUOR", b"QUORATE\n\x00\x02\x01", b"QUORATE\n\x00\x02\x010123456789abcdef0123456789abcdef\x00\x00"];
    for half in halves {
        let mut stream = target.connect().await;
        stream.write_all(half).await.unwrap();
        closed(stream).await;
    }
    target.wait_rejected(4, "all of them time out").await;
    // A client that disconnects during the handshake.
    let mut stream = target.connect().await;
    stream.write_all(b"QUORATE\n\x00").await.unwrap();
    drop(stream);
    target.wait_rejected(5, "the one who left is counted").await;
    target.assert_serves().await;
    target.links.close(PATIENCE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silence_and_garbage_in_place_of_tls_are_closed_and_counted() {
    let target = target(hasty(), "secret").await;
    let greeting = [&b"QUORATE\n"[..], &PROTOCOLS.end().to_be_bytes(), &[1], &[0; 32], &[0; 2]].concat();
    let half_a_record = b"\x16\x03\x01\x02\x00\x01";
    for rest in [&b""[..], half_a_record, &[0xff; 1000]] {
        let mut stream = target.connect().await;
        stream.write_all(&[&greeting, rest].concat()).await.unwrap();
        closed(stream).await;
    }
    target.wait_rejected(3, "every stranger is counted").await;
    target.assert_serves().await;
    target.links.close(PATIENCE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flood_is_bounded_and_does_not_keep_friends_out() {
    // The handshake timeout is long, so without the limit these connections would stay for the whole test.
    let options = Options { handshake_timeout: PATIENCE * 100, handshakes_max: 8, ..Options::default() };
    let target = target(options, "secret").await;
    let mut flood = Vec::new();
    for _ in 0..200 {
        flood.push(target.connect().await);
    }
    target.wait_rejected(192, "the oldest had to go").await;
    assert!(target.wire.unproven() <= 8, "{}", target.wire.unproven());
    target.assert_serves().await;
    let mut last = flood.split_off(180);
    for stream in flood {
        closed(stream).await;
    }
    // Some of the last connections may still wait.
    last.clear();
    eventually("no handshake is pending after they leave", || target.wire.unproven() == 0).await;
    target.links.close(PATIENCE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_secret_is_refused_in_words() {
    let target = target(Options::default(), "secret").await;
    let other = self::target(Options::default(), "another").await;
    let error = other.links.introduce(target.address.clone(), Bytes::new(), PATIENCE).await.unwrap_err();
    assert_eq!(error, format!("{}: the cluster secret differs", target.address));
    target.wait_rejected(1, "it is counted").await;
    target.links.close(PATIENCE).await;
    other.links.close(PATIENCE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_acceptor_ends_an_introduction_at_its_timeout() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let target = target(Options::default(), "secret").await;
    let error = target.links.introduce(address.clone(), Bytes::new(), Duration::from_millis(200)).await.unwrap_err();
    assert_eq!(error, format!("{address} did not answer within 200ms"));
    drop(silent);
    target.links.close(PATIENCE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn options_and_identities_that_cannot_work_are_refused() {
    let handler: Arc<dyn Handler> = Arc::new(Obedient::default());
    let try_start = |options: Options, identity: Identity| {
        let handler = handler.clone();
        async move {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            start(&options, identity, listener, handler, Impairments::none()).await.err().map(|error| error.to_string())
        }
    };
    let bad = Options { handshakes_max: 0, ..Options::default() };
    assert_eq!(
        try_start(bad, Identity::new("x", "s")).await.unwrap(),
        "node links: `transport.handshakes_max`: zero; raise it, or leave it out"
    );
    assert!(try_start(Options::default(), Identity::new("x", "")).await.unwrap().contains("secret is empty"));
    assert!(try_start(Options::default(), Identity::new("", "s")).await.unwrap().contains("1 to 255 bytes"));
}

/// Listens like a node that knows only this version, and passes its connections on to `behind`.
pub(super) async fn acceptor_of(version: u16, behind: String) -> String {
    let front = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = front.local_addr().unwrap().to_string();
    let own = [b"QUORATE\n".as_slice(), &version.to_be_bytes()].concat();
    tokio::spawn(async move {
        loop {
            let (mut from, _) = front.accept().await.unwrap();
            let mut start = [0; 43];
            from.read_exact(&mut start).await.unwrap();
            if !start.starts_with(&own) {
                from.write_all(&own).await.unwrap();
                continue;
            }
            let mut to = TcpStream::connect(&behind).await.unwrap();
            to.write_all(&start).await.unwrap();
            // Ends with an error if one side resets the connection.
            let _ = tokio::io::copy_bidirectional(&mut from, &mut to).await;
        }
    });
    address
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_releases_are_refused_with_both_ways_to_upgrade() {
    for version in 2..*PROTOCOLS.start() {
        let caller = target(hasty(), "secret").await;
        let address = acceptor_of(version, caller.address.clone()).await;
        let error = caller.links.introduce(address, Bytes::new(), PATIENCE).await.unwrap_err();
        assert!(error.contains("release by release") && error.contains("full stop"), "{error}");
        assert_eq!(caller.links.older_peer(), Some(error));
        caller.links.close(PATIENCE).await;
    }
}
