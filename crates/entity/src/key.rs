//! The key of an entity.

use crate::__private::shared::{self, Text};
use serde::{Deserialize, Deserializer, Serialize};
use std::{cell::RefCell, fmt, sync::Arc};

/// The longest entity id, in bytes.
pub const ID_BYTES_MAX: usize = 255;

/// Maximum number of type names that a thread shares between keys.
const SHARED_TYPES_MAX: usize = 32;

/// An entity's type and id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct EntityKey {
    /// The name of the entity's type.
    #[serde(deserialize_with = "read_type")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub entity_type: Arc<str>,
    /// Identifies the entity within its type: visible ASCII characters, without `/`.
    #[serde(deserialize_with = "shared::text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: Arc<str>,
}

/// An id that cannot name an entity.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("an id has 1 to {ID_BYTES_MAX} visible ASCII characters, none of them '/'")]
pub struct InvalidId;

impl EntityKey {
    /// Creates a key. Checks the id, but not the name of the type.
    pub fn new(entity_type: impl AsRef<str>, id: impl Into<Arc<str>>) -> Result<Self, InvalidId> {
        let id = id.into();
        Self::check_id(&id)?;
        Ok(Self::unchecked(entity_type.as_ref(), id))
    }

    /// Like [`EntityKey::new`], for an id from the log.
    #[doc(hidden)]
    pub fn unchecked(entity_type: &str, id: impl Into<Arc<str>>) -> Self {
        Self { entity_type: shared_type(entity_type), id: id.into() }
    }

    /// Checks that an id can name an entity.
    pub fn check_id(id: &str) -> Result<(), InvalidId> {
        let visible = |b: u8| b.is_ascii_graphic() && b != b'/';
        match (1..=ID_BYTES_MAX).contains(&id.len()) && id.bytes().all(visible) {
            true => Ok(()),
            false => Err(InvalidId),
        }
    }
}

impl fmt::Display for EntityKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.entity_type, self.id)
    }
}

/// Keys share the names of their types. With separate copies, each comparison of two keys would miss the cache.
fn shared_type(name: &str) -> Arc<str> {
    thread_local! {
        static NAMES: RefCell<Vec<Arc<str>>> = const { RefCell::new(Vec::new()) };
    }
    if name.len() > ID_BYTES_MAX {
        return name.into();
    }
    NAMES.with_borrow_mut(|names| {
        names.iter().find(|known| ***known == *name).cloned().unwrap_or_else(|| {
            let name = Arc::<str>::from(name);
            // Names come from outside, too. Unknown ones must not fill the cache permanently.
            names.insert(0, name.clone());
            names.truncate(SHARED_TYPES_MAX);
            name
        })
    })
}

fn read_type<'de, D: Deserializer<'de>>(from: D) -> Result<Arc<str>, D::Error> {
    from.deserialize_str(Text(shared_type))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_that_cannot_be_named_in_a_url_are_refused() {
        for id in ["", "a/b", "a b", "é", "a\n", &"x".repeat(256)] {
            assert_eq!(EntityKey::new("cart", id), Err(InvalidId), "{id:?}");
        }
        assert!(EntityKey::new("cart", "ord_01-x~y").is_ok());
    }
}
