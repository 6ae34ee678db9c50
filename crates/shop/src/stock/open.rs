//! The open reservations of a SKU. A busy SKU has thousands of them, and every decision finds its own in O(log n).

use super::Owner;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeMap;

/// The quantity that each owner holds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(from = "Vec<Held>")]
pub struct Open(BTreeMap<Owner, u32>);

/// One reservation as it is stored and shown.
#[derive(Serialize, Deserialize)]
struct Held<O = Owner> {
    owner: O,
    quantity: u32,
}

impl Open {
    /// Number of owners that hold units.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// True if no owner holds units.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The quantity that this owner holds; `None` if it holds none.
    pub fn get(&self, owner: &Owner) -> Option<u32> {
        self.0.get(owner).copied()
    }

    /// True if this owner holds units.
    pub fn contains(&self, owner: &Owner) -> bool {
        self.0.contains_key(owner)
    }

    /// Sum of the held quantities.
    pub fn units(&self) -> u64 {
        self.0.values().copied().map(u64::from).sum()
    }

    pub(super) fn insert(&mut self, owner: Owner, quantity: u32) {
        self.0.insert(owner, quantity);
    }

    pub(super) fn remove(&mut self, owner: &Owner) -> Option<u32> {
        self.0.remove(owner)
    }
}

impl Serialize for Open {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(|(owner, quantity)| Held { owner, quantity: *quantity }))
    }
}

impl From<Vec<Held>> for Open {
    fn from(stored: Vec<Held>) -> Self {
        Self(stored.into_iter().map(|held| (held.owner, held.quantity)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::wire;

    fn open() -> Open {
        Open(["ord_1", "ord_2"].map(|id| (Owner::order(id), 2)).into())
    }

    #[test]
    fn what_is_stored_comes_back() {
        let bytes = wire::encode("state", &open()).expect("encodes");
        assert_eq!(wire::decode::<Open>("state", &bytes).expect("decodes"), open());
    }

    #[test]
    fn it_can_be_shown_as_json() {
        let json = serde_json::to_value(open()).expect("JSON");
        assert_eq!(json[0], serde_json::json!({"owner": {"order": "ord_1"}, "quantity": 2}));
    }
}
