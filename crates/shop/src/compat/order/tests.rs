use super::{State, texts::CONFLICTS};
use crate::{
    Money, Order,
    order::{Command, Fact, OrderState, Rejection, body::OrderBody, conflict::Conflict},
};
use quorate_entity::{Codec, Context, Decision, Entity};
use serde_json::json;
use std::sync::Arc;

/// An invoice for two mugs, of which 5.00 are paid.
fn invoice() -> State {
    let body = json!({"customer_id": "c", "currency": "EUR", "payment": "external",
        "items": [{"sku": "mug", "name": "Mug", "quantity": 2, "unit_price": 2500, "stocked": false}]});
    let place = serde_json::from_value::<OrderBody>(body).expect("a body").validate().expect("valid");
    let amount = Money::new(500, "EUR".parse().expect("known")).expect("in range");
    let mut state = State::default();
    for command in [place, Command::RecordPayment { amount, reference: Some("transfer".into()) }] {
        let context = Context { id: "ord_1", version: 0, now_ms: 7, random: 0 };
        let Decision::Accept { events, .. } = Order::decide(&state, command, &context) else { panic!("rejected") };
        events.iter().for_each(|event| Order::evolve(&mut state, event));
    }
    state
}

fn names(state: &mut State) -> &mut Vec<Option<String>> {
    &mut Arc::make_mut(state.later.extras.as_mut().expect("extras")).names
}

#[test]
fn books_are_stored_as_the_last_release_stores_them() {
    let annex = concat!(
        "\u{1}",
        r#"{"terms":{"is_batched":false,"is_external":true,"reservation":null,"unstocked":[0],"included":[]},"#,
        r#""unstocked_legs":1,"receipts":[{"amount":{"amount":500,"currency":"EUR"},"reference":"transfer","at_ms":7}],"#,
        r#""waived":0,"withheld":0,"charged_back":null}"#,
    );
    assert_eq!(*names(&mut invoice()), [Some("Mug".to_owned()), Some(annex.to_owned())]);
}

#[test]
fn private_state_has_only_the_names_of_its_lines_and_converts_back() {
    let mut state = invoice();
    state.attention = Some("the void was declined: processing".into());
    for dispute in ["dispute_lost", "dispute_lost_and_closed", "dispute dp_1 of the payment is open: general"] {
        state.later.dispute = Some(dispute.into());
        let order = OrderState::of(&state);
        assert_eq!(order.extras.as_ref().expect("extras").names, [Some("Mug".to_owned())]);
        assert_eq!(State::from(order), state);
    }
}

#[test]
fn damaged_books_are_an_error() {
    for damaged in ["\u{1}{\"terms\":", "\u{1}{}"] {
        let mut state = invoice();
        names(&mut state)[1] = Some(damaged.into());
        assert!(state.check().is_err_and(|error| error.contains("damaged")));
        let bytes = Codec::Bincode.encode("state", &state).expect("encodes");
        assert!(Codec::Bincode.decode::<State>("state", &bytes).is_err());
        let fact = Fact::Redacted { timeline: Default::default(), state: Box::new(state) };
        let bytes = Codec::Bincode.encode("event", &fact).expect("encodes");
        assert!(Codec::Bincode.decode::<Fact>("event", &bytes).is_err());
    }
}

#[test]
fn each_conflict_is_read_back_from_its_rejection() {
    for &(conflict, _) in CONFLICTS {
        assert_eq!(Conflict::of(&conflict.because("a reason")), Some(conflict));
    }
    assert_eq!(Conflict::of(&Rejection::Invalid { detail: "a quantity of mug is 0".into() }), None);
}
