//! Keeps a daemon from waiting for the reader of its log: one thread writes, and lines that do not fit are dropped.

use crate::names;
use parking_lot::{Condvar, Mutex};
use std::{
    io::{self, Write},
    mem,
    sync::OnceLock,
    time::Duration,
};

/// Maximum size of the lines that wait for the writing thread.
const WAITING_BYTES_MAX: usize = 1 << 20;
/// Maximum time for which the end of the process waits for the last lines.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

static QUEUE: OnceLock<Queue> = OnceLock::new();

/// Standard error. After [`Stderr::detach`], no write waits. Each write must consist of whole lines.
pub struct Stderr;

#[derive(Default)]
struct Queue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    waiting: Vec<u8>,
    is_writing: bool,
    /// Number of dropped lines that the log has not reported yet.
    dropped: u64,
}

impl Stderr {
    /// Starts the writing thread. The process must call `flush` before it ends.
    pub fn detach() -> io::Result<()> {
        std::thread::Builder::new().name("log".into()).spawn(|| {
            loop {
                let dropped = QUEUE.wait().write_next(&mut io::stderr());
                if dropped > 0 {
                    tracing::warn!(dropped, "lines of the log were dropped, because its reader did not keep up");
                }
            }
        })?;
        QUEUE.get_or_init(Queue::default);
        Ok(())
    }
}

impl Write for Stderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        match QUEUE.get() {
            Some(queue) => queue.push(line),
            None => io::stderr().write_all(line)?,
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if let Some(queue) = QUEUE.get() {
            let is_busy = |state: &mut State| state.is_writing || !state.waiting.is_empty();
            queue.changed.wait_while_for(&mut queue.state.lock(), is_busy, FLUSH_TIMEOUT);
        }
        Ok(())
    }
}

impl Queue {
    fn push(&self, line: &[u8]) {
        let mut state = self.state.lock();
        if state.waiting.len() >= WAITING_BYTES_MAX {
            state.dropped += 1;
            metrics::counter!(names::LOG_LINES_DROPPED).increment(1);
        } else {
            state.waiting.extend_from_slice(line);
            self.changed.notify_all();
        }
    }

    /// Waits for lines, and writes them. Returns the number of lines that were dropped after them.
    fn write_next(&self, to: &mut impl Write) -> u64 {
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, |state| state.waiting.is_empty());
        let lines = mem::take(&mut state.waiting);
        let dropped = mem::take(&mut state.dropped);
        state.is_writing = true;
        drop(state);
        // Line by line, because other processes may write to the same pipe.
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            if to.write_all(line).is_err() {
                metrics::counter!(names::LOG_LINES_DROPPED).increment(1);
            }
        }
        self.state.lock().is_writing = false;
        self.changed.notify_all();
        dropped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_queue_drops_and_counts_whole_lines() {
        let queue = Queue::default();
        let line = "x".repeat(1023) + "\n";
        for _ in 0..1030 {
            queue.push(line.as_bytes());
        }
        let mut written = Vec::new();
        assert_eq!(queue.write_next(&mut written), 6);
        queue.push(b"next\n");
        assert_eq!(queue.write_next(&mut written), 0);
        assert!(written == (line.repeat(1024) + "next\n").as_bytes());
    }
}
