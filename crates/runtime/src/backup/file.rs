//! The file format of a backup. The writer builds it from the sections of the shards; the reader checks it section by
//! section.
//!
//! ```text
//! "QUORATE BACKUP 1\n"  section*
//! section = kind u8 | length u32 | CRC32C u32 of kind, length and body | body        (little endian)
//! H header, JSON
//! B block: chunks of the current shard, zstd.      ┐
//!   chunk = length u32 | pairs, bincode            │ for each shard of the header,
//! E end of a shard: shard u16, chunks u64,         │ in its order
//!   pairs u64, hash [32] over its chunks           ┘
//! T trailer: BLAKE3 over the header and all ends
//! ```
//!
//! Format 1 has a section `P` with one chunk's pairs in place of each block. The first line and the frame of the header
//! are the same in every format, so that each build can name the format of any backup.
//!
//! A file without its trailer is incomplete: that is how an aborted backup is recognised.
//!
//! The contents decide where a block ends. So two backups have the same blocks where their data is the same, and a store
//! keeps these once.

use super::{
    annex::Annex,
    format::{self, Refusal},
};
use crate::replica::transfer::backup::{BackupId, Pairs, Part, ShardHead, Sum, TypeVersions, decode_chunk};
use bytes::{Buf as _, Bytes, BytesMut};
use quorate_entity::{ClusterId, ShardId};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, VecDeque},
    io::{self, Read as _},
};

const MAGIC: &[u8] = b"QUORATE BACKUP 1\n";
const SECTION_HEAD: usize = 9;
/// Maximum size of a section, which is held in memory until it is complete: a block, or the header of very many
/// shards.
pub const SECTION_BYTES_MAX: usize = 16 << 20;
/// Sizes of a block before its compression.
const BLOCK_BYTES_MIN: usize = 128 << 10;
const BLOCK_BYTES_MAX: usize = 1 << 20;
/// One chunk in this many may end a block.
const BLOCK_ENDS: u32 = 8;

const HEADER: u8 = b'H';
const BLOCK: u8 = b'B';
const CHUNK_OF_FORMAT_1: u8 = b'P';
const END: u8 = b'E';
const REFERENCE: u8 = b'R';
const TRAILER: u8 = b'T';
const END_BYTES: usize = 2 + 8 + 8 + 32;

/// The description of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupHeader {
    /// The random id of this backup.
    pub backup: BackupId,
    /// The cluster from which it was taken.
    pub cluster: ClusterId,
    /// The time of the backup, in milliseconds since the epoch, by the clock of the node that took it.
    pub taken_at_ms: u64,
    /// The version of the software that wrote it.
    pub version: String,
    /// The format of the backup: [`STATE_FORMAT`](super::STATE_FORMAT) or older.
    pub state_format: u16,
    /// By entity type, the highest versions in which its events and commands are written.
    pub entity_types: BTreeMap<String, TypeVersions>,
    /// All shards, starting with 0.
    pub shards: Vec<ShardHead>,
}

/// The file is not a backup, or it is damaged or incomplete. A reader also returns this error for a newer format: ask
/// [`BackupReader::newer_format`] or [`Sections::newer_format`] before you report damage.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{detail}, at byte {at}")]
pub struct DamagedBackup {
    /// The start of the damaged section.
    pub at: u64,
    /// A description of the damage.
    pub detail: String,
}

/// Writes the sections of one backup.
#[derive(Debug)]
pub struct BackupWriter {
    all: blake3::Hasher,
    sum: Sum,
    /// The chunks that are not written yet.
    block: Vec<u8>,
}

impl BackupWriter {
    /// Creates a writer. Also returns the first bytes of the file.
    pub fn begin(header: &BackupHeader) -> Result<(Self, Bytes), serde_json::Error> {
        Self::begin_with(header, &Annex::default())
    }

