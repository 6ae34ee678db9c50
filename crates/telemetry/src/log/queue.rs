//! Keeps a daemon from waiting for the reader of its log: the thread of tracing-appender writes, and lines that do not fit
//! are dropped. The library limits only the number of lines, so this module counts their bytes.

use crate::names;
use std::{
    io::{self, Write},
    panic,
    sync::{
        OnceLock,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use tracing_appender::non_blocking::{NonBlocking, NonBlockingBuilder, WorkerGuard};

/// Maximum size of the lines that wait for the writing thread.
const WAITING_BYTES_MAX: usize = 1 << 20;
/// A shorter line counts as this long, so that the library's channel is never full.
const LINE_BYTES_MIN: usize = 128;
/// Maximum time for which the end of the process waits for the last lines.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The guard is never dropped: it would end the thread, although an app may log after the flush.
static QUEUE: OnceLock<(NonBlocking, WorkerGuard)> = OnceLock::new();
static WAITING_BYTES: AtomicUsize = AtomicUsize::new(0);
/// Number of dropped lines that the log has not reported yet.
static DROPPED: AtomicUsize = AtomicUsize::new(0);

/// Standard error. After [`Stderr::detach`], no write waits. Each write must consist of whole lines.
pub struct Stderr;

/// The end of the queue, on the writing thread.
struct Sink<W>(W);

impl Stderr {
    /// Starts the writing thread. The process must call `flush` before it ends.
    pub fn detach() -> io::Result<()> {
        // The library panics if the system refuses a thread.
        let started = panic::catch_unwind(|| _ = QUEUE.get_or_init(|| start(io::stderr())));
        started.map_err(|_| io::Error::other("the system refuses the thread of the log"))
    }
}

impl Write for Stderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        match QUEUE.get() {
            Some((queue, _)) if !line.is_empty() => push(queue, line)?,
            _ => io::stderr().write_all(line)?,
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let began = Instant::now();
        while WAITING_BYTES.load(Relaxed) > 0 && began.elapsed() < FLUSH_TIMEOUT {
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }
}

impl<W: Write> Write for Sink<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if self.0.write_all(line).is_err() {
            metrics::counter!(names::LOG_LINES_DROPPED).increment(1);
        }
        WAITING_BYTES.fetch_sub(size(line), Relaxed);
        Ok(line.len())
    }

    /// The library calls this whenever the queue has become empty.
    fn flush(&mut self) -> io::Result<()> {
        let dropped = DROPPED.swap(0, Relaxed);
        if dropped > 0 {
            tracing::warn!(dropped, "lines of the log were dropped, because its reader did not keep up");
        }
        Ok(())
    }
}

fn start(to: impl Write + Send + 'static) -> (NonBlocking, WorkerGuard) {
    let builder = NonBlockingBuilder::default().buffered_lines_limit(WAITING_BYTES_MAX / LINE_BYTES_MIN);
    builder.thread_name("log").finish(Sink(to))
}

fn push(queue: &NonBlocking, line: &[u8]) -> io::Result<()> {
    let add = |waiting| (waiting < WAITING_BYTES_MAX).then_some(waiting + size(line));
    if WAITING_BYTES.try_update(Relaxed, Relaxed, add).is_ok() {
        return queue.clone().write_all(line);
    }
    DROPPED.fetch_add(1, Relaxed);
    metrics::counter!(names::LOG_LINES_DROPPED).increment(1);
    Ok(())
}

fn size(line: &[u8]) -> usize {
    line.len().max(LINE_BYTES_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{os::unix::net::UnixStream, thread};

    #[test]
    fn full_queue_drops_and_counts_whole_lines() {
        let (reader, mut writer) = UnixStream::pair().expect("sockets");
        // The socket is full, so the first line already waits.
        writer.set_nonblocking(true).expect("an option");
        while writer.write(&[0; 1024]).is_ok() {}
        writer.set_nonblocking(false).expect("an option");
        let (queue, guard) = start(writer);
        let line = "x".repeat(1023) + "\n";
        for _ in 0..1030 {
            push(&queue, line.as_bytes()).expect("queued");
        }
        assert_eq!(DROPPED.load(Relaxed), 6);
        let written = thread::spawn(|| io::read_to_string(reader).expect("text"));
        while WAITING_BYTES.load(Relaxed) > 0 {
            Stderr.flush().expect("flushed");
        }
        push(&queue, b"next\n").expect("queued");
        drop(guard);
        assert!(written.join().expect("read").trim_start_matches('\0') == line.repeat(1024) + "next\n");
        assert_eq!(DROPPED.load(Relaxed), 0);
    }
}
