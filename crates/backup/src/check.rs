//! Checks a backup as its bytes arrive.

use quorate_runtime::cluster::backup::{BackupHeader, BackupReader, DamagedBackup, Section};

/// Checks a backup as its bytes arrive.
#[derive(Debug, Default)]
pub struct Check {
    reader: BackupReader,
    header: Option<BackupHeader>,
    pairs: u64,
}

/// The contents of a complete backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contents {
    /// The first section, which names the backup and its cluster.
    pub header: BackupHeader,
    /// Number of key-value pairs in all shards.
    pub pairs: u64,
    /// The size of its file.
    pub bytes: u64,
}

impl Check {
    /// Checks the next bytes of the file. An error if they show that the backup is damaged or has a newer format.
    pub fn feed(&mut self, bytes: &[u8]) -> Result<(), DamagedBackup> {
        self.reader.feed(bytes);
        while let Some(section) = self.reader.next_section()? {
            match section {
                Section::Header(header) => self.header = Some(header),
                Section::End { sum, .. } => self.pairs += sum.pairs,
                _ => {}
            }
        }
        Ok(())
    }

    /// After an error: if the backup has a newer format, a text that names the format and the steps to take.
    pub fn newer_format(&self) -> Option<&str> {
        self.reader.newer_format()
    }

    /// The contents, after the last byte.
    ///
    /// # Errors
    /// The backup is not complete.
    pub fn contents(self) -> Result<Contents, DamagedBackup> {
        match self.header {
            Some(header) if self.reader.is_whole() => {
                Ok(Contents { header, pairs: self.pairs, bytes: self.reader.bytes() })
            }
            _ => Err(self.reader.cut_short()),
        }
    }
}