    pub(super) fn begin_with(header: &BackupHeader, annex: &Annex) -> Result<(Self, Bytes), serde_json::Error> {
        let json = format::encode_header(header, annex)?;
        let mut all = blake3::Hasher::new();
        all.update(&json);
        let bytes = [MAGIC, &section(HEADER, &json)].concat();
        Ok((Self { all, sum: Sum::default(), block: Vec::new() }, bytes.into()))
    }

    /// Adds the next chunk of the current shard. Returns nothing until a block is full.
    pub fn chunk(&mut self, chunk: &[u8], pairs: usize) -> io::Result<Bytes> {
        self.sum = self.sum.and(chunk, pairs);
        self.block.extend_from_slice(&u32::try_from(chunk.len()).unwrap_or(u32::MAX).to_le_bytes());
        self.block.extend_from_slice(chunk);
        let may_end = self.block.len() >= BLOCK_BYTES_MIN && crc32c::crc32c(chunk).is_multiple_of(BLOCK_ENDS);
        if may_end || self.block.len() >= BLOCK_BYTES_MAX { self.close_block() } else { Ok(Bytes::new()) }
    }

    /// Adds a part of the current shard. An empty part comes before a segment of entities, and ends the block. So the
    /// new entities at the end of one segment do not change the blocks of the next one.
    pub(super) fn part(&mut self, part: &Part) -> io::Result<Bytes> {
        if part.chunk.is_empty() { self.close_block() } else { self.chunk(&part.chunk, part.pairs as usize) }
    }

    fn close_block(&mut self) -> io::Result<Bytes> {
        if self.block.is_empty() {
            return Ok(Bytes::new());
        }
        let compressed = zstd::bulk::compress(&std::mem::take(&mut self.block), zstd::DEFAULT_COMPRESSION_LEVEL)?;
        Ok(section(BLOCK, &compressed).into())
    }

    /// Ends the current shard.
    pub fn end(&mut self, shard: ShardId) -> io::Result<Bytes> {
        let body = encode_end(shard, std::mem::take(&mut self.sum));
        self.all.update(&body);
        Ok([self.close_block()?, section(END, &body).into()].concat().into())
    }

    /// Ends the backup after the last shard.
    pub fn finish(self) -> Bytes {
        section(TRAILER, self.all.finalize().as_bytes()).into()
    }
}

fn section(kind: u8, body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len()).unwrap_or(u32::MAX).to_le_bytes();
    let crc = checksum(kind, length, body).to_le_bytes();
    [&[kind], length.as_slice(), &crc, body].concat()
}

fn checksum(kind: u8, length: [u8; 4], body: &[u8]) -> u32 {
    let head = [kind, length[0], length[1], length[2], length[3]];
    crc32c::crc32c_append(crc32c::crc32c(&head), body)
}

fn encode_end(shard: ShardId, sum: Sum) -> Vec<u8> {
    [&shard.0.to_le_bytes(), sum.chunks.to_le_bytes().as_slice(), &sum.pairs.to_le_bytes(), &sum.hash].concat()
}

/// A section of a backup as it is in the file. Its checksum was right.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RawSection {
    kind: u8,
    /// The contents of the section, without its head.
    pub body: Bytes,
}

impl RawSection {
    /// A section that only stores use, in place of a block: see `quorate-backup`.
    pub fn reference(body: Bytes) -> Self {
        Self { kind: REFERENCE, body }
    }

    /// A section that contains a block of chunks.
    pub fn block(body: Bytes) -> Self {
        Self { kind: BLOCK, body }
    }

    /// True if the section contains a block of chunks.
    pub fn is_block(&self) -> bool {
        self.kind == BLOCK
    }

    /// True if the section stands in place of a block in a store.
    pub fn is_reference(&self) -> bool {
        self.kind == REFERENCE
    }

    /// True if the section is the last one of a complete backup.
    pub fn is_trailer(&self) -> bool {
        self.kind == TRAILER
    }

    /// The header, if this section is one that this build can read. Its `state_format` may be 1 for a backup of format 2.
    pub fn header(&self) -> Option<BackupHeader> {
        (self.kind == HEADER).then(|| format::decode_header(&self.body).ok()).flatten().map(|(header, _)| header)
    }

