//! Finds the amount of a logged request in the JSON of its body, its order or its payment.

use super::Kind;
use crate::api::notes::Noted;
use serde_json::Value;

/// The sums of an order or a payment. The first one that a request has changed gives its amount.
const SUMS: [&str; 6] = ["amount_paid", "refundable", "amount_due", "amount_owed", "captured", "refunded"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Money<'a> {
    /// In minor units.
    pub amount: i64,
    pub currency: &'a str,
}

/// The amount that the request names, or else the one that the shop has computed for it.
pub(super) fn of<'a>(kind: Kind, path: &str, noted: &'a Noted) -> Option<Money<'a>> {
    let Noted { request, before, after, .. } = noted;
    if let Some(named) = money(&request["amount"]).or_else(|| money(&request["refund"])) {
        return Some(named);
    }
    let last_of = |list: &str| after[list].as_array()?.last();
    match (kind, path.rsplit('/').next()?) {
        (Kind::Purchase, _) => money(&after["total"]),
        (Kind::Order | Kind::Payment, "refunds") => money(&last_of("refunds")?["amount"]),
        (Kind::Order, "returns") => money(&last_of("returns")?["refund"]),
        (Kind::Payment, _) => money(&after["amount"]),
        // A replay answers with a version that is not newer.
        _ if before["version"].as_u64()? >= after["version"].as_u64()? => None,
        _ => SUMS.iter().find_map(|sum| difference(&before[sum], &after[sum])),
    }
}

/// `None` if both are equal. An absent sum counts as 0.
fn difference<'a>(before: &'a Value, after: &'a Value) -> Option<Money<'a>> {
    let currency = money(before).or_else(|| money(after))?.currency;
    let amount_of = |sum: &Value| sum["amount"].as_i64().unwrap_or(0);
    let amount = amount_of(before).checked_sub(amount_of(after))?.checked_abs()?;
    (amount > 0).then_some(Money { amount, currency })
}

fn money(json: &Value) -> Option<Money<'_>> {
    Some(Money { amount: json["amount"].as_i64()?, currency: json["currency"].as_str()? })
}
