//! The backorders of a SKU: owners that wait for new stock, in the order of their arrival.
//!
//! They wait at the stock, because only the stock knows which order came first. No order overtakes another, and a
//! waiting order keeps the units that it already holds. Otherwise a large order might never be served.

use super::Owner;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeMap;

/// One backorder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waiting {
    /// The owner that waits.
    pub owner: Owner,
    /// Number of units that it waits for.
    pub quantity: u32,
    /// Number of the owner's SKUs that sort before this one.
    pub done: u16,
}

/// A first-in, first-out queue that any owner can leave. Stored as a plain list.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(from = "Vec<Waiting>")]
pub struct Queue {
    by_arrival: BTreeMap<u64, Waiting>,
    by_owner: BTreeMap<Owner, u64>,
}

impl Queue {
    /// Number of owners that wait.
    pub fn len(&self) -> usize {
        self.by_arrival.len()
    }

    /// True if no owner waits.
    pub fn is_empty(&self) -> bool {
        self.by_arrival.is_empty()
    }

    /// The backorder of this owner; `None` if it does not wait.
    pub fn get(&self, owner: &Owner) -> Option<&Waiting> {
        self.by_arrival.get(self.by_owner.get(owner)?)
    }

    /// In the order of arrival.
    pub fn iter(&self) -> impl Iterator<Item = &Waiting> {
        self.by_arrival.values()
    }

    /// Sum of the quantities that are waited for.
    pub fn units(&self) -> u64 {
        self.iter().map(|waiting| u64::from(waiting.quantity)).sum()
    }

    pub(super) fn push(&mut self, waiting: Waiting) {
        self.remove(&waiting.owner);
        let arrival = self.by_arrival.last_key_value().map_or(0, |(last, _)| last + 1);
        self.by_owner.insert(waiting.owner.clone(), arrival);
        self.by_arrival.insert(arrival, waiting);
    }

    pub(super) fn remove(&mut self, owner: &Owner) -> Option<Waiting> {
        let arrival = self.by_owner.remove(owner)?;
        self.by_arrival.remove(&arrival)
    }
}

/// Compares only the order, not the arrival numbers: those change when a queue is stored and read again.
impl PartialEq for Queue {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for Queue {}

impl Serialize for Queue {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

impl From<Vec<Waiting>> for Queue {
    fn from(stored: Vec<Waiting>) -> Self {
        let mut queue = Self::default();
        stored.into_iter().for_each(|waiting| queue.push(waiting));
        queue
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::wire;

    fn queue(owners: &[&str]) -> Queue {
        let waiting = |id: &&str| Waiting { owner: Owner::order(id), quantity: 3, done: 0 };
        owners.iter().map(waiting).collect::<Vec<_>>().into()
    }

    fn ids(queue: &Queue) -> Vec<&str> {
        queue.iter().map(|waiting| waiting.owner.id()).collect()
    }

    #[test]
    fn who_leaves_changes_no_ones_place() {
        let mut queue = queue(&["ord_b", "ord_a", "ord_c"]);
        assert_eq!((ids(&queue), queue.units()), (vec!["ord_b", "ord_a", "ord_c"], 9));
        assert!(queue.remove(&Owner::order("ord_b")).is_some());
        assert!(queue.remove(&Owner::order("ord_b")).is_none());
        queue.push(Waiting { owner: Owner::order("ord_b"), quantity: 1, done: 0 });
        assert_eq!((ids(&queue), queue.len()), (vec!["ord_a", "ord_c", "ord_b"], 3));
    }

    #[test]
    fn a_stored_queue_keeps_its_order_after_some_have_left() {
        let mut queue = queue(&["ord_b", "ord_a", "ord_c"]);
        queue.remove(&Owner::order("ord_b"));
        let bytes = wire::encode("state", &queue).expect("encodes");
        let stored: Queue = wire::decode("state", &bytes).expect("decodes");
        assert_eq!((ids(&stored), &stored), (vec!["ord_a", "ord_c"], &queue));
    }
}
