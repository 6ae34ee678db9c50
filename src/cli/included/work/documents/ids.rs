//! Finds the different ids of a file that have the same text, such as `7` and `"7"`. They would name one document.

use std::{
    collections::{BTreeMap, HashSet},
    hash::{BuildHasher as _, RandomState},
};

/// The type of an id in a file. Ids of one type are equal if their texts are equal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum IdType {
    #[default]
    Text,
    Number,
    ObjectId,
    Uuid,
    Date,
}

/// The ids that a file has had so far. It keeps only a hash of each one, because a file can have any size.
#[derive(Default)]
pub struct SeenIds {
    hashes: BTreeMap<IdType, HashSet<u64>>,
    hasher: RandomState,
}

impl IdType {
    fn name(self) -> &'static str {
        match self {
            Self::Text => "a text",
            Self::Number => "a number",
            Self::ObjectId => "an object id",
            Self::Uuid => "a UUID",
            Self::Date => "a date",
        }
    }
}

impl SeenIds {
    /// Fails if an earlier id of another type has the same text. The error says what is wrong with the line.
    pub fn add(&mut self, id: &str, id_type: IdType) -> Result<(), String> {
        let hash = self.hasher.hash_one(id);
        let earlier = self.hashes.iter().find(|(other, hashes)| **other != id_type && hashes.contains(&hash));
        if let Some((earlier, _)) = earlier {
            return Err(format!(
                "the id {id} is {} here and {} in an earlier line, and both would name the same document; change one \
                 of them, or choose another field with --id-field",
                id_type.name(),
                earlier.name()
            ));
        }
        self.hashes.entry(id_type).or_default().insert(hash);
        Ok(())
    }
}
