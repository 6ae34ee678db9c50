//! Records the members of a cluster that call a node before it has joined one.
//!
//! Members call the seeds and members that they miss. So a node that has lost its data directory learns that its
//! cluster exists, even if it is its own only seed (NO-ACCIDENTAL-CLUSTER).

use super::bootstrap::Hello;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// Maximum number of callers that are kept. Further ones are ignored.
const CALLERS_MAX: usize = 16;

/// The latest address of each caller, by name.
#[derive(Debug, Default)]
pub struct Callers(Mutex<BTreeMap<String, String>>);

impl Callers {
    /// Records `caller` if its cluster may be that of this node: it lists the same seeds, or this node replaces a
    /// member. Any other caller has only known an earlier holder of this node's address.
    pub fn note(&self, caller: &Hello, mine: &Hello, replace: bool) {
        if caller.cluster.is_none() || !(replace || caller.seeds == mine.seeds) {
            return;
        }
        let mut callers = self.0.lock();
        if callers.len() < CALLERS_MAX || callers.contains_key(&caller.name) {
            callers.insert(caller.name.clone(), caller.address.clone());
        }
    }

    pub fn addresses(&self) -> Vec<String> {
        self.0.lock().values().cloned().collect()
    }

    /// The reason why no cluster may be founded with this node, if there is one. It is for the operator.
    pub fn objection_to_founding(&self, replace: bool) -> Option<String> {
        if replace {
            return Some(
                "--replace says that a cluster exists, so this node waits for a member of it; add one to `node.seeds`, \
                 or start without --replace to found a new cluster"
                    .into(),
            );
        }
        self.0.lock().first_key_value().map(|(name, address)| {
            format!(
                "{name} at {address} has called as a member of a cluster with these seeds, so this node waits for that \
                 cluster; if it is gone permanently, restart this node to found a new one"
            )
        })
    }
}
