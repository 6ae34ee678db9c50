use super::*;
use crate::check::testing::{everywhere, history, posted, posted_in_vain, unknown};
use quorate_http::identity::derived_id;
use serde_json::json;

const HOT: &str = "/v1/inventory/chaos-hot";

/// One confirmed order for 3 of 100 units, and one delivery of 20 under the key `d`.
fn world() -> (History, Observed) {
    let id = derived_id("ord_", "/v1/orders", "k");
    let mut operations = vec![
        posted(0, "/v1/orders", "k", json!({}), 201, json!({"id": id})),
        posted(1, &format!("{HOT}/adjustments"), "d", json!({"delta": 20, "reason": "d"}), 200, json!({})),
    ];
    operations.iter_mut().for_each(|operation| operation.workload = Workload::HotSku);
    let leg = json!({"sku": "chaos-hot", "quantity": 3, "status": "committed"});
    let order = json!({"id": id, "status": "confirmed", "items": [{"sku": "chaos-hot", "quantity": 3}], "reservations": [leg], "returns": []});
    let level =
        json!({"sku": "chaos-hot", "on_hand": 117, "reserved": 0, "available": 117, "committed": 3, "backordered": 0});
    let listed = vec![
        json!({"type": "adjusted", "data": {"delta": 20, "reason": "d"}}),
        json!({"type": "put", "data": {"on_hand": 100, "backorder_limit": 0}}),
    ];
    let entities = [(format!("/v1/orders/{id}"), everywhere(order)), (HOT.to_owned(), everywhere(level))];
    let seen = Observed {
        entities: entities.into(),
        adjustments: [(HOT.to_owned(), Ok(listed))].into(),
        ..Observed::default()
    };
    (history(operations), seen)
}

fn with_level(change: impl FnOnce(&mut Value)) -> Verdict {
    let (history, mut seen) = world();
    let mut level = seen.found(HOT).expect("there").clone();
    change(&mut level);
    seen.entities.insert(HOT.into(), everywhere(level));
    judge(&history, &seen)
}

fn with_listed(change: impl FnOnce(&mut Vec<Value>)) -> Verdict {
    let (history, mut seen) = world();
    if let Some(Ok(listed)) = seen.adjustments.get_mut(HOT) {
        change(listed);
    }
    judge(&history, &seen)
}

#[test]
fn what_adds_up_is_conserved() {
    let (history, seen) = world();
    let verdict = judge(&history, &seen);
    assert!(verdict.holds() && verdict.checked == 10, "{verdict:?}");
}

#[test]
fn units_that_vanish_are_noticed() {
    let verdict = with_level(|level| (level["on_hand"], level["available"]) = (json!(116), json!(116)));
    assert_eq!(verdict.violations.len(), 1, "{verdict:?}");
}

#[test]
fn an_order_that_took_twice_is_noticed() {
    let verdict = with_level(|level| {
        (level["on_hand"], level["available"], level["committed"]) = (json!(114), json!(114), json!(6));
    });
    assert!(verdict.violations[0].detail.contains("number of committed units"), "{verdict:?}");
}

#[test]
fn units_held_for_nobody_are_noticed() {
    let verdict = with_level(|level| (level["reserved"], level["available"]) = (json!(2), json!(115)));
    assert!(verdict.violations[0].detail.contains("match the open reservations"), "{verdict:?}");
}

#[test]
fn overselling_is_noticed() {
    let verdict = with_level(|level| {
        (level["on_hand"], level["available"], level["committed"]) = (json!(-3), json!(-3), json!(123))
    });
    assert!(verdict.violations.iter().any(|violation| violation.detail.contains("more units are held")), "{verdict:?}");
}

#[test]
fn a_backorder_is_noticed() {
    let verdict = with_level(|level| (level["backordered"], level["available"]) = (json!(1), json!(116)));
    assert!(verdict.violations[0].detail.contains("backordered, which"), "{verdict:?}");
}

#[test]
fn an_order_whose_units_do_not_match_its_status_is_noticed() {
    for (field, value) in [("status", json!("cancelled")), ("items", json!([{"sku": "chaos-hot", "quantity": 4}]))] {
        let (history, mut seen) = world();
        let path = format!("/v1/orders/{}", derived_id("ord_", "/v1/orders", "k"));
        let mut order = seen.found(&path).expect("there").clone();
        order[field] = value;
        seen.entities.insert(path, everywhere(order));
        assert_eq!(judge(&history, &seen).violations[0].operations, [0], "{field}");
    }
}

#[test]
fn a_supply_that_differs_from_its_request_is_noticed() {
    for (requested, violations) in [(100, 0), (101, 1)] {
        let (mut history, seen) = world();
        history.operations.push(unknown(2, Method::Put, HOT, json!({"on_hand": requested})));
        assert_eq!(judge(&history, &seen).violations.len(), violations, "{requested}");
    }
}

#[test]
fn an_adjustment_that_took_effect_twice_or_never_is_noticed() {
    let twice = with_listed(|listed| listed.push(listed[0].clone()));
    assert_eq!(twice.violations[0].operations, [1], "{twice:?}");
    let never = with_listed(|listed| drop(listed.remove(0)));
    assert_eq!(never.violations[0].operations, [1], "{never:?}");
}

#[test]
fn an_adjustment_of_unknown_outcome_may_have_happened_or_not() {
    for happened in [true, false] {
        let (mut history, mut seen) = world();
        let path = format!("{HOT}/adjustments");
        history.operations.push(posted_in_vain(2, &path, "e", json!({"delta": 5, "reason": "e"})));
        if happened {
            let mut level = seen.found(HOT).expect("there").clone();
            (level["on_hand"], level["available"]) = (json!(122), json!(122));
            seen.entities.insert(HOT.into(), everywhere(level));
            if let Some(Ok(listed)) = seen.adjustments.get_mut(HOT) {
                listed.push(json!({"type": "adjusted", "data": {"delta": 5, "reason": "e"}}));
            }
        }
        let verdict = judge(&history, &seen);
        assert!(verdict.holds(), "{happened}: {verdict:?}");
    }
}
