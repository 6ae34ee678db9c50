//! The account of an order adds up: its amounts agree with its total, with its lists of payments and refunds, and with
//! its status.

use super::targets::{is_abandoned, is_sold};
use serde_json::Value;

const AMOUNTS: [&str; 5] = ["amount_paid", "amount_credited", "refunded", "amount_lost", "amount_owed"];

/// The rules that an order obeys at all times: whether each holds, and its message.
#[must_use]
pub fn rules(order: &Value) -> [(bool, &'static str); 10] {
    let is_money =
        |name: &&str| order[name]["amount"].as_u64().is_some() && order[name]["currency"] == order["total"]["currency"];
    let [paid, credited, refunded, lost, owed] = AMOUNTS.map(|name| units(&order[name]));
    let [total, due, refundable] = ["total", "amount_due", "refundable"].map(|name| units(&order[name]));
    let is_external = order["payment"] == "external";
    let is_whole_charge = credited == 0 && due == 0 && (paid == total || paid == 0 && !is_sold(order));
    // A cancellation with a chosen refund can leave a fee.
    let keeps_nothing = is_abandoned(order) && entries(&order["cancellations"]).next().is_none();
    let kept = (paid - refunded - lost).max(0);
    let recorded: i64 = entries(&order["payments"]).map(|payment| units(&payment["amount"])).sum();
    [
        (AMOUNTS.iter().all(is_money) && due >= 0, "an amount is missing, negative or in another currency"),
        (!is_external || paid + credited + due == total, "the total is not paid, credited or due"),
        (!is_external || paid == recorded, "the paid amount is not the sum of the payments"),
        (is_external || is_whole_charge, "the card has not paid exactly the total"),
        (!is_sold(order) || (order["payment_status"] == "due") == (due > 0), "the payment status hides what is due"),
        (!is_sold(order) || refunded == succeeded_refunds(order), "the refunded amount is not the sum of the refunds"),
        (refunded + owed <= paid, "more is refunded and owed than was paid"),
        (lost <= paid, "more is lost than was paid"),
        (!is_sold(order) || kept == refundable + owed, "the kept money is not refundable or owed"),
        (!keeps_nothing || due + owed + kept == 0, "an ended order has money left"),
    ]
}

fn succeeded_refunds(order: &Value) -> i64 {
    let for_items = entries(&order["returns"]).chain(entries(&order["cancellations"]));
    let for_items = for_items.map(|back| (&back["refund_status"], &back["refund"]));
    let plain = entries(&order["refunds"]).map(|refund| (&refund["status"], &refund["amount"]));
    for_items.chain(plain).filter(|(status, _)| *status == "succeeded").map(|(_, amount)| units(amount)).sum()
}

fn entries(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Minor units; 0 if there is no amount.
fn units(money: &Value) -> i64 {
    money["amount"].as_i64().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn money(amount: i64) -> Value {
        json!({"amount": amount, "currency": "EUR"})
    }

    /// An invoice of 75.00, of which 25.00 came back and 40.00 are paid.
    fn invoice() -> Value {
        json!({
            "status": "partially_returned", "payment": "external", "payment_status": "due", "total": money(7500),
            "amount_paid": money(4000), "amount_credited": money(2500), "amount_due": money(1000), "refunded": money(0),
            "amount_lost": money(0), "amount_owed": money(0), "payments": [{"amount": money(4000)}],
            "refundable": money(4000),
        })
    }

    /// A charge of 75.00, of which 25.00 were refunded before the bank took all of it back.
    fn charge() -> Value {
        json!({
            "status": "fulfilled", "payment_status": "partially_refunded", "total": money(7500),
            "amount_paid": money(7500), "amount_credited": money(0), "refunded": money(2500), "amount_lost": money(7500),
            "amount_owed": money(0), "refunds": [{"status": "succeeded", "amount": money(2500)}],
        })
    }

    fn broken(order: &Value) -> Vec<&'static str> {
        rules(order).into_iter().filter(|(holds, _)| !holds).map(|(_, message)| message).collect()
    }

    #[test]
    fn each_wrong_amount_breaks_its_own_rule() {
        assert!(broken(&invoice()).is_empty() && broken(&charge()).is_empty());
        let mut held = charge();
        held["status"] = "needs_attention".into();
        for (mut order, member, value, expected) in [
            (invoice(), "amount_lost", Value::Null, "is missing"),
            (invoice(), "amount_owed", json!({"amount": 0, "currency": "USD"}), "another currency"),
            (invoice(), "amount_credited", money(0), "not paid, credited or due"),
            (invoice(), "payments", json!([]), "sum of the payments"),
            (invoice(), "payment_status", json!("captured"), "hides what is due"),
            (invoice(), "status", json!("cancelled"), "has money left"),
            (charge(), "amount_credited", money(1), "exactly the total"),
            (charge(), "refunded", money(0), "sum of the refunds"),
            (invoice(), "refundable", money(7500), "not refundable or owed"),
            (held, "amount_owed", money(5001), "refunded and owed"),
            (charge(), "amount_lost", money(7501), "more is lost"),
        ] {
            order[member] = value;
            let found = broken(&order);
            assert!(found.len() == 1 && found[0].contains(expected), "{member}: {found:?}");
        }
    }
}
