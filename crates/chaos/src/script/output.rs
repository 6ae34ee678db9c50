//! Collects the stdout and stderr of a command. It keeps the beginning and the end of a long output.

use crate::local::POLL;
use parking_lot::Mutex;
use std::{
    collections::VecDeque,
    io::{self, PipeReader, PipeWriter, Read as _},
    sync::Arc,
    time::{Duration, Instant},
};

const HEAD_BYTES_MAX: usize = 16 << 10;
const TAIL_BYTES_MAX: usize = 48 << 10;
const LINE_CHARS_MAX: usize = 400;
/// Longest wait for the rest of the output, after the processes have ended.
const END_WITHIN: Duration = Duration::from_secs(1);

/// Each thread that reads a pipe has a reference to the bytes.
#[derive(Default)]
pub struct Output(Arc<Mutex<Kept>>);

#[derive(Default)]
struct Kept {
    head: Vec<u8>,
    tail: VecDeque<u8>,
    left_out_bytes: usize,
}

impl Output {
    /// Returns a pipe whose bytes are appended to this output.
    pub fn collect(&self) -> io::Result<PipeWriter> {
        let (reader, writer) = io::pipe()?;
        let kept = self.0.clone();
        std::thread::Builder::new().spawn(move || read_all(reader, &kept))?;
        Ok(writer)
    }

    /// Waits until all pipes are read to their end.
    pub fn wait_for_end(&self) {
        let started = Instant::now();
        while Arc::strong_count(&self.0) > 1 && started.elapsed() < END_WITHIN {
            std::thread::sleep(POLL / 10);
        }
    }

    /// The output without colours and other control characters.
    pub fn text(&self) -> String {
        let kept = self.0.lock();
        let mut bytes = kept.head.clone();
        if kept.left_out_bytes > 0 {
            bytes.extend(format!("\n[{} bytes are left out]\n", kept.left_out_bytes).bytes());
        }
        bytes.extend(&kept.tail);
        // The shell adds this line when SIGTERM has ended its program.
        printable(&String::from_utf8_lossy(bytes.strip_suffix(b"Terminated\n").unwrap_or(&bytes)))
    }

    /// The last line that is not empty.
    pub fn last_line(&self) -> Option<String> {
        let text = self.text();
        let line = text.lines().map(str::trim).rfind(|line| !line.is_empty())?;
        Some(line.chars().take(LINE_CHARS_MAX).collect())
    }
}

impl Kept {
    fn append(&mut self, bytes: &[u8]) {
        let (head, tail) = bytes.split_at(bytes.len().min(HEAD_BYTES_MAX - self.head.len()));
        self.head.extend(head);
        self.tail.extend(tail);
        let excess = self.tail.len().saturating_sub(TAIL_BYTES_MAX);
        self.tail.drain(..excess);
        self.left_out_bytes += excess;
    }
}

fn read_all(mut pipe: PipeReader, kept: &Mutex<Kept>) {
    let mut buffer = [0; 8192];
    loop {
        match pipe.read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Ok(0) | Err(_) => return,
            Ok(length) => kept.lock().append(&buffer[..length]),
        }
    }
}

fn printable(text: &str) -> String {
    let mut printable = String::with_capacity(text.len());
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        if c == '\x1b' && chars.next_if_eq(&'[').is_some() {
            while chars.next_if(|c| c.is_ascii_digit() || matches!(c, ';' | '?')).is_some() {}
            chars.next_if(char::is_ascii_alphabetic);
        } else if !c.is_control() || matches!(c, '\n' | '\t') {
            printable.push(c);
        }
    }
    printable
}
