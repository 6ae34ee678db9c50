//! The handshake mode of the fuzz target: see `transport::fuzzing`.

use super::handshake::{Answer, Error, Greeting, Keys, Proven, Purpose};
use crate::transport::{
    INTRODUCTION_BYTES_MAX, PROTOCOLS,
    wire::{Hello, LinkId},
};
use bytes::Bytes;
use quorate_entity::{ClusterId, NodeId};
use quorate_fuzzing::Input;
use tokio::io::{AsyncRead, AsyncWrite};

const SECRET: &[u8] = b"secret";
const LOOPBACK_PORT: u16 = 0x0707;

pub async fn handshake(mut input: Input<'_>) {
    let keys = Keys::derive(SECRET);
    let purpose = if input.is_odd() { Purpose::Link } else { Purpose::Introduction };
    match input.below(4) {
        0 => {
            let mut stranger = tokio::io::join(input.rest(), Vec::new());
            assert!(accept(&mut stranger, &keys).await.is_err(), "nobody guesses a proof");
        }
        1 => {
            let body = input.piece();
            let mut stranger = tokio::io::join(input.rest(), Vec::new());
            assert!(
                dial(&mut stranger, &keys, *PROTOCOLS.end(), purpose, body).await.is_err(),
                "nobody guesses a proof"
            );
        }
        _ => {
            let answer = any_answer(&mut input);
            agree(&keys, purpose, input.rest(), answer).await;
        }
    }
}

/// Initial inputs: a valid hello, and messages of a stranger that knows how a handshake begins.
pub fn seeds() -> Vec<Vec<u8>> {
    let hello = Hello {
        link: LinkId(1),
        from: NodeId(1),
        from_name: "peer".into(),
        boot_id: 8,
        to: NodeId(2),
        to_name: "me".into(),
        cluster: Some(ClusterId(9)),
    };
    let start = [&b"QUORATE\n"[..], &PROTOCOLS.end().to_be_bytes()].concat();
    vec![
        [&[1, 2, 0, 2, 8, 8][..], &hello.encode()].concat(),
        [&[0, 0][..], &start, &[1], &[7; 64]].concat(),
        [&[1, 1, 0][..], &start, &[7; 80]].concat(),
    ]
}

/// The whole dialling side of a connection without TLS.
pub(super) async fn dial<S>(
    stream: &mut S,
    keys: &Keys,
    version: u16,
    purpose: Purpose,
    body: &[u8],
) -> Result<Answer, Error>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    Greeting::send(stream, version, purpose, LOOPBACK_PORT).await?.prove(stream, keys, &[], body).await
}

/// The accepting side of a connection without TLS, until the dialler has proven itself.
pub(super) async fn accept<S: AsyncRead + AsyncWrite + Unpin>(stream: &mut S, keys: &Keys) -> Result<Proven, Error> {
    Greeting::receive(stream, *PROTOCOLS.end(), LOOPBACK_PORT).await?.verify(stream, keys, &[]).await
}

fn any_answer(input: &mut Input<'_>) -> Answer {
    let (kind, text) = (input.below(3), input.piece());
    match kind {
        0 => Answer::Done(Bytes::copy_from_slice(text)),
        1 => Answer::Unknown(String::from_utf8_lossy(text).into_owned()),
        _ => Answer::Refused(String::from_utf8_lossy(text).into_owned()),
    }
}

/// Runs a handshake between two sides that know the secret, with any body and any answer.
async fn agree(keys: &Keys, purpose: Purpose, body: &[u8], answer: Answer) {
    let (mut near, mut far) = tokio::io::duplex(2 * INTRODUCTION_BYTES_MAX);
    let accepting = async {
        let proven = accept(&mut far, keys).await.ok();
        if let Some(proven) = &proven {
            proven.answer(&mut far, keys, &answer).await.expect("the dialler waits");
        }
        drop(far);
        proven
    };
    let (dialled, proven) = tokio::join!(dial(&mut near, keys, *PROTOCOLS.end(), purpose, body), accepting);
    let body_max = match purpose {
        Purpose::Link => Hello::BYTES_MAX,
        Purpose::Introduction => INTRODUCTION_BYTES_MAX,
    };
    let Some(proven) = proven else {
        assert!(body.len() > body_max, "a body of {} bytes is refused", body.len());
        return;
    };
    assert_eq!((proven.purpose, &proven.body[..]), (purpose, body));
    let dialled = dialled.expect("the acceptor has answered");
    match (&answer, &dialled) {
        (Answer::Done(said), Answer::Done(heard)) => assert_eq!(said, heard),
        (Answer::Unknown(_), Answer::Unknown(_)) | (Answer::Refused(_), Answer::Refused(_)) => {}
        _ => panic!("said {answer:?}, heard {dialled:?}"),
    }
    if let Ok(hello) = Hello::decode(proven.body.clone()) {
        assert_eq!(hello.encode(), proven.body);
    }
}
