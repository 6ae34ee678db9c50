//! A tier: pieces in key order, whose ranges do not overlap. A write adds a tier of one piece, and a merge joins tiers.

use super::{
    piece::Piece,
    run::{Compressed, Cursor, Run, Source},
};
use crate::Error;
use bytes::Bytes;
use std::{sync::Arc, time::Instant};

#[derive(Debug)]
pub(super) struct Tier {
    /// Names the tier while the store is open. A cut keeps it.
    pub id: u64,
    /// The pieces of one sorted file are neighbours.
    pub pieces: Vec<Arc<Piece>>,
    /// Size of its pieces.
    pub bytes: u64,
    /// The same without compression.
    pub plain_bytes: u64,
    /// Size of its files, with the parts that are cut off.
    pub file_bytes: u64,
    pub largest_piece_bytes: u64,
    pub created_at: Instant,
}

impl Tier {
    /// `None` without a piece.
    pub fn new(id: u64, pieces: Vec<Arc<Piece>>) -> Option<Arc<Self>> {
        let sizes = || pieces.iter().map(|piece| piece.extent.bytes);
        Some(Arc::new(Self {
            id,
            largest_piece_bytes: sizes().max()?,
            bytes: sizes().sum(),
            plain_bytes: pieces.iter().map(|piece| piece.plain_bytes()).sum(),
            file_bytes: runs_of(&pieces).map(|run| run.entry.bytes()).sum(),
            created_at: Instant::now(),
            pieces,
        }))
    }

    pub fn runs(&self) -> impl Iterator<Item = &Arc<Run>> {
        runs_of(&self.pieces)
    }

    /// The piece whose range includes the key.
    pub fn piece_for(&self, key: &[u8]) -> Option<&Piece> {
        let piece = self.pieces.get(self.position(key))?;
        (*piece.extent.from <= *key).then_some(piece)
    }

    /// Like [`Run::find`].
    pub fn find(&self, key: &[u8], hash: u64) -> Result<Option<Option<Bytes>>, Error> {
        self.piece_for(key).map_or(Ok(None), |piece| piece.run.find(key, hash))
    }

    /// The position of the first piece that may have this key or a later one.
    fn position(&self, key: &[u8]) -> usize {
        self.pieces.partition_point(|piece| piece.ends_before(key))
    }
}

/// The tiers without their pairs from the key `from` up to `end`, or up to the last key. Empty tiers are left out.
pub(super) fn cut_out(tiers: &[Arc<Tier>], from: &[u8], end: Option<&[u8]>) -> Result<Vec<Arc<Tier>>, Error> {
    let mut rest = Vec::new();
    for tier in tiers {
        let mut pieces = Vec::new();
        for piece in &tier.pieces {
            pieces.extend(piece.part(b"", Some(from))?);
            if let Some(end) = end {
                pieces.extend(piece.part(end, None)?);
            }
        }
        rest.extend(Tier::new(tier.id, pieces));
    }
    Ok(rest)
}

fn runs_of(pieces: &[Arc<Piece>]) -> impl Iterator<Item = &Arc<Run>> {
    pieces.chunk_by(|one, next| Arc::ptr_eq(&one.run, &next.run)).map(|same| &same[0].run)
}

/// Reads a tier's pairs in key order, and holds the tier.
pub(super) struct TierCursor {
    tier: Arc<Tier>,
    source: Source,
    /// The position of the current piece.
    at: usize,
    /// `None` at the end.
    cursor: Option<Cursor>,
}

impl TierCursor {
    /// Starts at the first pair whose key is not below `from`.
    pub fn seek(tier: Arc<Tier>, from: &[u8], source: Source) -> Result<Self, Error> {
        let mut cursor = Self { at: tier.position(from), tier, source, cursor: None };
        cursor.open(from)?;
        Ok(cursor)
    }

    /// The current key; `None` at the end.
    pub fn key(&self) -> Option<&[u8]> {
        self.cursor.as_ref()?.key()
    }

    /// The current value; `None` for a deletion.
    pub fn value(&self) -> Option<&[u8]> {
        self.cursor.as_ref()?.value()
    }

    /// Like [`Cursor::compressed`], if no pair of the block is cut off.
    pub fn compressed(&self) -> Option<Compressed<'_>> {
        let whole = self.cursor.as_ref()?.compressed()?;
        let last_key = whole.block.key(whole.block.len() - 1);
        (!self.tier.pieces[self.at].ends_before(last_key)).then_some(whole)
    }

    /// The current piece, if the cursor is known to be at its first pair.
    pub fn unread_piece(&self) -> Option<&Arc<Piece>> {
        let piece = self.tier.pieces.get(self.at)?;
        (*self.key()? == *piece.extent.from).then_some(piece)
    }

    pub fn advance(&mut self) -> Result<(), Error> {
        self.cursor.as_mut().map_or(Ok(()), Cursor::advance)?;
        if self.is_inside() { Ok(()) } else { self.next_piece() }
    }

    /// Moves to the first pair of the next data block.
    pub fn next_block(&mut self) -> Result<(), Error> {
        self.cursor.as_mut().map_or(Ok(()), Cursor::next_block)?;
        if self.is_inside() { Ok(()) } else { self.next_piece() }
    }

    /// Moves to the first pair of the next piece.
    pub fn next_piece(&mut self) -> Result<(), Error> {
        self.at += 1;
        self.open(b"")
    }

    /// Opens the current piece, or the first later one that has a key that is not below `from`.
    fn open(&mut self, from: &[u8]) -> Result<(), Error> {
        while let Some(piece) = self.tier.pieces.get(self.at) {
            self.cursor = Some(Cursor::seek(piece.run.clone(), from.max(&piece.extent.from), self.source)?);
            if self.is_inside() {
                return Ok(());
            }
            self.at += 1;
        }
        self.cursor = None;
        Ok(())
    }

    fn is_inside(&self) -> bool {
        let (Some(key), Some(piece)) = (self.key(), self.tier.pieces.get(self.at)) else { return false };
        !piece.extent.is_cut || !piece.ends_before(key)
    }
}
