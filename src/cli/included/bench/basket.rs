//! Orders of several SKUs with varied customers, prices and addresses. Equal values would compress too well.
//!
//! `benches/peers/postgres` gives PostgreSQL the same values.

use super::workload::sku;
use rand::{RngExt as _, rngs::StdRng};

const FIRST_NAMES: [&str; 8] = ["Amara", "Benjamin", "Chloe", "Diego", "Elizabeth", "Farid", "Grace", "Hiroshi"];
const LAST_NAMES: [&str; 8] = ["Anderson", "Brown", "Chen", "Dubois", "Evans", "Fernandez", "Gupta", "Hoffmann"];
const STREETS: [&str; 6] =
    ["Main Street", "Oak Avenue", "Lakeview Drive", "Mill Road", "Park Lane", "Sunset Boulevard"];
const CITIES: [(&str, &str); 6] =
    [("Austin", "TX"), ("Boston", "MA"), ("Chicago", "IL"), ("Denver", "CO"), ("Portland", "OR"), ("San Diego", "CA")];

/// Returns the JSON of a new order. `skus` must be at least `lines`.
pub(super) fn order(rng: &mut StdRng, skus: u32, lines: u32) -> String {
    let items = items(rng, skus, lines);
    let customer: u32 = rng.random_range(100_000_000..1_000_000_000);
    let first = pick(rng, &FIRST_NAMES);
    let last = pick(rng, &LAST_NAMES);
    let email = format!("{first}.{last}{}@example.com", customer % 10_000).to_ascii_lowercase();
    let house: u32 = rng.random_range(1..10_000);
    let street = pick(rng, &STREETS);
    let (city, state) = pick(rng, &CITIES);
    let postal_code: u32 = rng.random_range(10_000..100_000);
    let address = format!(
        r#"{{"name":"{first} {last}","line1":"{house} {street}","city":"{city}","state":"{state}","postal_code":"{postal_code}","country":"US"}}"#
    );
    format!(
        r#"{{"customer_id":"cus_{customer}","items":[{items}],"currency":"USD","payment_method":"pm_card_ok","email":"{email}","shipping_address":{address}}}"#
    )
}

/// Takes one SKU from each of `lines` equal parts of the SKUs, so they always differ.
fn items(rng: &mut StdRng, skus: u32, lines: u32) -> String {
    let mut items = Vec::new();
    for line in 0..lines {
        let name = sku(rng.random_range(line * skus / lines..(line + 1) * skus / lines));
        let quantity: u32 = rng.random_range(1..4);
        let price: u32 = rng.random_range(199..20_000);
        items.push(format!(r#"{{"sku":"{name}","quantity":{quantity},"unit_price":{price}}}"#));
    }
    items.join(",")
}

fn pick<T: Copy>(rng: &mut StdRng, values: &[T]) -> T {
    values[rng.random_range(0..values.len())]
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng as _;
    use serde_json::Value;
    use std::collections::BTreeSet;

    #[test]
    fn baskets_have_three_stocked_skus_and_varied_contacts() {
        let mut rng = StdRng::seed_from_u64(1);
        let mut emails = BTreeSet::new();
        let mut addresses = BTreeSet::new();
        for skus in 3..53 {
            let basket: Value = serde_json::from_str(&order(&mut rng, skus, 3)).expect("JSON");
            let lines = basket["items"].as_array().expect("a list");
            let is_ordered = |number: &u32| lines.iter().any(|line| line["sku"] == sku(*number));
            assert_eq!((0..skus).filter(is_ordered).count(), 3, "{basket}");
            emails.insert(basket["email"].to_string());
            addresses.insert(basket["shipping_address"].to_string());
        }
        assert!(emails.len() > 45 && addresses.len() > 45);
    }
}
