//! CONSERVATION of money. For every payment: refunds ≤ captured ≤ amount. For every order: the money that was
//! captured and not refunded is the price of the items that the customer has, and its [`account`] adds up.

use super::{
    account,
    observe::Observed,
    targets::{Targets, ids, is_sold, payment_of},
};
use crate::{
    history::{History, Operation},
    verdict::Verdict,
};
use serde_json::Value;
use std::collections::BTreeMap;

pub const INVARIANT: &str = "money-conserved";

#[must_use]
pub fn judge(history: &History, seen: &Observed) -> Verdict {
    let mut verdict = Verdict::new(INVARIANT);
    let targets = Targets::of(history);
    let payments = asked_by_entity(history, "/payments");
    for (path, attempts) in &targets.orders {
        if let Some(order) = seen.found(path) {
            let payment = seen.found(&payment_of(path));
            check_order(&mut verdict, order, payment, attempts);
            check_account(&mut verdict, order, payment, attempts);
            check_made_once(&mut verdict, order, "payments", payments.get(path.as_str()));
        }
    }
    let refunds = asked_by_entity(history, "/refunds");
    for (path, attempts) in &targets.payments {
        if let Some(payment) = seen.found(path) {
            check_ledger(&mut verdict, payment, &ids(attempts));
            check_made_once(&mut verdict, payment, "refunds", refunds.get(path.as_str()));
        }
    }
    verdict
}

fn check_order(verdict: &mut Verdict, order: &Value, payment: Option<&Value>, attempts: &[&Operation]) {
    let total = units(&order["total"]);
    let asked = attempts.first().map(|attempt| attempt.request.body.value()).unwrap_or_default();
    let price: i64 = lines(&asked["items"]).map(|line| number(&line["quantity"]) * number(&line["unit_price"])).sum();
    verdict.expect(total == price, || format!("the total of {order} is not {price}"), || ids(attempts));
    let as_requested = order["items"] == asked["items"];
    verdict.expect(as_requested, || format!("the items of {order} are not {}", asked["items"]), || ids(attempts));
    // A rejected order never has a payment.
    let named = order["payment_id"].as_str().filter(|_| order["status"] != "rejected");
    verdict.expect(
        named == payment.and_then(|payment| payment["id"].as_str()),
        || format!("the payment of {order} is {payment:?}"),
        || ids(attempts),
    );
    let owed = owed(order);
    let Some(payment) = payment else {
        let is_invoice = asked["payment"] == "external";
        verdict.expect(owed == 0 || is_invoice, || format!("{order} was never paid"), || ids(attempts));
        return;
    };
    check_ledger(verdict, payment, &ids(attempts));
    let kept = units(&payment["captured"]) - units(&payment["refunded"]);
    verdict.expect(
        kept == owed && (payment["amount"].is_null() || payment["amount"] == order["total"]),
        || format!("{kept} was captured and not refunded, but {owed} is due: {payment} for {order}"),
        || ids(attempts),
    );
}

fn check_account(verdict: &mut Verdict, order: &Value, payment: Option<&Value>, attempts: &[&Operation]) {
    for (holds, message) in account::rules(order) {
        verdict.expect(holds, || format!("{message}: {order}"), || ids(attempts));
    }
    if order["payment"] != "external" {
        let at_gateway = ["captured", "refunded"].map(|name| payment.map_or(0, |payment| units(&payment[name])));
        verdict.expect(
            at_gateway == ["amount_paid", "refunded"].map(|name| units(&order[name])),
            || format!("the account of {order} differs from its payment {payment:?}"),
            || ids(attempts),
        );
    }
}

/// The amount that the shop may keep for an order, according to the order itself.
fn owed(order: &Value) -> i64 {
    if !is_sold(order) {
        return 0;
    }
    let refunded = lines(&order["returns"]).filter(|back| back["refund_status"] == "succeeded");
    units(&order["total"]) - refunded.map(|back| units(&back["refund"])).sum::<i64>()
}

fn check_ledger(verdict: &mut Verdict, payment: &Value, operations: &[u64]) {
    let (amount, captured) = (units(&payment["amount"]), units(&payment["captured"]));
    let refunded = units(&payment["refunded"]);
    let succeeded = lines(&payment["refunds"]).filter(|refund| refund["status"] == "succeeded");
    let listed: i64 = succeeded.map(|refund| units(&refund["amount"])).sum();
    // An order's payment that is cancelled as a whole is refunded without an entry in the list.
    let consistent = listed <= refunded && (payment["order_id"].is_string() || listed == refunded);
    verdict.expect(
        0 <= refunded && refunded <= captured && captured <= amount && consistent,
        || format!("more was captured or refunded than allowed: {payment}"),
        || operations.to_vec(),
    );
}

