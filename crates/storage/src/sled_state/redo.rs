//! The redo file holds the last write. It is durable before sled gets any of that write, so the next open can complete
//! a write that a crash has interrupted.
//!
//! ```text
//! CRC32C u32 | epoch u64 | (key bytes u16 | value bytes u32 | key | value)*      value bytes 0xFFFFFFFF: a deletion
//! ```
//!
//! A file with a wrong checksum was torn while it was written. sled has nothing of that write, and all earlier ones.

use crate::{access, journal::record::u64_at};
use std::{
    fs::File,
    io::{self, Read as _},
    os::unix::fs::{FileExt as _, OpenOptionsExt as _},
    path::Path,
};

/// Name of the file in sled's directory.
pub(super) const FILE: &str = "redo";
const CRC_BYTES: usize = 4;
const HEADER_BYTES: usize = CRC_BYTES + 8;
const DELETION: u32 = u32::MAX;

pub(super) struct RedoFile(File);

/// The changes of cells of one write, as the bytes of the file.
pub(super) struct Record(Vec<u8>);

impl RedoFile {
    /// Opens or creates the file. Returns its record if that is intact.
    pub fn open(dir: &Path) -> io::Result<(Self, Option<Record>)> {
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(false).mode(access::FILE_MODE);
        let mut file = options.open(dir.join(FILE))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        // A killed process may have left it unsynced. It must be durable before sled gets any of it.
        file.sync_data()?;
        let is_intact = bytes.len() >= HEADER_BYTES && bytes[..CRC_BYTES] == checksum(&bytes);
        Ok((Self(file), is_intact.then_some(Record(bytes))))
    }

    /// Replaces the content, and returns when it is durable.
    pub fn write(&self, record: &mut Record) -> io::Result<()> {
        let checksum = checksum(&record.0);
        record.0[..CRC_BYTES].copy_from_slice(&checksum);
        self.0.write_all_at(&record.0, 0)?;
        self.0.set_len(record.bytes())?;
        self.0.sync_data()
    }
}

impl Record {
    pub fn new(epoch: u64) -> Self {
        Self([&[0; CRC_BYTES][..], &epoch.to_le_bytes()].concat())
    }

    pub fn epoch(&self) -> u64 {
        u64_at(&self.0, CRC_BYTES)
    }

    /// Size of its file.
    pub fn bytes(&self) -> u64 {
        self.0.len() as u64
    }

    pub fn push(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.0.extend_from_slice(&(key.len() as u16).to_le_bytes());
        self.0.extend_from_slice(&value.map_or(DELETION, |value| value.len() as u32).to_le_bytes());
        self.0.extend_from_slice(key);
        self.0.extend_from_slice(value.unwrap_or_default());
    }

    /// The changes, in the order in which they were pushed.
    pub fn changes(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        let mut rest = &self.0[HEADER_BYTES..];
        std::iter::from_fn(move || {
            let key_bytes = u16::from_le_bytes(rest.split_off(..2)?.try_into().ok()?);
            let value_bytes = u32::from_le_bytes(rest.split_off(..4)?.try_into().ok()?);
            let key = rest.split_off(..usize::from(key_bytes))?;
            let value = if value_bytes == DELETION { None } else { Some(rest.split_off(..value_bytes as usize)?) };
            Some((key, value))
        })
    }
}

fn checksum(bytes: &[u8]) -> [u8; CRC_BYTES] {
    crc32c::crc32c(&bytes[CRC_BYTES..]).to_le_bytes()
}
