//! Splits a file into the texts of its documents.
//!
//! The file has one document on each line, or an array of documents. In both forms a document may span several indented
//! lines. Outside an array, a damaged document ends before the next line that is not indented, so it spoils no other one.
//! In an array, serde_json finds the end of each document, and the reading ends at a damaged one.

use super::line::malformed;
use encoding_rs::UTF_8;
use encoding_rs_io::DecodeReaderBytesBuilder;
use serde::{Deserialize as _, de::IgnoredAny};
use std::{
    fmt,
    io::{self, BufRead, BufReader, Read},
};

/// Maximum size of a document in the file, with its indentation and the wrappers of Extended JSON.
const RECORD_BYTES_MAX: usize = 4 << 20;
const TOO_LONG: &str = "has more than 4 MiB, and a document can have 256 KiB";
const UNCLOSED: &str = "the file ends before the `]` of its array, so documents may be missing";

/// The place of a document in the file. All numbers begin at 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    pub line: u64,
    last_line: u64,
    /// Its number in an array, which may have all documents on one line.
    element: Option<u64>,
}

/// Gets the text of each document, or the reason why it has none. Its error ends the reading.
pub type Receiver<'a> = dyn FnMut(Place, Result<&[u8], &str>) -> io::Result<()> + 'a;

/// A reader that counts lines, and keeps the bytes that it has read.
struct Input<R> {
    reader: R,
    line: u64,
    /// Number of bytes that were read of this line.
    column: usize,
    is_after_return: bool,
    /// A terminal reports its end only once.
    has_ended: bool,
    /// The text of the present document, or its beginning if it is too long.
    text: Vec<u8>,
}

/// Reads UTF-8, or UTF-16 with a byte order mark, which is what PowerShell writes.
pub fn split(file: impl Read, receiver: &mut Receiver<'_>) -> io::Result<()> {
    let mut decoded = DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(file);
    let mut start = Vec::new();
    decoded.by_ref().take(4).read_to_end(&mut start)?;
    // Otherwise each line break in a binary file would give one more bad line.
    if start.iter().any(|byte| byte.is_ascii_control() && !is_space(*byte)) {
        return Err(io::Error::other(
            "it is not JSON in UTF-8; save it as UTF-8, unpack an archive such as with `gunzip`, or convert a file of \
             mongodump with `bsondump`",
        ));
    }
    let reader = BufReader::new(start.as_slice().chain(decoded));
    let mut input = Input { reader, line: 1, column: 0, is_after_return: false, has_ended: false, text: Vec::new() };
    while input.read_while(is_space)? == Some(b'[') {
        if !input.read_array(receiver)? {
            return Ok(());
        }
    }
    while input.read_while(is_space)?.is_some() {
        let place = input.read_lines()?;
        receiver(place, input.document())?;
    }
    Ok(())
}

impl<R: BufRead> Input<R> {
    /// Returns `false` if the array is damaged, so that nothing after it can be read.
    fn read_array(&mut self, receiver: &mut Receiver<'_>) -> io::Result<bool> {
        self.advance(1)?;
        let mut element = 0;
        while let Some(first) = self.read_while(|byte| is_space(byte) || byte == b',')? {
            if first == b']' {
                self.advance(1)?;
                return Ok(true);
            }
            element += 1;
            let line = self.line;
            self.text.clear();
            let parsed = IgnoredAny::deserialize(&mut serde_json::Deserializer::from_reader(&mut *self));
            let place = Place { line, last_line: self.last_line(), element: Some(element) };
            match parsed {
                Ok(_) => receiver(place, self.document())?,
                Err(error) if error.is_io() => return Err(error.into()),
                Err(error) => {
                    receiver(place, Err(&format!("{}; the rest of the file is not imported", malformed(&error))))?;
                    return Ok(false);
                }
            }
            // The parser reads one byte after a number.
            if first != b'[' && self.text.ends_with(b"]") {
                return Ok(true);
            }
        }
        let line = self.last_line();
        receiver(Place { line, last_line: line, element: None }, Err(UNCLOSED))?;
        Ok(false)
    }

    /// Reads one line. If its document is not complete, also reads the lines that continue it.
    fn read_lines(&mut self) -> io::Result<Place> {
        let line = self.line;
        let indent = self.column;
        self.text.clear();
        loop {
            self.read_while(|byte| !matches!(byte, b'\n' | b'\r'))?;
            let last_line = self.line;
            let end = self.text.len();
            let next = self.read_while(is_space)?;
            let is_inner = next.is_some_and(|byte| self.column > indent || b"}]\"".contains(&byte));
            let continues = is_inner && (last_line > line || ends_early(&self.text[..end]));
            if !continues {
                self.text.truncate(end);
                return Ok(Place { line, last_line, element: None });
            }
        }
    }

    /// Returns the first byte that is not wanted, without reading it.
    fn read_while(&mut self, is_wanted: impl Fn(u8) -> bool) -> io::Result<Option<u8>> {
        while !self.has_ended {
            let bytes = self.reader.fill_buf()?;
            let length = bytes.iter().take_while(|byte| is_wanted(**byte)).count();
            let next = bytes.get(length).copied();
            self.has_ended = bytes.is_empty();
            if length > 0 {
                self.advance(length)?;
            }
            if next.is_some() {
                return Ok(next);
            }
        }
        Ok(None)
    }

    /// Reads bytes that are already in the buffer. Lines end in LF, CRLF or CR.
    fn advance(&mut self, length: usize) -> io::Result<()> {
        let bytes = &self.reader.fill_buf()?[..length];
        for &byte in bytes {
            match byte {
                b'\n' if self.is_after_return => {}
                b'\n' | b'\r' => {
                    self.line += 1;
                    self.column = 0;
                }
                _ => self.column += 1,
            }
            self.is_after_return = byte == b'\r';
        }
        let room = RECORD_BYTES_MAX + 1 - self.text.len();
        self.text.extend_from_slice(&bytes[..length.min(room)]);
        self.reader.consume(length);
        Ok(())
    }

    /// The line of the last byte that was read.
    fn last_line(&self) -> u64 {
        self.line - u64::from(self.column == 0)
    }

    fn document(&self) -> Result<&[u8], &str> {
        if self.text.len() <= RECORD_BYTES_MAX { Ok(&self.text) } else { Err(TOO_LONG) }
    }
}

impl<R: BufRead> Read for Input<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.reader.fill_buf()?.read(buffer)?;
        if length > 0 {
            self.advance(length)?;
        }
        Ok(length)
    }
}

fn ends_early(line: &[u8]) -> bool {
    let (text, _) = UTF_8.decode_with_bom_removal(line);
    serde_json::from_str::<IgnoredAny>(&text).is_err_and(|error| error.is_eof())
}

fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\n' | b'\r')
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "line {}", self.line)?;
        if self.last_line > self.line {
            write!(formatter, " to {}", self.last_line)?;
        }
        self.element.map_or(Ok(()), |element| write!(formatter, ", document {element}"))
    }
}