    /// The section with its head.
    pub fn encode(&self) -> Bytes {
        section(self.kind, &self.body).into()
    }
}

/// Splits a file into its sections as its bytes arrive.
#[derive(Debug, Default)]
pub struct Sections {
    fed: BytesMut,
    /// The position of `fed` in the file.
    at: u64,
    newer: Option<String>,
}

impl Sections {
    /// Adds the next bytes of the file, in a part of any size.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.fed.extend_from_slice(bytes);
    }

    /// The next section; `None` if it needs more bytes.
    ///
    /// # Errors
    /// The data is damaged, or no backup. Later calls return the same error.
    pub fn next_section(&mut self) -> Result<Option<RawSection>, DamagedBackup> {
        if self.at == 0 && !self.read_magic()? {
            return Ok(None);
        }
        let Some((head, _)) = self.fed.split_first_chunk::<SECTION_HEAD>() else { return Ok(None) };
        let (kind, length, crc) = (head[0], [head[1], head[2], head[3], head[4]], [head[5], head[6], head[7], head[8]]);
        let bytes = u32::from_le_bytes(length) as usize;
        if bytes > SECTION_BYTES_MAX {
            return Err(self.damaged("the length of a section exceeds the limit"));
        }
        let Some(body) = self.fed.get(SECTION_HEAD..SECTION_HEAD + bytes) else { return Ok(None) };
        if checksum(kind, length, body) != u32::from_le_bytes(crc) {
            return Err(self.damaged("the checksum of a section does not match"));
        }
        let body = Bytes::copy_from_slice(body);
        if kind == HEADER
            && let Err(Refusal::Newer(why)) = format::decode_header(&body)
        {
            return Err(self.refuse_newer(why));
        }
        self.drop_front(SECTION_HEAD + bytes);
        Ok(Some(RawSection { kind, body }))
    }

    /// After an error: if the backup has a newer format, a text that names the format and the steps to take.
    pub fn newer_format(&self) -> Option<&str> {
        self.newer.as_deref()
    }

    fn refuse_newer(&mut self, why: String) -> DamagedBackup {
        self.newer = Some(why.clone());
        self.damaged(&why)
    }

    fn read_magic(&mut self) -> Result<bool, DamagedBackup> {
        let length = self.fed.len().min(MAGIC.len());
        let number = self.fed.strip_prefix(&MAGIC[..MAGIC.len() - 2]).and_then(<[u8]>::first);
        if let Some(b'2'..=b'9') = number {
            return Err(self.refuse_newer(format::newer("a file format", None)));
        }
        if self.fed[..length] != MAGIC[..length] {
            return Err(self.damaged("this is no backup that this version of quorate can read"));
        }
        let is_there = length == MAGIC.len();
        if is_there {
            self.drop_front(length);
        }
        Ok(is_there)
    }

    fn drop_front(&mut self, bytes: usize) {
        // The buffer moves the rest to its front when it has to grow.
        drop(self.fed.split_to(bytes));
        self.at += bytes as u64;
    }

    fn damaged(&self, detail: &str) -> DamagedBackup {
        DamagedBackup { at: self.at, detail: detail.to_owned() }
    }
}

/// The first bytes of a file, before its first section.
pub fn magic() -> Bytes {
    Bytes::from_static(MAGIC)
}

/// A checked part of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Section {
    /// The first section, which describes the backup.
    Header(BackupHeader),
    /// Some pairs of one shard.
    Chunk {
        /// The shard that the pairs belong to.
        shard: ShardId,
        /// Starts with 0 in each shard.
        number: u64,
        /// The encoded pairs.
        chunk: Bytes,
        /// The same pairs, decoded.
        pairs: Pairs,
    },
    /// Follows the last chunk of a shard.
    End {
        /// The shard that is complete.
        shard: ShardId,
        /// The sum over all chunks of the shard.
        sum: Sum,
    },
    /// The last section: the backup is complete.
    Trailer,
}

