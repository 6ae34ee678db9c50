//! The generations of a group's rows in the store. One is in use. Earlier ones were replaced, and later ones are staged.
//!
//! A number is never used twice. So the deletion of one generation cannot touch the rows of another transfer.

use super::rows::{decode, encode, keys, overlay::read_generation, scan::Scan};
use quorate_entity::GroupId;
use quorate_net::yielding::Pace;
use quorate_storage::{Error, PurgeStep, StateChange, Storage, Write};
use serde::{Deserialize, Serialize};
use std::{ops::Range, sync::Arc};
use tokio::sync::oneshot;

/// No rows are ever stored under this generation.
pub const EMPTY: u32 = keys::NOTES - 1;
/// Number of rows that one write deletes.
const DELETIONS_MAX: usize = 4096;

/// The latest transfer that has stored rows. It is written before the first chunk.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Staged {
    /// `None` if the transfer cannot continue.
    pub transfer: Option<u128>,
    pub generation: u32,
    pub chunks: u32,
}

impl Staged {
    pub fn load(storage: &dyn Storage, group: GroupId) -> Result<Self, Error> {
        let stored = storage.get(&keys::note(group, keys::STAGED))?;
        // Without the note, a transfer only begins again.
        let mut staged: Self = stored.and_then(|bytes| decode(&bytes).ok()).unwrap_or_default();
        let progress = storage.get(&keys::staged_chunks(group))?.and_then(|bytes| decode::<(u32, u32)>(&bytes).ok());
        if let Some((generation, chunks)) = progress
            && generation == staged.generation
        {
            // Builds before protocol 6 count the chunks in the note itself.
            staged.chunks = staged.chunks.max(chunks);
        }
        Ok(staged)
    }

    /// The number of stored chunks, which is written together with each chunk.
    pub fn progress(&self, group: GroupId) -> Result<StateChange, Error> {
        Ok((keys::staged_chunks(group), Some(encode(&(self.generation, self.chunks))?.into())))
    }

    pub fn change(&self, group: GroupId) -> Result<StateChange, Error> {
        Ok((keys::note(group, keys::STAGED), Some(encode(self)?.into())))
    }
}

/// The first unused generation after `used`. Builds before protocol 4 take the second one after the present generation
/// for empty, so this is an odd number after it.
pub fn next_after(present: u32, used: u32) -> u32 {
    present + ((used.saturating_sub(present) + 1) | 1)
}

/// The change that makes a generation the present one.
pub fn switch(group: GroupId, generation: u32) -> StateChange {
    (keys::generation(group), Some(generation.to_be_bytes().to_vec().into()))
}

/// True if there are rows in this generation or a later one.
pub fn has_rows_from(storage: &dyn Storage, group: GroupId, generation: u32) -> Result<bool, Error> {
    has_rows_in(storage, group, generation..EMPTY)
}

pub fn has_rows_in(storage: &dyn Storage, group: GroupId, generations: Range<u32>) -> Result<bool, Error> {
    Ok(!storage.scan(&keys::prefix(group, generations.start), &keys::prefix(group, generations.end), 1)?.is_empty())
}

/// True if a closed replica has state, or a part of a snapshot.
pub fn has_rows(storage: &dyn Storage, group: GroupId) -> Result<bool, Error> {
    has_rows_from(storage, group, read_generation(storage, group)?)
}

/// Moves a closed replica to an empty generation after all others, in one write.
pub async fn abandon_rows(storage: &Arc<dyn Storage>, group: GroupId) -> Result<(), Error> {
    // Builds before protocol 4 stage in the next generation, without a note.
    let used = (read_generation(&**storage, group)? + 1).max(Staged::load(&**storage, group)?.generation);
    storage.write(Write::State(vec![switch(group, used + 1)])).await
}

/// Deletes all rows of these generations. Nothing may write to them meanwhile.
pub async fn delete(storage: &Arc<dyn Storage>, group: GroupId, generations: Range<u32>) -> Result<(), Error> {
    match drop_files(storage, group, generations.clone()).await {
        Err(Error::Refused { .. }) => delete_rows(storage, group, generations).await,
        dropped => dropped,
    }
}

/// Deletes the generations with their files, which frees their space at once. Not every store can do that.
pub async fn drop_files(storage: &Arc<dyn Storage>, group: GroupId, generations: Range<u32>) -> Result<(), Error> {
    if !has_rows_in(&**storage, group, generations.clone())? {
        return Ok(());
    }
    let end = keys::prefix(group, generations.end);
    let step = match generations.start {
        0 => PurgeStep::DeleteBelow(end),
        start => PurgeStep::DeleteRange(keys::prefix(group, start)..end),
    };
    take_purge_step(storage, step).await
}

/// Takes a step of [`Storage::purge`] without blocking this thread.
pub async fn take_purge_step(storage: &Arc<dyn Storage>, step: PurgeStep) -> Result<(), Error> {
    let (store, (tx, rx)) = (storage.clone(), oneshot::channel());
    let begin = move || store.purge(step, Box::new(move |result| drop(tx.send(result))));
    // A simulated disk never blocks, and a simulation has no second thread.
    if storage.space().is_on_disk() {
        drop(tokio::task::spawn_blocking(begin));
    } else {
        begin();
    }
    rx.await.unwrap_or_else(|_| Err(Error::Poisoned { detail: "the store has closed".into() }))
}

/// Deletes the generations row by row. That takes space before it frees any.
pub async fn delete_rows(storage: &Arc<dyn Storage>, group: GroupId, generations: Range<u32>) -> Result<(), Error> {
    let (mut scan, end) = (Scan::from(&keys::prefix(group, generations.start)), keys::prefix(group, generations.end));
    let mut deletions = Vec::new();
    let mut pace = Pace::default();
    loop {
        let rows = scan.step(|start, limit| storage.scan(start, &end, limit))?;
        let is_last = rows.is_empty();
        deletions.extend(rows.into_iter().map(|(key, _)| (key, None)));
        if deletions.len() >= DELETIONS_MAX || is_last && !deletions.is_empty() {
            storage.write(Write::State(std::mem::take(&mut deletions))).await?;
        }
        if is_last {
            return Ok(());
        }
        pace.step().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_generation_is_unused_and_an_odd_number_after_the_present_one() {
        assert_eq!([0, 4, 5, 6, 7].map(|used| next_after(4, used)), [5, 5, 7, 7, 9]);
    }
}
