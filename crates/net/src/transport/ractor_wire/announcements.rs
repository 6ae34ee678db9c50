//! Keeps an app's ractor actors off the links.
//!
//! A session of `ractor_cluster` announces every actor of the process whose messages can be serialized, and the peer can
//! then send to it without any limit. The library has no switch for that. [`stop`] ends the announcements of new actors,
//! and [`Filtered`] removes the existing ones from the first messages of a session.
//!
//! The types at the end repeat a part of the library's wire protocol. A frame that does not fit them passes unchanged.

use bytes::{Buf, BufMut, BytesMut};
use prost::Message as _;
use ractor::{ActorId, pg, registry::pid_registry};
use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::io::AsyncWrite;

/// Each frame begins with its length.
const LENGTH_BYTES: usize = 8;

/// Ends the notices about actors and groups, which an open session would handle before its batches.
pub(super) fn stop(session: ActorId) {
    pid_registry::demonitor(session);
    pg::demonitor(pg::ALL_GROUPS_NOTIFICATION.to_owned(), session);
    pg::demonitor_scope(pg::ALL_SCOPES_NOTIFICATION.to_owned(), session);
}

/// Writes the frames of a session, and lets them name only one actor.
pub(super) struct Filtered<W> {
    writer: W,
    kept: ActorId,
    /// The beginning of the next frame.
    incomplete: BytesMut,
    unsent: BytesMut,
}

impl<W: AsyncWrite + Unpin> Filtered<W> {
    pub fn new(writer: W, kept: ActorId) -> Self {
        Self { writer, kept, incomplete: BytesMut::new(), unsent: BytesMut::new() }
    }

    fn next_frame(&mut self) -> Option<BytesMut> {
        let (length, body) = self.incomplete.split_first_chunk::<LENGTH_BYTES>()?;
        let length = usize::try_from(u64::from_be_bytes(*length)).ok()?;
        (body.len() >= length).then(|| self.incomplete.split_to(LENGTH_BYTES + length))
    }

    fn add(&mut self, frame: BytesMut) {
        let mut message = Envelope::decode(&frame[LENGTH_BYTES..]).unwrap_or_default();
        let Some(announcement) = message.control.as_mut().and_then(|control| control.announcement.as_mut()) else {
            return self.unsent.unsplit(frame);
        };
        let actors = match announcement {
            Announcement::Spawn(spawn) => &mut spawn.actors,
            Announcement::Join(group) | Announcement::Leave(group) => &mut group.actors,
        };
        actors.retain(|actor| actor.pid == self.kept.pid());
        if !actors.is_empty() {
            self.unsent.put_u64(message.encoded_len() as u64);
            self.unsent.extend_from_slice(&message.encode_to_vec());
        }
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            match ready!(Pin::new(&mut self.writer).poll_write(cx, &self.unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => self.unsent.advance(sent),
            }
        }
        // This lets `incomplete` use their common buffer again.
        self.unsent = BytesMut::new();
        Poll::Ready(Ok(()))
    }
}

impl<W: AsyncWrite + Unpin> AsyncWrite for Filtered<W> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_send(cx))?;
        self.incomplete.extend_from_slice(bytes);
        while let Some(frame) = self.next_frame() {
            self.add(frame);
        }
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.writer).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.writer).poll_shutdown(cx)
    }
}

#[derive(prost::Message)]
struct Envelope {
    #[prost(message, optional, tag = "3")]
    control: Option<Control>,
}

#[derive(prost::Message)]
struct Control {
    #[prost(oneof = "Announcement", tags = "1, 5, 6")]
    announcement: Option<Announcement>,
}

#[derive(prost::Oneof)]
enum Announcement {
    #[prost(message, tag = "1")]
    Spawn(Spawn),
    #[prost(message, tag = "5")]
    Join(Group),
    #[prost(message, tag = "6")]
    Leave(Group),
}

#[derive(prost::Message)]
struct Spawn {
    #[prost(message, repeated, tag = "1")]
    actors: Vec<Announced>,
}

#[derive(prost::Message)]
struct Group {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, repeated, tag = "2")]
    actors: Vec<Announced>,
    #[prost(string, tag = "3")]
    scope: String,
}

#[derive(prost::Message)]
struct Announced {
    #[prost(uint64, tag = "1")]
    pid: u64,
}
