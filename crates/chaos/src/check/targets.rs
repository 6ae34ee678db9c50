//! The entities of a history: all that it created, may have created, or wrote to.

use crate::{
    history::{History, Method, Operation},
    load::{Workload, skus},
};
use quorate_http::identity;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const ORDERS: &str = "/v1/orders";
const PAYMENTS: &str = "/v1/payments";
const RESERVATIONS: &str = "/v1/reservations";

/// End states of an order whose customer has paid and gets the items.
const SOLD: [&str; 5] = ["confirmed", "partially_fulfilled", "fulfilled", "partially_returned", "returned"];
/// End states of an order that keeps neither stock nor money.
const ABANDONED: [&str; 3] = ["rejected", "expired", "cancelled"];

/// Entity paths, each with the attempts to create the entity.
#[derive(Debug, Default)]
pub struct Targets<'a> {
    pub orders: BTreeMap<String, Vec<&'a Operation>>,
    /// Payments that do not belong to an order.
    pub payments: BTreeMap<String, Vec<&'a Operation>>,
    pub reservations: BTreeMap<String, Vec<&'a Operation>>,
    /// Paths of stock items that are sold and moved. Registers are separate.
    pub stocks: BTreeSet<String>,
    pub registers: BTreeSet<String>,
}

impl<'a> Targets<'a> {
    /// Collects the entities. An id follows from its key, so unanswered requests have a path, too.
    pub fn of(history: &'a History) -> Self {
        let mut targets = Self::default();
        for ((method, route, key), attempts) in history.by_key() {
            let path = |prefix| format!("{route}/{}", identity::derived_id(prefix, route, key));
            match (method, route) {
                (Method::Post, ORDERS) => targets.orders.insert(path("ord_"), attempts),
                (Method::Post, PAYMENTS) => targets.payments.insert(path("pay_"), attempts),
                (Method::Post, RESERVATIONS) => targets.reservations.insert(path("res_"), attempts),
                _ => None,
            };
        }
        let workloads: BTreeSet<Workload> = history.operations.iter().map(|operation| operation.workload).collect();
        for workload in workloads {
            let stocks = skus(workload).iter().map(|sku| stock(sku));
            match workload {
                Workload::Register => targets.registers.extend(stocks),
                _ => targets.stocks.extend(stocks),
            }
        }
        // A history may bring its own SKUs.
        let puts = history.operations.iter().filter(|operation| operation.request.method == Method::Put);
        let supplies = puts.filter(|put| put.workload != Workload::Register);
        targets.stocks.extend(supplies.map(|put| put.request.path.clone()));
        targets
    }
}

pub fn is_sold(order: &Value) -> bool {
    SOLD.iter().any(|status| order["status"] == *status)
}

pub fn is_abandoned(order: &Value) -> bool {
    ABANDONED.iter().any(|status| order["status"] == *status)
}

pub fn stock(sku: &str) -> String {
    format!("/v1/inventory/{sku}")
}

/// The path of an order's payment, from the order's path.
pub fn payment_of(order: &str) -> String {
    order.replace("/v1/orders/ord_", "/v1/payments/pay_")
}

/// Splits a path into entity and action: `/v1/orders/ord_1/cancel` is `/v1/orders/ord_1` and `cancel`.
pub fn parts(path: &str) -> (&str, &str) {
    match path.match_indices('/').nth(3) {
        Some((at, _)) => (&path[..at], &path[at + 1..]),
        None => (path, ""),
    }
}

/// Ids of these attempts.
pub fn ids(attempts: &[&Operation]) -> Vec<u64> {
    attempts.iter().map(|attempt| attempt.id).collect()
}

/// Attempts by entity and action, as split by [`parts`].
pub fn by_entity(history: &History) -> BTreeMap<(&str, &str), Vec<&Operation>> {
    let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for operation in history.operations.iter().filter(|operation| operation.is_write()) {
        all.entry(parts(&operation.request.path)).or_default().push(operation);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{history, posted, posted_in_vain};
    use serde_json::json;

    #[test]
    fn what_was_never_answered_has_a_path_too() {
        let id = identity::derived_id("ord_", ORDERS, "k");
        let operations = vec![
            posted_in_vain(0, ORDERS, "k", json!({})),
            posted(1, ORDERS, "k", json!({}), 201, json!({"id": id})),
            posted_in_vain(2, RESERVATIONS, "r", json!({})),
        ];
        let history = history(operations);
        let targets = Targets::of(&history);
        assert_eq!(ids(&targets.orders[&format!("{ORDERS}/{id}")]), [0, 1]);
        assert_eq!((targets.reservations.len(), targets.payments.len()), (1, 0));
        assert!(targets.stocks.contains("/v1/inventory/chaos-mug"));
    }

    #[test]
    fn paths_are_taken_apart() {
        assert_eq!(parts("/v1/orders/ord_1/cancel"), ("/v1/orders/ord_1", "cancel"));
        assert_eq!(parts("/v1/orders/ord_1"), ("/v1/orders/ord_1", ""));
        assert_eq!(parts("/v1/orders"), ("/v1/orders", ""));
        assert_eq!(payment_of("/v1/orders/ord_1"), "/v1/payments/pay_1");
    }
}
