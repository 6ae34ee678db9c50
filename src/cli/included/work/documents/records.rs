//! Splits a file into the texts of its documents, without parsing them.
//!
//! The file has one document on each line, or an array of documents. In both forms a document may span several indented
//! lines. Outside an array, a damaged document ends before the next line that is not indented, so it spoils no other one.
//!
//! `serde_json` cannot continue after a damaged document, and a splitter around it would be as long as this one.

use encoding_rs_io::DecodeReaderBytesBuilder;
use std::{
    fmt,
    io::{self, BufRead as _, BufReader, Read},
    mem::{replace, take},
};

/// Maximum size of a document in the file, with its indentation and the wrappers of Extended JSON.
const RECORD_BYTES_MAX: usize = 4 << 20;
const TOO_LONG: &str = "has more than 4 MiB, and a document can have 256 KiB";
const UNCLOSED: &str = "the file ends before the `]` of its array, so documents may be missing";

/// The place of a document in the file. All numbers begin at 1.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    pub line: u64,
    last_line: u64,
    /// Its number in an array, which may have all documents on one line.
    element: Option<u64>,
}

/// Gets the text of each document, or the reason why it has none. Its error ends the reading.
pub type Receiver<'a> = dyn FnMut(Place, Result<&[u8], &str>) -> io::Result<()> + 'a;

#[derive(Default)]
struct Splitter {
    /// Number of line breaks so far.
    breaks: u64,
    is_after_return: bool,
    /// The indentation of the present line, and whether anything has followed it.
    indent: usize,
    is_after_indent: bool,
    /// In an array: the number of its documents so far.
    elements: Option<u64>,
    /// True after a document outside an array. A later `[` is a bad line.
    has_lines: bool,
    open: Option<Open>,
    /// The text of the open document, or its beginning if it is too long.
    text: Vec<u8>,
}

/// A document whose end has not been read yet.
#[derive(Default)]
struct Open {
    place: Place,
    indent: usize,
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

/// Reads UTF-8, or UTF-16 with a byte order mark, which is what PowerShell writes.
pub fn split(input: impl Read, receiver: &mut Receiver<'_>) -> io::Result<()> {
    let mut decoded = DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(input);
    let mut start = Vec::new();
    decoded.by_ref().take(4).read_to_end(&mut start)?;
    // Otherwise each line break in a binary file would give one more bad line.
    if start.iter().any(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace()) {
        return Err(io::Error::other(
            "it is not JSON in UTF-8; save it as UTF-8, unpack an archive such as with `gunzip`, or convert a file of \
             mongodump with `bsondump`",
        ));
    }
    let (mut reader, mut splitter) = (BufReader::new(start.as_slice().chain(decoded)), Splitter::default());
    loop {
        let bytes = reader.fill_buf()?;
        if bytes.is_empty() {
            return splitter.finish(receiver);
        }
        let mut rest = bytes;
        while let [byte, after @ ..] = rest {
            splitter.push(*byte, receiver)?;
            rest = &after[splitter.push_string_content(after)..];
        }
        let length = bytes.len();
        reader.consume(length);
    }
}

impl Splitter {
    fn push(&mut self, byte: u8, receiver: &mut Receiver<'_>) -> io::Result<()> {
        let is_after_return = replace(&mut self.is_after_return, byte == b'\r');
        match byte {
            b'\n' if is_after_return => Ok(()),
            b'\n' | b'\r' => self.break_line(receiver),
            b' ' | b'\t' if !self.is_after_indent => {
                self.indent += 1;
                Ok(())
            }
            _ => {
                if !replace(&mut self.is_after_indent, true) && self.begins_another(byte) {
                    self.close(receiver)?;
                }
                self.push_content(byte, receiver)
            }
        }
    }

    /// Inside a string, takes the bytes before the next quote, backslash or line break at once. Returns their number.
    fn push_string_content(&mut self, bytes: &[u8]) -> usize {
        if self.open.as_ref().is_none_or(|open| !open.is_in_string || open.is_escaped) {
            return 0;
        }
        let length = bytes.iter().take_while(|byte| !matches!(byte, b'"' | b'\\' | b'\n' | b'\r')).count();
        let room = (RECORD_BYTES_MAX + 1).saturating_sub(self.text.len());
        self.text.extend_from_slice(&bytes[..length.min(room)]);
        length
    }

    fn break_line(&mut self, receiver: &mut Receiver<'_>) -> io::Result<()> {
        (self.breaks, self.indent, self.is_after_indent) = (self.breaks + 1, 0, false);
        if self.open.as_ref().is_some_and(|open| open.depth > 0 && !open.is_in_string) {
            self.keep(b'\n');
            return Ok(());
        }
        self.close(receiver)
    }

    /// True if a line with this first byte does not continue the open document.
    fn begins_another(&self, byte: u8) -> bool {
        let is_outdented = self.open.as_ref().is_some_and(|open| self.indent <= open.indent);
        is_outdented && self.elements.is_none() && !b"}]\"".contains(&byte)
    }

    fn push_content(&mut self, byte: u8, receiver: &mut Receiver<'_>) -> io::Result<()> {
        let is_between = || self.open.as_ref().is_none_or(|open| open.depth == 0 && !open.is_in_string);
        match byte {
            b',' | b']' if self.elements.is_some() && is_between() => {
                self.elements = self.elements.filter(|_| byte == b',');
                return self.close(receiver);
            }
            b' ' | b'\t' if self.open.is_none() => {}
            b'[' if self.open.is_none() && self.elements.is_none() && !self.has_lines => self.elements = Some(0),
            _ => {
                let line = self.breaks + 1;
                let open = self.open.get_or_insert_with(|| {
                    self.elements = self.elements.map(|elements| elements + 1);
                    self.has_lines |= self.elements.is_none();
                    let place = Place { line, last_line: line, element: self.elements };
                    Open { place, indent: self.indent, ..Open::default() }
                });
                open.place.last_line = line;
                open.push(byte);
                self.keep(byte);
            }
        }
        Ok(())
    }

    fn keep(&mut self, byte: u8) {
        if self.text.len() <= RECORD_BYTES_MAX {
            self.text.push(byte);
        }
    }

    fn close(&mut self, receiver: &mut Receiver<'_>) -> io::Result<()> {
        let Some(Open { place, .. }) = self.open.take() else { return Ok(()) };
        receiver(place, if self.text.len() <= RECORD_BYTES_MAX { Ok(&self.text) } else { Err(TOO_LONG) })?;
        self.text.clear();
        Ok(())
    }

    fn finish(&mut self, receiver: &mut Receiver<'_>) -> io::Result<()> {
        self.close(receiver)?;
        let line = self.breaks + u64::from(self.is_after_indent);
        self.elements.map_or(Ok(()), |_| receiver(Place { line, last_line: line, element: None }, Err(UNCLOSED)))
    }
}

impl Open {
    fn push(&mut self, byte: u8) {
        match byte {
            _ if take(&mut self.is_escaped) => {}
            b'\\' if self.is_in_string => self.is_escaped = true,
            b'"' => self.is_in_string = !self.is_in_string,
            b'{' | b'[' if !self.is_in_string => self.depth += 1,
            b'}' | b']' if !self.is_in_string => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
    }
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
