//! Unpacks one committed log entry, applies its items, and packs their outcomes.

use super::decoded::DecodedEvents;
use crate::{
    replica::{
        applied::{AppliedState, unreadable_entry},
        applied_entries::LogPlace,
        entry::{self, Outcome, Proposal},
    },
    replication::{CommittedEntry, EntryKind},
};
use bytes::Bytes;
use parking_lot::Mutex;
use quorate_entity::EntityKey;
use quorate_storage::Error;
use std::collections::HashMap;
use tracing::Span;

/// The spans of commits whose entries were proposed here and are not applied yet.
#[derive(Default)]
pub(super) struct CommitSpans(Mutex<HashMap<Proposal, Vec<Span>>>);

impl CommitSpans {
    pub fn keep(&self, proposal: Proposal, commits: Vec<Span>) {
        let mut waiting = self.0.lock();
        // Entries of earlier sessions are never applied.
        waiting.retain(|earlier, _| earlier.session == proposal.session);
        waiting.insert(proposal, commits);
    }
}

/// Returns the entry's reply. Adds the entities that it changes to `changed`.
pub(super) fn apply(
    state: &mut AppliedState,
    committed: CommittedEntry,
    changed: &mut Vec<EntityKey>,
    commits: &CommitSpans,
    decoded: &DecodedEvents,
) -> Result<Bytes, Error> {
    let position = committed.position;
    let entry_hash = match &committed.kind {
        EntryKind::Command(command) => crc32c::crc32c(command),
        EntryKind::Blank | EntryKind::Membership(_) => 0,
    };
    let place = LogPlace { term: position.term, index: position.index, entry_hash };
    state.begin(place);
    let reply = match committed.kind {
        EntryKind::Blank => Bytes::new(),
        EntryKind::Membership(membership) => {
            state.meta.progress.membership = membership;
            Bytes::new()
        }
        EntryKind::Command(command) => {
            let (proposal, items) =
                entry::split(&command).map_err(|e| unreadable_entry(position.index, state.overlay.group(), &e))?;
            let commits = commits.0.lock().remove(&proposal).unwrap_or_default();
            let _spans: Vec<Span> = commits
                .iter()
                .map(|commit| tracing::debug_span!(parent: commit, "apply", index = position.index))
                .collect();
            // An entry that begins a session has no items, and its owner must hear of a refusal, too.
            let refused = if state.accept(proposal) { 0 } else { items.len().max(1) };
            let mut outcomes = vec![entry::encode_outcome(&Outcome::Refused { actual: 0 }); refused];
            outcomes.reserve_exact(items.len());
            changed.reserve(items.len());
            let mut decoded = decoded.take(proposal, entry_hash).into_iter();
            for item in items.filter(|_| refused == 0) {
                outcomes.push(entry::encode_outcome(&state.apply_encoded(item, decoded.next().flatten(), changed)?));
            }
            outcomes.into_flattened().into()
        }
    };
    state.end()?;
    Ok(reply)
}

/// Takes the position and the voters of an entry, without applying it.
pub(super) fn skip(state: &mut AppliedState, entry: CommittedEntry) {
    state.meta.progress.position = Some(entry.position);
    if let EntryKind::Membership(membership) = entry.kind {
        state.meta.progress.membership = membership;
    }
}
