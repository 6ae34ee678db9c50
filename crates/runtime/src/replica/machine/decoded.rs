//! The events that this node's actors have decoded already (READ-BACK), so that its replica need not decode them again.
//!
//! They are only a cache. Other replicas decode the same events from the entry, and so does this one after a restart.
//!
//! The events of a large log item are not kept, because no limit would count their memory while they wait for the
//! commit.

use crate::replica::{entry::Proposal, registry::Events};
use parking_lot::Mutex;

/// For each item of an entry, its events if they were kept.
pub type OfItems = Vec<Option<Events>>;

/// The entries that were proposed here and are not applied yet, each with its hash.
#[derive(Default)]
pub struct DecodedEvents(Mutex<Vec<(Proposal, u32, OfItems)>>);

impl DecodedEvents {
    /// Keeps the events of an entry before it is proposed.
    pub fn keep(&self, proposal: Proposal, entry_hash: u32, events: OfItems) {
        let mut entries = self.0.lock();
        // Entries of earlier sessions are never applied.
        entries.retain(|(earlier, ..)| earlier.session == proposal.session);
        entries.push((proposal, entry_hash, events));
    }

    /// The events of this entry. Empty if another node has proposed it.
    pub fn take(&self, proposal: Proposal, entry_hash: u32) -> OfItems {
        let mut entries = self.0.lock();
        entries.retain(|(kept, ..)| kept.session >= proposal.session);
        let at = entries.iter().position(|(kept, hash, _)| (*kept, *hash) == (proposal, entry_hash));
        at.map(|at| entries.remove(at).2).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(session: u64, number: u64) -> Proposal {
        Proposal { session, number }
    }

    #[test]
    fn only_the_same_entry_gets_its_events_and_only_once() {
        let decoded = DecodedEvents::default();
        decoded.keep(entry(2, 1), 7, vec![None, Some(Box::new(5_u8))]);
        for (other, hash) in [(entry(2, 1), 8), (entry(2, 2), 7), (entry(1, 1), 7)] {
            assert!(decoded.take(other, hash).is_empty());
        }
        let events = decoded.take(entry(2, 1), 7);
        assert_eq!(events[1].as_ref().and_then(|events| events.downcast_ref()), Some(&5_u8));
        assert!(decoded.take(entry(2, 1), 7).is_empty());
    }

    #[test]
    fn later_session_frees_the_events_of_earlier_ones() {
        let decoded = DecodedEvents::default();
        decoded.keep(entry(1, 1), 7, vec![None]);
        decoded.keep(entry(2, 1), 7, vec![None]);
        assert_eq!(decoded.0.lock().len(), 1);
        decoded.take(entry(3, 0), 0);
        assert!(decoded.0.lock().is_empty());
    }
}
