//! CONSERVATION of stock: all supplied units of a SKU are either on hand, or were taken once by a known order or
//! reservation. Every held unit belongs to a known order or reservation.

use super::{
    observe::Observed,
    targets::{Targets, ids, is_abandoned, is_sold, stock},
};
use crate::{
    history::{History, Method, Operation, Outcome},
    load::{Workload, skus},
    verdict::Verdict,
};
use serde_json::Value;
use std::collections::BTreeMap;

pub const INVARIANT: &str = "stock-conserved";

/// Units of one SKU.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
struct Units {
    /// Held by orders and reservations that are still in progress.
    held: i64,
    taken: i64,
    returned: i64,
}

#[must_use]
pub fn judge(history: &History, seen: &Observed) -> Verdict {
    let mut verdict = Verdict::new(INVARIANT);
    let targets = Targets::of(history);
    let known = known(&targets, seen);
    for path in &targets.stocks {
        let Some(level) = seen.found(path) else {
            let good = supplied(history, path).is_none_or(|supply| supply.acknowledged().is_none());
            verdict.expect(good, || format!("{path} was supplied and cannot be read"), Vec::new);
            continue;
        };
        let sku = level["sku"].as_str().unwrap_or_default();
        let units = known.get(sku).copied().unwrap_or_default();
        let Some(supply) = check_adjustments(&mut verdict, history, seen, path) else { continue };
        check_level(&mut verdict, level, supply, units);
    }
    for (path, attempts) in &targets.orders {
        if let Some(order) = seen.found(path) {
            check_order(&mut verdict, order, attempts);
        }
    }
    check_total(&mut verdict, &targets, seen);
    verdict
}

/// The units that orders and reservations hold, by the path of the stock.
pub fn held(targets: &Targets<'_>, seen: &Observed) -> BTreeMap<String, i64> {
    known(targets, seen).into_iter().map(|(sku, units)| (stock(&sku), units.held)).collect()
}

/// The rules that a stock obeys at all times: whether each holds, and its message. `supply` is given if it is known.
pub fn level_rules(level: &Value, supply: Option<i64>) -> [(bool, &'static str); 4] {
    let number = |name: &str| level[name].as_i64().unwrap_or(0);
    let (on_hand, reserved, available) = (number("on_hand"), number("reserved"), number("available"));
    let all = on_hand + number("committed") - number("returned");
    [
        (supply.is_none_or(|supply| all == supply), "units appeared or vanished"),
        ((0..=on_hand).contains(&reserved) && available >= 0, "more units are held than exist"),
        (available == on_hand - reserved - number("backordered"), "the levels disagree"),
        (number("backordered") == 0, "units are backordered, which no client requested"),
    ]
}

/// Checks that a sold order took exactly its items, and that an abandoned one has no units.
fn check_order(verdict: &mut Verdict, order: &Value, attempts: &[&Operation]) {
    let lines = |list: &str| order[list].as_array().into_iter().flatten();
    let legs = |status: &'static str| lines("reservations").filter(move |leg| leg["status"] == status);
    let due = match (is_sold(order), is_abandoned(order)) {
        (true, _) => by_sku(lines("items")),
        (_, true) => BTreeMap::new(),
        // The `sagas` check reports an order that has not ended.
        _ => return,
    };
    let good = by_sku(legs("committed")) == due && legs("held").next().is_none();
    verdict.expect(good, || format!("the units of the order do not match its status: {order}"), || ids(attempts));
}

fn by_sku<'a>(lines: impl Iterator<Item = &'a Value>) -> BTreeMap<Option<&'a str>, i64> {
    let mut units: BTreeMap<_, i64> = BTreeMap::new();
    for line in lines {
        *units.entry(line["sku"].as_str()).or_default() += line["quantity"].as_i64().unwrap_or(0);
    }
    units
}

/// The units that orders and reservations hold, took and returned, according to themselves.
fn known(targets: &Targets<'_>, seen: &Observed) -> BTreeMap<String, Units> {
    let mut known: BTreeMap<String, Units> = BTreeMap::new();
    let mut count = |line: &Value, status: &str| {
        let units = known.entry(line["sku"].as_str().unwrap_or_default().to_owned()).or_default();
        let quantity = line["quantity"].as_i64().unwrap_or(0);
        match status {
            "held" => units.held += quantity,
            "committed" => units.taken += quantity,
            "returned" => units.returned += quantity,
            _ => {}
        }
    };
    let lines = |value: &Value| value.as_array().cloned().unwrap_or_default();
    for order in targets.orders.keys().filter_map(|path| seen.found(path)) {
        lines(&order["reservations"]).iter().for_each(|leg| count(leg, leg["status"].as_str().unwrap_or_default()));
        let returns = lines(&order["returns"]);
        returns.iter().flat_map(|back| lines(&back["items"])).for_each(|item| count(&item, "returned"));
    }
    for reservation in targets.reservations.keys().filter_map(|path| seen.found(path)) {
        let status = reservation["status"].as_str().unwrap_or_default();
        lines(&reservation["items"]).iter().for_each(|item| count(item, status));
    }
    known
}