type Asked<'a> = Vec<(&'a str, Vec<&'a Operation>)>;

/// The requests whose paths end with `suffix`, each with its attempts, by the path of their entity.
fn asked_by_entity<'a>(history: &'a History, suffix: &str) -> BTreeMap<&'a str, Asked<'a>> {
    let mut asked: BTreeMap<&str, Asked<'_>> = BTreeMap::new();
    for ((_, path, key), attempts) in history.by_key() {
        if let Some(entity) = path.strip_suffix(suffix) {
            asked.entry(entity).or_default().push((key, attempts));
        }
    }
    asked
}

/// Each key is one entry of the entity's `list`. There must be at least as many entries as were granted, and at most as
/// many as may have been.
fn check_made_once(verdict: &mut Verdict, entity: &Value, list: &str, asked: Option<&Asked<'_>>) {
    let asked = asked.map_or(&[][..], Vec::as_slice);
    let made = lines(&entity[list]).count();
    let any = |attempts: &[&Operation], good: fn(&Operation) -> bool| attempts.iter().any(|attempt| good(attempt));
    let granted = asked.iter().filter(|(_, all)| any(all, |attempt| attempt.acknowledged().is_some()));
    let granted = granted.count();
    let unknown = |all: &[&Operation]| any(all, Operation::is_unknown) && !any(all, |a| a.acknowledged().is_some());
    let possible = granted + asked.iter().filter(|(_, all)| unknown(all)).count();
    verdict.expect(
        (granted..=possible).contains(&made),
        || format!("{made} {list} where {granted} were granted: {entity}"),
        || asked.iter().flat_map(|(_, all)| ids(all)).collect(),
    );
}

