//! Entity ids for the texts of an order.
//!
//! The escapes of a stock's id do not serve here: an escaped `customer_id` can be twice as long as an id may be.

use quorate_entity::EntityKey;

/// The first character of a hashed id. A text that begins with it is hashed too, so no two texts share an id.
const HASHED: char = '~';

/// A valid entity id for any text, such as a `customer_id` or a SKU. Different texts get different ids.
///
/// A valid id stays as it is, unless it begins with `~`. Any other text becomes `~` and its BLAKE3 hash. The result is
/// the same in every release. It names an entity of yours, and not the shop's stock of a SKU.
pub fn entity_id(text: &str) -> String {
    if EntityKey::check_id(text).is_ok() && !text.starts_with(HASHED) {
        return text.to_owned();
    }
    format!("{HASHED}{}", blake3::hash(text.as_bytes()).to_hex())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_text_has_a_valid_and_stable_id_of_its_own() {
        assert_eq!(entity_id("ada@example.com"), "ada@example.com");
        assert_eq!(entity_id(""), "~af1349b9f5f9a1a6a0404dea36dcc9499bcb25c9adc112b7cc9a93cae41f3262");
        let (long, hashed) = ("杯".repeat(128), entity_id("Ada L"));
        let ids = BTreeSet::from(["Ada L", "Ada/L", long.as_str(), hashed.as_str()].map(entity_id));
        assert_eq!(ids.len(), 4);
        assert!(ids.iter().all(|id| EntityKey::check_id(id).is_ok()));
    }
}
