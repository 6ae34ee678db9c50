//! Reads the messages of a link. It passes batches straight to the links, and all other messages to `ractor_cluster`.
//!
//! ```text
//! stream ─▶ message ─▶ a cast to this node's batch receiver ─▶ links
//!                   └▶ anything else ────────────────────────▶ session of ractor_cluster
//! ```
//!
//! The library would copy a batch several times, and pass it through four actors.

use super::{SESSION_FRAME_BYTES_MAX, sessions::Stage};
use bytes::{BufMut, Bytes};
use prost::Message;
use std::io::{self, ErrorKind};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    sync::watch,
};

/// Reads `stream` until it ends or fails, and returns that error. `receiver` is the process id of this node's batch
/// receiver, and `received` gets the batches for it.
pub(super) async fn run(
    mut stream: impl AsyncRead + Unpin,
    mut session: impl AsyncWrite + Unpin,
    receiver: u64,
    mut stage: watch::Receiver<Stage>,
    mut received: impl FnMut(Bytes),
) -> io::Result<()> {
    loop {
        let message = read_message(&mut stream).await?;
        if let Some(batch) = batch_in(message.clone(), receiver) {
            // The session may still be handling the earlier messages, which open the link.
            stage.wait_for(|stage| *stage != Stage::Opening).await.map_err(io::Error::other)?;
            received(batch);
        } else {
            session.write_u64(message.len() as u64).await?;
            session.write_all(&message).await?;
        }
    }
}

async fn read_message(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Bytes> {
    let len = stream.read_u64().await?;
    if len > SESSION_FRAME_BYTES_MAX {
        let detail = format!("a message of {len} bytes exceeds the limit of {SESSION_FRAME_BYTES_MAX} bytes");
        return Err(io::Error::new(ErrorKind::InvalidData, detail));
    }
    let mut message = Vec::with_capacity(len as usize).limit(len as usize);
    while message.has_remaining_mut() {
        if stream.read_buf(&mut message).await? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(message.into_inner().into())
}

fn batch_in(message: Bytes, receiver: u64) -> Option<Bytes> {
    let cast = NetworkMessage::decode(message).ok()?.node?.cast?;
    (cast.to == receiver).then_some(cast.what)
}

/// The fields of the library's messages that lead to a batch. Its own types are private.
#[derive(Message)]
struct NetworkMessage {
    #[prost(message, optional, tag = "2")]
    node: Option<NodeMessage>,
}

#[derive(Message)]
struct NodeMessage {
    #[prost(message, optional, tag = "1")]
    cast: Option<Cast>,
}

#[derive(Message)]
struct Cast {
    #[prost(uint64, tag = "1")]
    to: u64,
    #[prost(bytes = "bytes", tag = "2")]
    what: Bytes,
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use std::{cell::Cell, pin::pin};

    const RECEIVER: u64 = 7;

    fn framed(message: &[u8]) -> Vec<u8> {
        [&(message.len() as u64).to_be_bytes(), message].concat()
    }

    fn cast(to: u64, batch: &[u8]) -> Vec<u8> {
        let cast = Some(Cast { to, what: Bytes::copy_from_slice(batch) });
        framed(&NetworkMessage { node: Some(NodeMessage { cast }) }.encode_to_vec())
    }

    /// Returns the batches, the bytes for the session, and the error at the end. The bytes arrive three at a time.
    async fn read(bytes: &[u8]) -> (Vec<Bytes>, Vec<u8>, ErrorKind) {
        let (mut batches, mut session, (mut peer, stream)) = (Vec::new(), Vec::new(), tokio::io::duplex(3));
        let reading = run(stream, &mut session, RECEIVER, watch::channel(Stage::Up).1, |batch| batches.push(batch));
        let (ended, _) = tokio::join!(reading, async move { peer.write_all(bytes).await });
        (batches, session, ended.unwrap_err().kind())
    }

    #[tokio::test]
    async fn batches_go_to_the_links_and_all_other_messages_to_the_session() {
        let others = [framed(&[0x1a, 0]), cast(RECEIVER + 1, b"other"), framed(&[]), framed(&[0xff])].concat();
        let (batches, session, _) =
            read(&[cast(RECEIVER, b"first"), others.clone(), cast(RECEIVER, &[2; 300])].concat()).await;
        assert_eq!(batches, [&b"first"[..], &[2; 300]]);
        assert_eq!(session, others);
    }

    #[tokio::test]
    async fn incomplete_or_oversized_message_reaches_nobody() {
        let whole = cast(RECEIVER, b"batch");
        for len in 0..whole.len() {
            assert_eq!(read(&whole[..len]).await, (vec![], vec![], ErrorKind::UnexpectedEof));
        }
        for len in [SESSION_FRAME_BYTES_MAX + 1, u64::MAX] {
            assert_eq!(read(&len.to_be_bytes()).await, (vec![], vec![], ErrorKind::InvalidData));
        }
    }

    #[tokio::test]
    async fn first_batch_waits_until_the_link_is_up() {
        let (bytes, stage, count) = (cast(RECEIVER, b"early"), watch::Sender::new(Stage::Opening), Cell::new(0));
        let mut reading = pin!(run(&bytes[..], Vec::new(), RECEIVER, stage.subscribe(), |_| count.update(|n| n + 1)));
        assert!(reading.as_mut().now_or_never().is_none());
        assert_eq!(count.get(), 0);
        stage.send_replace(Stage::Up);
        reading.await.unwrap_err();
        assert_eq!(count.get(), 1);
    }
}