/// Reads a backup as its bytes arrive. Everything that it returns is unchanged and in the right position.
#[derive(Debug)]
pub struct BackupReader {
    sections: Sections,
    /// The position of the section that is being read.
    at: u64,
    all: blake3::Hasher,
    expects: Expects,
    /// `None` until the header or the first chunk has shown it.
    format: Option<u16>,
    header: Option<BackupHeader>,
    annex: Annex,
    /// The index of the current shard in the header.
    shard: usize,
    sum: Sum,
    /// Sections that are checked and not returned yet: the rest of a block, or all from the header on while the format
    /// is unknown.
    chunks: VecDeque<Section>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expects {
    Header,
    Shards,
    Nothing,
}

impl Default for BackupReader {
    fn default() -> Self {
        Self {
            sections: Sections::default(),
            at: 0,
            all: blake3::Hasher::new(),
            expects: Expects::Header,
            format: None,
            header: None,
            annex: Annex::default(),
            shard: 0,
            sum: Sum::default(),
            chunks: VecDeque::new(),
        }
    }
}

impl BackupReader {
    /// Adds the next bytes of the file, in a part of any size.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.sections.feed(bytes);
    }

    /// The next section or chunk. `None` if it needs more bytes, or after the end.
    ///
    /// # Errors
    /// The data is damaged. Do not read on.
    pub fn next_section(&mut self) -> Result<Option<Section>, DamagedBackup> {
        loop {
            if let Some(state_format) = self.format
                && let Some(section) = self.chunks.pop_front()
            {
                return Ok(Some(match section {
                    Section::Header(header) => Section::Header(BackupHeader { state_format, ..header }),
                    other => other,
                }));
            }
            self.at = self.sections.at;
            if self.expects == Expects::Nothing && !self.sections.fed.is_empty() {
                return Err(self.damaged("there is data after the trailer"));
            }
            let Some(RawSection { kind, body }) = self.sections.next_section()? else { return Ok(None) };
            let read = self.read(kind, &body)?;
            self.chunks.extend(read);
        }
    }

    /// After an error: if the backup has a newer format, a text that names the format and the steps to take.
    pub fn newer_format(&self) -> Option<&str> {
        self.sections.newer_format()
    }

    /// True if everything was read, including the trailer.
    pub fn is_whole(&self) -> bool {
        self.expects == Expects::Nothing && self.sections.fed.is_empty()
    }

    /// The error for a file that ends here although it is incomplete.
    pub fn cut_short(&self) -> DamagedBackup {
        self.sections.damaged("the file ends before its trailer: it is not whole")
    }

    /// The number of bytes that were read and checked.
    pub fn bytes(&self) -> u64 {
        self.sections.at
    }

    /// It is empty until the header has been read.
    pub(super) fn annex(&self) -> &Annex {
        &self.annex
    }

    fn read(&mut self, kind: u8, body: &Bytes) -> Result<Vec<Section>, DamagedBackup> {
        let in_shard = self.shard_at_hand().is_some();
        match (self.expects, kind) {
            (Expects::Header, HEADER) => Ok(vec![self.read_header(body)?]),
            (Expects::Shards, BLOCK) if in_shard && *self.format.get_or_insert(2) > 1 => self.read_block(body),
            (Expects::Shards, CHUNK_OF_FORMAT_1) if in_shard && *self.format.get_or_insert(1) == 1 => {
                Ok(vec![self.read_chunk(body.clone())?])
            }
            (Expects::Shards, END) if in_shard => Ok(vec![self.read_end(body)?]),
            (Expects::Shards, TRAILER) if !in_shard => Ok(vec![self.read_trailer(body)?]),
            _ => Err(self.damaged(&format!("unexpected section of kind {:?}", char::from(kind)))),
        }
    }