fn lines(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Minor units; 0 if there is no amount.
fn units(money: &Value) -> i64 {
    number(&money["amount"])
}

fn number(value: &Value) -> i64 {
    value.as_i64().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{everywhere, history, nowhere, posted, posted_in_vain};
    use quorate_http::identity::derived_id;
    use serde_json::json;

    fn money(amount: i64) -> Value {
        json!({"amount": amount, "currency": "USD"})
    }

    fn items() -> Value {
        json!([{"quantity": 2, "unit_price": 250}, {"quantity": 1, "unit_price": 100}])
    }

    fn order(status: &str) -> Value {
        let payment_id = (status != "rejected").then_some("pay_1");
        let order = json!({
            "status": status, "items": items(), "total": money(600), "payment_id": payment_id, "returns": [],
            "amount_credited": money(0), "amount_lost": money(0), "amount_owed": money(0),
        });
        with_account(order, if status == "cancelled" || status == "rejected" { 0 } else { 600 }, 0)
    }

    fn with_account(mut order: Value, paid: i64, refunded: i64) -> Value {
        order["amount_paid"] = money(paid);
        order["refunded"] = money(refunded);
        order["refundable"] = money(paid - refunded);
        order
    }

    fn payment(captured: i64, refunded: i64) -> Value {
        json!({"id": "pay_1", "order_id": "ord_1", "amount": money(600), "captured": money(captured), "refunded": money(refunded), "refunds": []})
    }

    fn judged(order: Value, payment: Option<Value>) -> Verdict {
        let path = format!("/v1/orders/{}", derived_id("ord_", "/v1/orders", "k"));
        let asked = json!({"items": items()});
        let history = history(vec![posted(0, "/v1/orders", "k", asked, 201, json!({}))]);
        let payment = payment.map_or_else(nowhere, everywhere);
        let entities = [(payment_of(&path), payment), (path, everywhere(order))];
        judge(&history, &Observed { entities: entities.into(), ..Observed::default() })
    }

    #[test]
    fn what_is_kept_is_the_price_of_what_the_customer_has() {
        let mut partly = order("partially_returned");
        partly["returns"] = json!([{"refund": money(100), "refund_status": "succeeded"}]);
        let good = [
            (order("confirmed"), Some(payment(600, 0))),
            (order("cancelled"), Some(payment(0, 0))),
            (with_account(order("cancelled"), 600, 600), Some(payment(600, 600))),
            (order("rejected"), None),
            (with_account(partly, 600, 100), Some(payment(600, 100))),
        ];
        for (order, payment) in good {
            let verdict = judged(order, payment);
            assert!(verdict.holds(), "{verdict:?}");
        }
    }

    #[test]
    fn money_that_is_not_accounted_for_is_noticed() {
        let mut dear = order("confirmed");
        dear["total"] = money(700);
        let bad = [
            // Confirmed, but not paid or paid in part.
            (order("confirmed"), None),
            (order("confirmed"), Some(payment(0, 0))),
            (order("confirmed"), Some(payment(600, 100))),
            // Cancelled but not refunded, or refunded twice.
            (order("cancelled"), Some(payment(600, 0))),
            (order("cancelled"), Some(payment(600, 1200))),
            // The account hides a charge that was refunded.
            (order("cancelled"), Some(payment(600, 600))),
            // Charged twice.
            (order("confirmed"), Some(payment(1200, 0))),
            (dear, Some(payment(600, 0))),
        ];
        for (order, payment) in bad {
            let verdict = judged(order, payment);
            assert!(!verdict.violations.is_empty(), "{verdict:?}");
        }
    }

    #[test]
    fn an_order_with_other_items_or_another_payment_is_noticed() {
        let changed = |field: &str, value: Value| {
            let mut order = order("confirmed");
            order[field] = value;
            (order, Some(payment(600, 0)))
        };
        let mut in_euros = payment(600, 0);
        in_euros["amount"]["currency"] = "EUR".into();
        let bad = [
            changed("items", json!([{"quantity": 1, "unit_price": 600}])),
            changed("payment_id", json!("pay_2")),
            (order("confirmed"), Some(in_euros)),
            (order("rejected"), Some(payment(0, 0))),
            (order("cancelled"), None),
        ];
        for (order, payment) in bad {
            let verdict = judged(order, payment);
            assert_eq!(verdict.violations.len(), 1, "{verdict:?}");
        }
    }

    #[test]
    fn a_payment_of_an_invoice_is_recorded_once_per_key() {
        let path = format!("/v1/orders/{}", derived_id("ord_", "/v1/orders", "k"));
        let holds_with = |recorded: usize| {
            let paid = 100 * recorded as i64;
            let mut invoice = with_account(order("confirmed"), paid, 0);
            invoice["payment"] = "external".into();
            invoice["payment_id"] = Value::Null;
            invoice["payment_status"] = "due".into();
            invoice["amount_due"] = money(600 - paid);
            invoice["payments"] = vec![json!({"amount": money(100)}); recorded].into();
            let placed = posted(0, "/v1/orders", "k", json!({"items": items(), "payment": "external"}), 201, json!({}));
            let pay = |id| posted(id, &format!("{path}/payments"), "p", json!({}), 200, json!({}));
            let seen = Observed { entities: [(path.clone(), everywhere(invoice))].into(), ..Observed::default() };
            judge(&history(vec![placed, pay(1), pay(2)]), &seen).holds()
        };
        assert_eq!([0, 1, 2].map(holds_with), [false, true, false]);
    }

    fn refunded(listed: usize, operations: Vec<Operation>) -> Verdict {
        let id = derived_id("pay_", "/v1/payments", "p");
        let path = format!("/v1/payments/{id}");
        let refunds: Vec<Value> = (0..listed).map(|_| json!({"amount": money(50), "status": "succeeded"})).collect();
        let payment = json!({"amount": money(600), "captured": money(600), "refunded": money(50 * listed as i64), "refunds": refunds});
        let mut all = vec![posted(0, "/v1/payments", "p", json!({}), 201, json!({"id": id}))];
        all.extend(operations);
        judge(&history(all), &Observed { entities: [(path, everywhere(payment))].into(), ..Observed::default() })
    }

    #[test]
    fn a_refund_is_made_once_per_key() {
        let path = format!("/v1/payments/{}/refunds", derived_id("pay_", "/v1/payments", "p"));
        let granted = |id| posted(id, &path, "r", json!({}), 200, json!({}));
        assert!(refunded(1, vec![granted(1), granted(2)]).holds());
        assert_eq!(refunded(2, vec![granted(1), granted(2)]).violations[0].operations, [1, 2]);
        assert_eq!(refunded(0, vec![granted(1)]).violations.len(), 1);
        let unknown = posted_in_vain(1, &path, "r", json!({}));
        assert!(refunded(0, vec![unknown.clone()]).holds() && refunded(1, vec![unknown]).holds());
    }
}
