//! Reads request bodies into memory within limits: the size of one body, the time that it can take, and
//! the memory that all bodies share. Bodies in gzip are decompressed, and the limits count the decompressed bytes, too.
//!
//! A body can use at most as much of the shared memory as remains free. So stalled bodies never take all
//! of it, and there is always room for the next small one.
//!
//! A body never waits for memory, because everybody would then wait for the slowest sender. A minimum upload rate would
//! refuse clients on slow lines.

pub use super::memory::Memory;

use super::{
    memory::reserve_for_json,
    problem::{Code, Problem},
};
use crate::options::Options;
use axum::{
    body::{Body, Bytes, HttpBody},
    extract::Request,
    http::{HeaderMap, header},
};
use flate2::read::MultiGzDecoder;
use http_body_util::BodyExt;
use std::{io::Read, time::Duration};
use tokio::sync::OwnedSemaphorePermit;

/// Maximum time for which the rest of a refused body is read and discarded. A response that is sent while
/// the client is still sending can be lost.
const DISCARD_MAX: Duration = Duration::from_secs(2);
/// Number of bytes that are decompressed at a time.
const PART_BYTES: usize = 16 * 1024;
/// A body arrives in blocks of this size, so that any other body can use its memory after a refusal. Buffers that grow
/// would leave holes of all sizes, and the process would take three times `http.body_memory_max`.
const BLOCK_BYTES: usize = 64 * 1024;

/// Bounds of request bodies.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Maximum size of one body, in bytes, both before and after decompression.
    pub body_bytes_max: usize,
    /// Maximum time for receiving one whole body.
    pub body_read_timeout: Duration,
    /// The memory that the bodies share.
    pub memory: Memory,
}

impl Limits {
    /// The limits that the options set for ordinary requests.
    pub fn of(options: &Options, memory: Memory) -> Self {
        let body_bytes_max = usize::try_from(options.body_bytes_max.as_u64()).unwrap_or(usize::MAX);
        Self { body_bytes_max, body_read_timeout: options.body_read_timeout, memory }
    }

    /// Reads the whole body of a request, and decompresses it if its `content-encoding` is gzip.
    ///
    /// # Errors
    /// Those of [`Limits::read`]; 415 for any other encoding; 400 if the body is not gzip.
    pub async fn read_request(&self, request: Request) -> Result<Bytes, Problem> {
        let (head, body) = request.into_parts();
        self.read_encoded(&head.headers, body).await
    }

    /// Like [`Limits::read_request`]. It then waits for the memory that the parsed JSON takes.
    pub(super) async fn read_json(&self, headers: &HeaderMap, body: Body) -> Result<Bytes, Problem> {
        let json = self.read_encoded(headers, body).await?;
        reserve_for_json(&json).await?;
        Ok(json)
    }

    async fn read_encoded(&self, headers: &HeaderMap, body: Body) -> Result<Bytes, Problem> {
        match is_gzip(headers) {
            Ok(false) => self.read(body).await,
            Ok(true) => Box::pin(self.decompress(&self.read(body).await?)).await,
            Err(refusal) => {
                discard(body);
                Err(refusal)
            }
        }
    }

    /// Measures the body first, so that one above the limit gets 413 however little memory is free.
    async fn decompress(&self, compressed: &[u8]) -> Result<Bytes, Problem> {
        let length = self.inflate(compressed, |_| {}).await?;
        // The compressed bytes are released afterwards, so only the growth has to leave as much memory free. Otherwise a
        // body near the limit would never fit.
        let growth = length.saturating_sub(compressed.len());
        let mut memory = self.memory.take(0)?;
        self.memory.take_more(&mut memory, growth)?;
        memory.merge(self.memory.take(length - growth)?);
        let mut bytes = Vec::with_capacity(length);
        self.inflate(compressed, |part| bytes.extend_from_slice(part)).await?;
        Ok(Bytes::from_owner(Whole { bytes, _memory: memory }))
    }

    /// Passes on the decompressed parts, and returns their total length. Stops at the limit, so a small body cannot cause
    /// much work.
    async fn inflate(&self, compressed: &[u8], mut on_part: impl FnMut(&[u8])) -> Result<usize, Problem> {
        let mut total = 0;
        let mut decoder = MultiGzDecoder::new(compressed);
        let mut part = vec![0; PART_BYTES];
        loop {
            let read = decoder.read(&mut part);
            match read
                .map_err(|error| Problem::new(Code::BadRequest, format!("the body is not valid gzip: {error}")))?
            {
                0 => return Ok(total),
                length if total + length > self.body_bytes_max => return Err(self.too_large()),
                length => {
                    total += length;
                    on_part(&part[..length]);
                }
            }
            // A large body must not hold up the other tasks of this thread.
            tokio::task::yield_now().await;
        }
    }