    fn read_header(&mut self, body: &[u8]) -> Result<Section, DamagedBackup> {
        let (header, annex) = format::decode_header(body).map_err(|refusal| match refusal {
            Refusal::Newer(why) => self.sections.refuse_newer(why),
            Refusal::Unreadable(error) => self.damaged(&format!("its header cannot be read: {error}")),
        })?;
        let in_order = header.shards.iter().zip(0_u16..).all(|(head, number)| head.shard.0 == number);
        if header.shards.is_empty() || header.shards.len() > usize::from(u16::MAX) || !in_order {
            return Err(self.damaged("its header does not name its shards in their order"));
        }
        self.all.update(body);
        self.expects = Expects::Shards;
        self.format = Some(header.state_format).filter(|format| *format > 1);
        self.header = Some(header.clone());
        self.annex = annex;
        Ok(Section::Header(header))
    }

    fn read_block(&mut self, body: &[u8]) -> Result<Vec<Section>, DamagedBackup> {
        let mut block = Vec::new();
        let decoded = zstd::Decoder::new(body).and_then(|decoder| {
            // A few bytes could become very many.
            decoder.take(SECTION_BYTES_MAX as u64 + 1).read_to_end(&mut block)
        });
        if decoded.is_err() || block.len() > SECTION_BYTES_MAX {
            return Err(self.damaged("a block cannot be decompressed"));
        }
        let (mut rest, mut chunks) = (Bytes::from(block), Vec::new());
        while !rest.is_empty() {
            let length =
                rest.try_get_u32_le().ok().map(|length| length as usize).filter(|length| *length <= rest.len());
            let Some(length) = length else { return Err(self.damaged("a block ends within a chunk")) };
            chunks.push(self.read_chunk(rest.split_to(length))?);
        }
        if chunks.is_empty() { Err(self.damaged("a block is empty")) } else { Ok(chunks) }
    }

    fn read_chunk(&mut self, chunk: Bytes) -> Result<Section, DamagedBackup> {
        let pairs = decode_chunk(&chunk).map_err(|error| self.damaged(&error.to_string()))?;
        let (shard, number) = (self.shard_number(), self.sum.chunks);
        self.sum = self.sum.and(&chunk, pairs.len());
        Ok(Section::Chunk { shard, number, chunk, pairs })
    }

    fn read_end(&mut self, body: &[u8]) -> Result<Section, DamagedBackup> {
        let shard = self.shard_number();
        if body.len() != END_BYTES || body != encode_end(shard, self.sum) {
            return Err(self.damaged("the end of a shard does not match the contents"));
        }
        self.all.update(body);
        self.shard += 1;
        Ok(Section::End { shard, sum: std::mem::take(&mut self.sum) })
    }

    fn read_trailer(&mut self, body: &[u8]) -> Result<Section, DamagedBackup> {
        if body != self.all.finalize().as_bytes() {
            return Err(self.damaged("the trailer does not match the contents"));
        }
        self.format = self.format.or(self.header.as_ref().map(format::of_empty));
        self.expects = Expects::Nothing;
        Ok(Section::Trailer)
    }

    fn shard_at_hand(&self) -> Option<&ShardHead> {
        self.header.as_ref()?.shards.get(self.shard)
    }

    fn shard_number(&self) -> ShardId {
        ShardId(u16::try_from(self.shard).unwrap_or(u16::MAX))
    }