/// The attempt that supplied the first units; an acknowledged one if there is any.
fn supplied<'a>(history: &'a History, path: &str) -> Option<&'a Operation> {
    let puts = history.operations.iter().filter(|o| o.request.method == Method::Put && o.request.path == path);
    puts.max_by_key(|put| put.acknowledged().is_some())
}

/// Compares the list of manual adjustments with the requests. Returns the number of units that they added.
fn check_adjustments(verdict: &mut Verdict, history: &History, seen: &Observed, path: &str) -> Option<i64> {
    let listed = match seen.adjustments.get(path) {
        Some(Ok(listed)) => listed,
        Some(Err(why)) => {
            verdict.expect(false, || format!("the changes of {path} cannot be read: {why}"), Vec::new);
            return None;
        }
        None => return None,
    };
    let mut supply = 0;
    let mut by_reason: BTreeMap<&str, u64> = BTreeMap::new();
    for change in listed {
        let data = &change["data"];
        supply += data["on_hand"].as_i64().or(data["delta"].as_i64()).unwrap_or(0);
        if let Some(reason) = data["reason"].as_str() {
            *by_reason.entry(reason).or_default() += 1;
        }
    }
    let puts: Vec<i64> = listed.iter().filter_map(|change| change["data"]["on_hand"].as_i64()).collect();
    verdict.expect(puts.len() <= 1, || format!("{path} was supplied {} times", puts.len()), Vec::new);
    if let Some(put) = supplied(history, path) {
        let requested = put.request.body.value()["on_hand"].as_i64();
        let detail = || format!("{path} was supplied with {puts:?} units, and {requested:?} were requested");
        verdict.expect(puts.first().copied() == requested, detail, || vec![put.id]);
    }
    let route = format!("{path}/adjustments");
    for ((_, _, key), attempts) in history.by_key().into_iter().filter(|((_, path, _), _)| *path == route) {
        let times = by_reason.remove(key).unwrap_or(0);
        let acknowledged = attempts.iter().any(|attempt| attempt.acknowledged().is_some());
        let undecided = attempts.iter().any(|attempt| attempt.is_unknown());
        let good = times == 1 || (times == 0 && !acknowledged);
        // An adjustment that was refused permanently must not have taken effect.
        let good = good && (times == 0 || acknowledged || undecided || !all_refused(&attempts));
        verdict.expect(good, || format!("the adjustment {key} of {path} took effect {times} times"), || ids(&attempts));
    }
    for (reason, _) in by_reason {
        verdict.expect(false, || format!("{path} was adjusted by `{reason}`, which no client requested"), Vec::new);
    }
    Some(supply)
}

fn all_refused(attempts: &[&Operation]) -> bool {
    attempts.iter().all(|attempt| match &attempt.outcome {
        Outcome::Answered { status, .. } => *status >= 400,
        Outcome::Refused { .. } => true,
        Outcome::Unknown { .. } => false,
    })
}

fn check_level(verdict: &mut Verdict, level: &Value, supply: i64, units: Units) {
    let number = |name: &str| level[name].as_i64().unwrap_or(0);
    let mut expect = |good: bool, what: &str| {
        verdict.expect(good, || format!("{what}: {level}, supplied {supply}, known {units:?}"), Vec::new);
    };
    for (good, what) in level_rules(level, Some(supply)) {
        expect(good, what);
    }
    expect(number("committed") == units.taken, "the number of committed units does not match the requests");
    expect(number("returned") == units.returned, "the number of returned units does not match the requests");
    expect(number("reserved") == units.held, "the held units do not match the open reservations");
}

/// Checks the sum over all accounts: the initial units, less those taken and not yet put.
fn check_total(verdict: &mut Verdict, targets: &Targets<'_>, seen: &Observed) {
    let accounts: Vec<String> = skus(Workload::Transfer).iter().map(|sku| stock(sku)).collect();
    if !accounts.iter().all(|path| targets.stocks.contains(path)) {
        return;
    }
    let sum = |field: &str| -> i64 { accounts.iter().filter_map(|path| seen.found(path)?[field].as_i64()).sum() };
    let changes = accounts.iter().filter_map(|path| seen.adjustments.get(path)?.as_ref().ok()).flatten();
    let put: i64 = changes
        .map(|change| {
            let data = &change["data"];
            data["on_hand"].as_i64().or(data["delta"].as_i64()).unwrap_or(0)
        })
        .sum();
    let holds = sum("on_hand") + sum("committed");
    let detail = || format!("the accounts hold and paid {holds} in total, but received {put}");
    verdict.expect(holds == put, detail, Vec::new);
}

#[cfg(test)]
mod tests;