    /// Reads the whole body. Its memory is released when the last copy of the bytes is dropped.
    ///
    /// # Errors
    /// 408, 413 or 503 at a limit; 400 if the client stops before the end.
    pub async fn read(&self, mut body: Body) -> Result<Bytes, Problem> {
        let refusal = match tokio::time::timeout(self.body_read_timeout, self.collect(&mut body)).await {
            Ok(Ok(bytes)) => return Ok(bytes),
            Ok(Err(refusal)) => refusal,
            Err(_) => {
                let seconds = self.body_read_timeout.as_secs_f32();
                Problem::new(Code::RequestTimeout, format!("the body did not arrive within {seconds} s"))
            }
        };
        discard(body);
        Err(refusal)
    }

    async fn collect(&self, body: &mut Body) -> Result<Bytes, Problem> {
        // A declared length that is too large is refused before any byte is read.
        if body.size_hint().lower() > self.body_bytes_max as u64 {
            return Err(self.too_large());
        }
        let mut collected = self.nothing()?;
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|_| Problem::new(Code::BadRequest, "the body ended before it was complete"))?;
            // Trailers are not needed.
            let Ok(part) = frame.into_data() else { continue };
            self.add(&mut collected, &part)?;
        }
        Ok(collected.join())
    }

    fn nothing(&self) -> Result<Collected, Problem> {
        Ok(Collected { full: Vec::new(), last: Vec::new(), memory: self.memory.take(0)? })
    }

    fn add(&self, collected: &mut Collected, part: &[u8]) -> Result<(), Problem> {
        if collected.memory.num_permits() + part.len() > self.body_bytes_max {
            return Err(self.too_large());
        }
        self.memory.take_more(&mut collected.memory, part.len())?;
        // Copied, because a small part can keep the whole buffer alive that it was read into.
        collected.push(part);
        Ok(())
    }

    fn too_large(&self) -> Problem {
        let detail = format!("the body has more than {} bytes, which is the limit", self.body_bytes_max);
        Problem::new(Code::PayloadTooLarge, detail)
    }
}

/// True if the body is compressed with gzip.
fn is_gzip(headers: &HeaderMap) -> Result<bool, Problem> {
    let mut is_gzip = false;
    for value in headers.get_all(header::CONTENT_ENCODING) {
        is_gzip = match value.as_bytes().to_ascii_lowercase().as_slice() {
            b"identity" => is_gzip,
            b"gzip" | b"x-gzip" if !is_gzip => true,
            _ => {
                let given = String::from_utf8_lossy(value.as_bytes());
                let detail = format!("the content-encoding is `{given}`; send the body with gzip, or uncompressed");
                return Err(Problem::new(Code::UnsupportedMediaType, detail));
            }
        };
    }
    Ok(is_gzip)
}

/// The received part of a body, with its share of the memory.
struct Collected {
    /// The blocks before the last one.
    full: Vec<Vec<u8>>,
    last: Vec<u8>,
    /// One permit for each byte.
    memory: OwnedSemaphorePermit,
}

impl Collected {
    fn push(&mut self, mut part: &[u8]) {
        while !part.is_empty() {
            if self.last.len() == BLOCK_BYTES {
                self.full.push(std::mem::replace(&mut self.last, Vec::with_capacity(BLOCK_BYTES)));
            }
            let (fitting, rest) = part.split_at(part.len().min(BLOCK_BYTES - self.last.len()));
            let needed = self.last.len() + fitting.len();
            if needed > self.last.capacity() {
                self.last.reserve_exact(needed.max(2 * self.last.len()).min(BLOCK_BYTES) - self.last.len());
            }
            self.last.extend_from_slice(fitting);
            part = rest;
        }
    }

    /// There is room for the copy, because a body leaves as much memory free as it takes.
    fn join(self) -> Bytes {
        let Self { mut full, last, memory } = self;
        let bytes = match full.is_empty() {
            true => last,
            false => {
                full.push(last);
                full.concat()
            }
        };
        Bytes::from_owner(Whole { bytes, _memory: memory })
    }
}

