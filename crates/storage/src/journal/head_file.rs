//! The head file: the newest journal record that is known to be durable.
//!
//! If the last records of the journal are damaged, the journal looks as if a crash had cut it short there. To tell the
//! two apart, this file holds a note with the number and hash of the newest durable record. At open, the journal must
//! reach at least that record.
//!
//! The note is a lower bound, because it is written after the sync of its record. The note itself is synced when a
//! segment begins and when the store is opened. After a power cut it may be older than the journal, but never newer.
//! The file has two slots in separate sectors, written in turn, so a torn write damages only one of them.
//!
//! ```text
//! slot (at byte 0 and 4096): seq u64 | hash [16] | CRC32C u32
//! ```
//!
//! The file is created atomically with two valid notes of record 0, before any other file of the store. So a missing,
//! empty or zeroed file never means a new store: data was lost.
//!
//! A sync of the note at each commit would double the number of syncs.

use super::record::{Hash, u32_at, u64_at};
use crate::{Error, access};
use std::{
    fs::{self, File, OpenOptions},
    io::{self, ErrorKind},
    os::unix::fs::{FileExt, OpenOptionsExt as _},
    path::Path,
};

/// Name of the file in the store's directory.
pub(crate) const FILE: &str = "head";
/// Name of the file while it is being created.
const NEW_FILE: &str = "head.new";
const SLOT_BYTES: usize = 28;
const SLOT_SPACING: u64 = 4096;
pub(crate) const FILE_BYTES: u64 = 2 * SLOT_SPACING;

/// The newest record known to be durable; `seq` is 0 if there is none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Head {
    pub seq: u64,
    pub hash: Hash,
}

/// The open head file.
#[derive(Debug)]
pub(crate) struct HeadFile {
    file: File,
    next_slot: u64,
}

impl HeadFile {
    /// Creates the file of a new store.
    pub fn create(dir: &Path) -> io::Result<Self> {
        let new = dir.join(NEW_FILE);
        let mut options = OpenOptions::new();
        let file = options.write(true).create(true).truncate(true).mode(access::FILE_MODE).open(&new)?;
        file.set_len(FILE_BYTES)?;
        let mut file = Self { file, next_slot: 0 };
        file.write(Head::default())?;
        file.write(Head::default())?;
        file.sync()?;
        fs::rename(new, dir.join(FILE))?;
        File::open(dir)?.sync_all()?;
        Ok(file)
    }

    /// Opens the file and reads its newest note. `None` if there is no file.
    pub fn open(dir: &Path) -> Result<Option<(Self, Head)>, Error> {
        let path = dir.join(FILE);
        let unusable = |e: io::Error| Error::Unusable { path: path.display().to_string(), detail: e.to_string() };
        let file = match OpenOptions::new().read(true).write(true).open(&path) {
            Err(e) if e.kind() == ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(unusable)?,
        };
        let slots = [read_slot(&file, 0).map_err(unusable)?, read_slot(&file, 1).map_err(unusable)?];
        let (head, next_slot) = newest(slots).ok_or_else(|| Error::Corrupt {
            place: "the head file".into(),
            detail: "neither of its notes has a valid checksum".into(),
        })?;
        Ok(Some((Self { file, next_slot }, head)))
    }

    /// Writes a note of the newest durable record into the slot with the older note.
    pub fn write(&mut self, head: Head) -> io::Result<()> {
        let mut slot = [0; SLOT_BYTES];
        slot[..8].copy_from_slice(&head.seq.to_le_bytes());
        slot[8..24].copy_from_slice(&head.hash);
        let crc = crc32c::crc32c(&slot[..24]);
        slot[24..].copy_from_slice(&crc.to_le_bytes());
        self.file.write_all_at(&slot, self.next_slot * SLOT_SPACING)?;
        self.next_slot = 1 - self.next_slot;
        Ok(())
    }

    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_all()
    }
}

/// Reads the note in a slot; `None` if it is damaged.
fn read_slot(file: &File, number: u64) -> io::Result<Option<Head>> {
    let mut slot = [0; SLOT_BYTES];
    match file.read_exact_at(&mut slot, number * SLOT_SPACING) {
        Err(e) if e.kind() == ErrorKind::UnexpectedEof => return Ok(None),
        other => other?,
    }
    if u32_at(&slot, 24) != crc32c::crc32c(&slot[..24]) {
        return Ok(None);
    }
    let mut hash = Hash::default();
    hash.copy_from_slice(&slot[8..24]);
    Ok(Some(Head { seq: u64_at(&slot, 0), hash }))
}

/// The newer note, and the slot to write next. A torn write leaves one damaged slot.
fn newest(slots: [Option<Head>; 2]) -> Option<(Head, u64)> {
    match slots {
        [Some(a), Some(b)] if a.seq > b.seq => Some((a, 1)),
        [_, Some(b)] => Some((b, 0)),
        [Some(a), None] => Some((a, 1)),
        [None, None] => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_note_survives_the_loss_of_the_other_slot() {
        let dir = tempfile::tempdir().unwrap();
        let found = || HeadFile::open(dir.path()).map(|found| found.map(|(_, head)| head));
        assert_eq!(found().unwrap(), None);
        let mut file = HeadFile::create(dir.path()).unwrap();
        assert_eq!(found().unwrap(), Some(Head::default()));
        let heads = [1u8, 2, 3].map(|n| Head { seq: u64::from(n), hash: [n; 16] });
        for head in heads {
            file.write(head).unwrap();
            assert_eq!(found().unwrap(), Some(head));
        }
        file.file.write_all_at(b"torn", 4).unwrap();
        assert_eq!(found().unwrap(), Some(heads[1]));
        file.file.write_all_at(b"torn", SLOT_SPACING).unwrap();
        assert!(matches!(found(), Err(Error::Corrupt { .. })));
    }
}
