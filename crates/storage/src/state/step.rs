//! Writes the output of one step of a merge. No list changes here.
//!
//! Size-tiered merges write little, but would need room for a whole shard. So a merge writes bounded pieces and frees
//! its inputs as it passes them, as in ScyllaDB's incremental compaction.
//!
//! A piece that overlaps nothing joins the output as it is. So a purge leaves unchanged data alone, and the sorted
//! writes of a snapshot are final. Keys often rise, so a block of zstd is also copied as it is if no other file has a
//! key in its range.

use super::{
    StateStore, block::Block, codec, filter, find, gaps::DeletionsInRow, merge::Merge, piece::Piece, run::Source,
    tier::Tier, writer::Writer,
};
use crate::{Error, journal::engine::failed};
use std::{
    io::{self, ErrorKind},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// A step ends when it has read this many times the size of a piece, even if most of that was garbage.
const READ_PIECES_MAX: u64 = 16;
/// A piece is written again, together with its neighbours, if a new one would be this many times as large.
const SMALL_PIECE_FACTOR: u64 = 8;

pub(super) struct Step<'a> {
    pub store: &'a StateStore,
    pub inputs: &'a [Arc<Tier>],
    /// The tiers before the inputs. A deletion stays only if it hides a pair there, because scans must pass it.
    pub older: &'a [Arc<Tier>],
    /// Tiers after the inputs. The pairs that they hide are dropped.
    pub newer: &'a [Arc<Tier>],
    /// True if the output is worth the best compression.
    pub is_lasting: bool,
    /// The step ends after this many bytes. With `None`, it writes all pairs into one file.
    pub piece_bytes: Option<u64>,
    /// The step is given up if it writes more than this.
    pub room_bytes: u64,
    pub closing: &'a AtomicBool,
}

#[derive(Default)]
pub(super) struct Output {
    pub pieces: Vec<Arc<Piece>>,
    /// The first key that is not merged yet; `None` if the merge is complete.
    pub next_key: Option<Vec<u8>>,
    /// The pieces whose files this step has written.
    written: Vec<Arc<Piece>>,
}

enum Stop {
    /// The store closes, or the disk has no room. The node can do without the merge.
    GivenUp,
    Failed(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Self::GivenUp,
            _ => Self::Failed(failed("a merged run", error)),
        }
    }
}

impl<'a> Step<'a> {
    /// `None` if the store closes or the room does not suffice. No new file is left then.
    pub fn write(&self) -> Result<Option<Output>, Error> {
        let mut output = Output::default();
        match self.fill(&mut output) {
            Ok(()) => Ok(Some(output)),
            Err(Stop::Failed(error)) => Err(error),
            Err(Stop::GivenUp) => {
                output.written.iter().for_each(|piece| piece.run.delete_when_unread());
                Ok(None)
            }
        }
    }

    fn fill(&self, output: &mut Output) -> Result<(), Stop> {
        let mut pairs = Merge::seek(self.inputs, b"", Source::File)?;
        let piece_bytes = self.piece_bytes.unwrap_or(u64::MAX);
        let mut writer: Option<Writer<'a>> = None;
        let mut finished_bytes = 0;
        let mut read_bytes = 0;
        let mut deletions = DeletionsInRow::default();
        while let Some((key, value)) = pairs.pair() {
            let written_bytes = finished_bytes + writer.as_ref().map_or(0, Writer::bytes);
            if written_bytes > self.room_bytes || self.closing.load(Ordering::Relaxed) {
                return Err(Stop::GivenUp);
            }
            if written_bytes >= piece_bytes || read_bytes / READ_PIECES_MAX >= piece_bytes {
                output.next_key = Some(key.to_vec());
                break;
            }
            if let Some(piece) = pairs.whole_piece().filter(|piece| self.may_keep(piece)).cloned() {
                finished_bytes += self.finish(writer.take(), output)?;
                output.pieces.push(piece);
                pairs.skip_piece()?;
            } else if let Some(whole) = pairs.whole_block().filter(|whole| self.may_copy(whole.block)) {
                self.open(&mut writer)?.push_block(&whole)?;
                pairs.skip_block()?;
            } else {
                if self.is_needed(key, value)? {
                    self.open(&mut writer)?.push(key, value)?;
                    deletions.add(key, value.is_none(), &self.store.0.gaps);
                } else {
                    read_bytes += pairs.cost_bytes();
                }
                pairs.advance()?;
            }
        }
        self.finish(writer, output).map(drop)
    }

    /// Returns `true` if a piece that overlaps no other one can join the output as it is.
    fn may_keep(&self, Piece { extent, .. }: &Piece) -> bool {
        let is_large = self.piece_bytes.is_some_and(|bytes| extent.bytes >= bytes / SMALL_PIECE_FACTOR);
        extent.is_clean && extent.is_lasting && is_large
    }

    fn may_copy(&self, block: &Block) -> bool {
        self.newer.is_empty() && (0..block.len()).all(|at| block.value(at).is_some())
    }

    fn is_needed(&self, key: &[u8], value: Option<&[u8]>) -> Result<bool, Error> {
        for tier in self.newer {
            if tier.find(key, filter::hash(key))?.is_some() {
                return Ok(false);
            }
        }
        Ok(value.is_some() || find(self.older, key)?.is_some())
    }

    /// Creates the file when it gets its first pair.
    fn open<'w>(&self, writer: &'w mut Option<Writer<'a>>) -> io::Result<&'w mut Writer<'a>> {
        match writer {
            Some(writer) => Ok(writer),
            None => {
                let codec = codec(self.inputs.iter().map(|tier| tier.plain_bytes).sum(), self.is_lasting)?;
                Ok(writer.insert(self.store.writer()?.compressing(codec)))
            }
        }
    }

    /// Adds the writer's file to the output, and returns its size.
    fn finish(&self, writer: Option<Writer<'_>>, output: &mut Output) -> Result<u64, Stop> {
        let Some(piece) = writer.map(|writer| self.store.finish(writer)).transpose()?.flatten() else { return Ok(0) };
        output.pieces.push(piece.clone());
        output.written.push(piece.clone());
        Ok(piece.extent.bytes)
    }
}