/// A complete body, with its share of the memory.
struct Whole {
    bytes: Vec<u8>,
    _memory: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Whole {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Reads and discards the rest of a body for a short time, so that the client gets the response.
pub fn discard(mut body: impl HttpBody<Data: Send, Error: Send> + Send + Unpin + 'static) {
    quorate_net::__private::supervision::spawn(async move {
        let rest = async { while let Some(Ok(_)) = body.frame().await {} };
        // A client that still sends after this time has had time to read the response.
        _ = tokio::time::timeout(DISCARD_MAX, rest).await;
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::{Compression, write::GzEncoder};
    use futures::{StreamExt, stream};
    use std::{convert::Infallible, io::Write};

    fn limits(memory: u64) -> Limits {
        let memory = Memory::new(memory);
        Limits { body_bytes_max: 1000, body_read_timeout: Duration::from_secs(60), memory }
    }

    /// Sends its first bytes, and then nothing more.
    fn stalled(bytes: usize) -> Body {
        let first = stream::iter([Ok::<_, Infallible>(vec![b'x'; bytes])]);
        Body::from_stream(first.chain(stream::pending()))
    }

    #[tokio::test]
    async fn bodies_that_stall_leave_room_for_small_ones() {
        let limits = limits(4000);
        let mut stalling = Vec::new();
        for _ in 0..20 {
            let limits = limits.clone();
            stalling.push(tokio::spawn(async move { limits.read(stalled(999)).await }));
            tokio::task::yield_now().await;
        }
        // Three hold 999 bytes each. Another one would leave less free than it holds.
        while stalling.iter().filter(|body| !body.is_finished()).count() > 3 {
            tokio::task::yield_now().await;
        }
        assert_eq!(limits.memory.free_for_bodies(), 4000 - 3 * 999);
        let small = limits.read(Body::from("x".repeat(400))).await.expect("there is room");
        assert_eq!((small.len(), limits.memory.free_for_bodies()), (400, 4000 - 3 * 999 - 400));
        for body in stalling.into_iter().filter(|body| body.is_finished()) {
            let refused = body.await.expect("no panic").expect_err("no room");
            assert_eq!((refused.code, refused.retry_after_s), (Code::BodyMemoryFull, Some(1)));
        }
    }

    #[test]
    fn body_takes_at_most_one_block_more_than_it_counts_and_keeps_its_order() {
        let limits = Limits { body_bytes_max: usize::MAX, ..limits(1 << 30) };
        let body: Vec<u8> = (0..5 * BLOCK_BYTES + 1).map(|at| (at % 251) as u8).collect();
        for part_bytes in [7, 40_000, BLOCK_BYTES, body.len()] {
            let mut collected = limits.nothing().expect("there is room");
            for part in body.chunks(part_bytes) {
                limits.add(&mut collected, part).expect("there is room");
                let blocks = collected.full.iter().chain([&collected.last]).map(Vec::capacity);
                assert!(blocks.clone().all(|bytes| bytes <= BLOCK_BYTES));
                assert!(blocks.sum::<usize>() < collected.memory.num_permits() + BLOCK_BYTES);
            }
            assert!(collected.join() == body, "parts of {part_bytes} bytes");
        }
    }

    #[tokio::test]
    async fn a_compressed_body_counts_with_the_bytes_that_it_becomes() {
        let limits = limits(8000);
        let read = |encoding: &str, body: Vec<u8>| {
            let request = Request::post("/").header(header::CONTENT_ENCODING, encoding).body(Body::from(body));
            limits.read_request(request.expect("a request"))
        };
        let gzip = |length: usize| {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
            encoder.write_all(&vec![b'x'; length]).expect("in memory");
            encoder.finish().expect("in memory")
        };
        assert_eq!(read("gzip", gzip(1000)).await.expect("as large as allowed"), "x".repeat(1000));
        assert_eq!(read("identity", b"x".to_vec()).await.expect("not compressed"), "x");
        let mut cut = gzip(1000);
        cut.truncate(20);
        // 700 kB in 700 bytes.
        for (encoding, body, status) in
            [("gzip", gzip(700_000), 413), ("gzip", cut, 400), ("gzip", b"{}".to_vec(), 400), ("br", gzip(1), 415)]
        {
            let refused = read(encoding, body).await.expect_err("refused");
            assert_eq!(refused.code.status().as_u16(), status, "{encoding}: {}", refused.detail);
        }
        assert_eq!(limits.memory.free_for_bodies(), 8000, "all memory is given back");
    }

    #[tokio::test]
    async fn memory_is_given_back_with_the_last_copy_of_the_bytes() {
        let limits = limits(4000);
        let free = || limits.memory.free_for_bodies();
        let parts = stream::iter((0..10).map(|_| Ok::<_, Infallible>("0123456789")));
        let bytes = limits.read(Body::from_stream(parts)).await.expect("small");
        assert_eq!((&bytes[..12], free()), (&b"012345678901"[..], 3900));
        let copy = bytes.slice(5..6);
        drop(bytes);
        assert_eq!(free(), 3900);
        drop(copy);
        assert_eq!(free(), 4000);
        assert!(limits.read(Body::from("x".repeat(1001))).await.is_err());
        assert_eq!(free(), 4000, "a refused body keeps nothing");
    }
}
