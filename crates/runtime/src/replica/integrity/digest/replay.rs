//! Folds the events of the entities in a scan again, and finds a stored state that does not follow from them.

use crate::replica::{
    applied::EventRow,
    registry::{EntityType, State, app_code::hand_off},
    rows::{is_wrong_row, keys, overlay::Overlay, scan::Scan},
};
use quorate_entity::EntityKey;
use quorate_net::__private::supervision::guard;
use quorate_storage::Error;
use std::{collections::VecDeque, sync::Arc};

/// A step ends after this number of events.
const STEP_EVENTS: usize = 256;

/// The scan adds the entities of one of its steps, and goes on when all of them are folded.
#[derive(Default)]
pub struct Replays {
    waiting: VecDeque<Replay>,
    /// The first entity with a wrong state. No others are folded after it.
    pub wrong: Option<EntityKey>,
}

struct Replay {
    key: EntityKey,
    entity_type: Arc<dyn EntityType>,
    version: u64,
    stored: State,
    /// `None` before the first step.
    folded: Option<State>,
    events: Scan,
}

enum Progress {
    /// It has folded this number of events, and more may follow.
    Folding(usize),
    /// The state is right, or this build cannot fold the events.
    NotWrong,
    Wrong,
}

impl Replays {
    /// Leaves out Quorate's own types, whose folding would only slow the scan down.
    pub fn add(&mut self, key: EntityKey, entity_type: &Arc<dyn EntityType>, version: u64, stored: State) {
        if !entity_type.is_built_in() && self.wrong.is_none() {
            let events = Scan::from(&keys::history(&key, 0));
            let entity_type = entity_type.clone();
            self.waiting.push_back(Replay { key, entity_type, version, stored, folded: None, events });
        }
    }

    pub fn is_done(&self) -> bool {
        self.waiting.is_empty()
    }

    /// APP-CODE-NEVER-STALLS-RAFT: `evolve` may block, so another thread takes over the Tokio tasks of this one.
    pub fn step(&mut self, rows: &Overlay) -> Result<(), Error> {
        hand_off(|| {
            let mut events = 0;
            while events < STEP_EVENTS
                && let Some(replay) = self.waiting.front_mut()
            {
                match replay.step(rows) {
                    Ok(Progress::Folding(count)) => events += count,
                    Ok(Progress::Wrong) => {
                        self.wrong = Some(replay.key.clone());
                        self.waiting.clear();
                    }
                    Err(error) if !is_wrong_row(&error) => return Err(error),
                    // A damaged event changes the checksum of the shared rows.
                    Ok(Progress::NotWrong) | Err(_) => _ = self.waiting.pop_front(),
                }
            }
            Ok(())
        })
    }
}

impl Replay {
    fn step(&mut self, rows: &Overlay) -> Result<Progress, Error> {
        let end = keys::history(&self.key, self.version.saturating_add(1));
        let mut events = Vec::new();
        for (_, record) in self.events.step(|start, limit| rows.scan(start, &end, limit))? {
            events.extend(EventRow::decode(&record)?.owned_events());
        }
        let Self { entity_type, stored, folded, .. } = self;
        let progress = guard("evolve", entity_type.name(), || {
            let state = folded.get_or_insert_with(|| entity_type.empty());
            if events.is_empty() {
                return if entity_type.is_same(stored, state) { Progress::NotWrong } else { Progress::Wrong };
            }
            match events.iter().try_for_each(|event| entity_type.evolve(state, event)) {
                Ok(()) => Progress::Folding(events.len()),
                Err(_) => Progress::NotWrong,
            }
        });
        Ok(progress.unwrap_or(Progress::NotWrong))
    }
}