    fn damaged(&self, detail: &str) -> DamagedBackup {
        DamagedBackup { at: self.at, detail: detail.to_owned() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        backup::STATE_FORMAT,
        replica::transfer::backup::{Origin, encode_chunk},
    };
    use proptest::{collection::vec, prelude::*};

    fn header(shards: u16) -> BackupHeader {
        let origins = vec![Origin { effects: 3, cluster: ClusterId(9), shard: ShardId(1), offset: 0 }];
        let head = |shard| ShardHead {
            shard: ShardId(shard),
            term: 2,
            index: 7,
            effects: 5,
            timers: 1,
            origins: origins.clone(),
        };
        let versions = TypeVersions { event: 2, command: 1 };
        BackupHeader {
            backup: BackupId(u128::MAX - 1),
            cluster: ClusterId(7),
            taken_at_ms: 1_700_000_000_000,
            version: "0.1.0".into(),
            state_format: STATE_FORMAT,
            entity_types: [("order".to_owned(), versions)].into(),
            shards: (0..shards).map(head).collect(),
        }
    }

    fn pairs(number: u8) -> Pairs {
        vec![(vec![b'h', number], Bytes::from(vec![number; usize::from(number)])), (vec![b'e', number], Bytes::new())]
    }

    /// A backup with these numbers of chunks in its shards.
    fn file(chunks: &[u8]) -> Vec<u8> {
        let header = header(u16::try_from(chunks.len()).expect("few"));
        let (mut writer, first) = BackupWriter::begin(&header).expect("encodes");
        let mut bytes = first.to_vec();
        for (shard, chunks) in (0..).zip(chunks) {
            for number in 0..*chunks {
                let pairs = pairs(number);
                bytes.extend(writer.chunk(&encode_chunk(&pairs).expect("encodes"), pairs.len()).expect("compressed"));
            }
            bytes.extend(writer.end(ShardId(shard)).expect("compressed"));
        }
        bytes.extend(writer.finish());
        bytes
    }

    fn read(bytes: &[u8], step: usize) -> Result<Vec<Section>, DamagedBackup> {
        let (mut reader, mut sections) = (BackupReader::default(), Vec::new());
        for part in bytes.chunks(step.max(1)) {
            reader.feed(part);
            while let Some(section) = reader.next_section()? {
                sections.push(section);
            }
        }
        if reader.is_whole() { Ok(sections) } else { Err(reader.cut_short()) }
    }

    #[test]
    fn what_was_written_is_read_again_however_it_comes_in() {
        let bytes = file(&[2, 0, 3]);
        let whole = read(&bytes, bytes.len()).expect("whole");
        assert_eq!(whole[0], Section::Header(header(3)));
        let chunks = |of: u16| {
            let is_of = |section: &&Section| matches!(section, Section::Chunk { shard, .. } if shard.0 == of);
            whole.iter().filter(is_of).cloned().collect::<Vec<_>>()
        };
        assert_eq!([chunks(0).len(), chunks(1).len(), chunks(2).len()], [2, 0, 3]);
        assert!(matches!(&chunks(2)[2], Section::Chunk { number: 2, pairs: found, .. } if *found == pairs(2)));
        assert_eq!(whole.last(), Some(&Section::Trailer));
        for step in [1, 2, 7, 100] {
            assert_eq!(read(&bytes, step).as_ref(), Ok(&whole));
        }
    }

    #[test]
    fn empty_part_ends_the_block() {
        let (mut writer, _) = BackupWriter::begin(&header(1)).expect("encodes");
        let full = Part { chunk: encode_chunk(&pairs(1)).expect("encodes"), pairs: 2, next: None };
        let empty = Part { chunk: Bytes::new(), pairs: 0, next: None };
        let written = [&full, &empty, &empty].map(|part| writer.part(part).expect("compressed").first().copied());
        assert_eq!(written, [None, Some(BLOCK), None]);
    }

    #[test]
    fn a_file_that_ends_anywhere_but_at_its_end_is_none() {
        let bytes = file(&[1, 2]);
        for cut in 0..bytes.len() {
            assert!(read(&bytes[..cut], 64).is_err(), "cut at {cut}");
        }
        let more = [bytes.as_slice(), b"x"].concat();
        assert_eq!(read(&more, 64).expect_err("more").at, bytes.len() as u64);
    }

    #[test]
    fn sections_that_are_left_out_or_change_places_are_missed() {
        let (header, bytes) = (header(2), file(&[2, 1]));
        let first = BackupWriter::begin(&header).expect("encodes").1.len();
        let mut at = first;
        let mut bounds = vec![0, first];
        while at < bytes.len() {
            let length = u32::from_le_bytes(bytes[at + 1..at + 5].try_into().expect("four")) as usize;
            at += SECTION_HEAD + length;
            bounds.push(at);
        }
        let sections: Vec<&[u8]> = bounds.windows(2).map(|bound| &bytes[bound[0]..bound[1]]).collect();
        assert_eq!((sections.concat(), sections.len()), (bytes.clone(), 6));
        for left_out in 0..sections.len() {
            let rest = sections.iter().enumerate().filter(|(at, _)| *at != left_out).map(|(_, part)| *part);
            assert!(read(&rest.collect::<Vec<_>>().concat(), 64).is_err(), "without section {left_out}");
        }
        for first in 1..sections.len() - 1 {
            let mut swapped = sections.clone();
            swapped.swap(first, first + 1);
            assert!(read(&swapped.concat(), 64).is_err(), "section {first} behind the next one");
        }
    }

    /// The start of a file with this header.
    fn begun(header: &serde_json::Value) -> Vec<u8> {
        [MAGIC, &section(HEADER, header.to_string().as_bytes())].concat()
    }

    #[test]
    fn newer_format_is_told_from_damage() {
        let whole = file(&[1]);
        let mut damaged = whole.clone();
        damaged[40] ^= 1;
        let newer = begun(&serde_json::json!({"format": STATE_FORMAT + 1, "shards": "in another shape"}));
        for (bytes, is_newer) in [(newer, true), (b"QUORATE BACKUP 2\n".to_vec(), true), (damaged, false)] {
            let mut reader = BackupReader::default();
            reader.feed(&bytes);
            assert!(reader.next_section().is_err());
            assert_eq!(reader.newer_format().is_some_and(|why| why.contains("newer than this build")), is_newer);
        }
    }

    #[test]
    fn builds_of_format_2_accept_only_a_header_of_format_2() {
        for (format, state_format) in [(2, 1), (3, 3)] {
            let written = BackupHeader { state_format: format, ..header(1) };
            let json = format::encode_header(&written, &Annex::default()).expect("encodes");
            let as_they_read_it: BackupHeader = serde_json::from_slice(&json).expect("a header");
            assert_eq!(as_they_read_it.state_format, state_format);
            assert!(format::decode_header(&json).is_ok_and(|(read, _)| read == written));
        }
    }

    #[test]
    fn first_chunk_tells_format_1_from_format_2() {
        let mut unmarked = serde_json::to_value(BackupHeader { state_format: 1, ..header(2) }).expect("JSON");
        unmarked["shards"][1]["origins"] = serde_json::json!([{"effects": 3, "cluster": ClusterId(9)}]);
        let chunk = encode_chunk(&pairs(1)).expect("encodes");
        let (mut writer, _) = BackupWriter::begin(&header(2)).expect("encodes");
        let empty_shard = writer.end(ShardId(0)).expect("compressed").to_vec();
        writer.chunk(&chunk, 2).expect("compressed");
        let block = writer.close_block().expect("compressed").to_vec();
        for (first_chunk, state_format) in [(section(CHUNK_OF_FORMAT_1, &chunk), 1), (block, 2)] {
            let mut reader = BackupReader::default();
            reader.feed(&[begun(&unmarked), empty_shard.clone()].concat());
            assert_eq!(reader.next_section(), Ok(None));
            reader.feed(&first_chunk);
            assert_eq!(reader.next_section(), Ok(Some(Section::Header(BackupHeader { state_format, ..header(2) }))));
        }
    }

    proptest! {
        #[test]
        fn any_byte_that_changes_is_noticed(chunks in vec(0..3_u8, 1..3), at in 0..10_000_usize, bit in 0..8_u8) {
            let mut bytes = file(&chunks);
            let at = at % bytes.len();
            bytes[at] ^= 1 << bit;
            prop_assert!(read(&bytes, 50).is_err(), "byte {} bit {}", at, bit);
        }

        #[test]
        fn bytes_that_are_no_backup_are_refused_and_do_no_harm(bytes in vec(any::<u8>(), 0..300), after_magic in any::<bool>()) {
            let bytes = if after_magic { [MAGIC, &bytes].concat() } else { bytes };
            prop_assert!(read(&bytes, 64).is_err());
        }
    }
}
