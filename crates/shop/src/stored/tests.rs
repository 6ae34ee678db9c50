use super::texts::CONFLICTS;
use crate::{
    Money, Order,
    order::{
        Command, Ending, Fact, OrderState, Reason, Rejection, Status,
        api::draft::OrderDraft,
        model::{Conflict, Hold},
    },
};
use quorate_entity::{Codec, Context, Decision, Entity};
use serde_json::json;

/// An invoice for two mugs, of which 5.00 are paid.
fn invoice() -> OrderState {
    let body = json!({"customer_id": "c", "currency": "EUR", "payment": "external",
        "items": [{"sku": "mug", "name": "Mug", "quantity": 2, "unit_price": 2500, "stocked": false}]});
    let place = serde_json::from_value::<OrderDraft>(body).expect("a body").validate().expect("valid");
    let amount = Money::new(500, "EUR".parse().expect("known")).expect("in range");
    let mut state = OrderState::default();
    for command in [place, Command::RecordPayment { amount, reference: Some("transfer".into()) }] {
        let context = Context { id: "ord_1", version: 0, now_ms: 7, random: 0 };
        let Decision::Accept { events, .. } = Order::decide(&state, command, &context) else { panic!("rejected") };
        events.iter().for_each(|event| Order::evolve(&mut state, event));
    }
    state
}

#[test]
fn books_are_stored_as_the_last_release_stores_them() {
    let annex = concat!(
        "\u{1}",
        r#"{"terms":{"is_batched":false,"is_external":true,"reservation":null,"unstocked":[0],"included":[]},"#,
        r#""unstocked_legs":1,"receipts":[{"amount":{"amount":500,"currency":"EUR"},"reference":"transfer","at_ms":7}],"#,
        r#""waived":0,"withheld":0,"charged_back":null}"#,
    );
    assert_eq!(json!(invoice())["later"]["extras"]["names"], json!(["Mug", annex]));
}

#[test]
fn state_has_only_the_names_of_its_lines_and_is_read_back() {
    let mut state = invoice();
    state.attention = Some("the void was declined: processing".into());
    for hold in [Hold::Lost, Hold::Closed, Hold::Refunded, Hold::Dispute("dispute dp_1 is open".into())] {
        state.hold = Some(hold);
        let bytes = Codec::Bincode.encode("state", &state).expect("encodes");
        let read: OrderState = Codec::Bincode.decode("state", &bytes).expect("decodes");
        assert_eq!(read.extras.as_ref().expect("extras").names, [Some("Mug".to_owned())]);
        assert_eq!(read, state);
    }
}

#[test]
fn damaged_books_are_an_error() {
    let damage = |mut bytes: Vec<u8>| {
        let at = bytes.windows(6).position(|window| window == b"waived").expect("the annex");
        bytes[at] = b'x';
        bytes
    };
    let bytes = damage(Codec::Bincode.encode("state", &invoice()).expect("encodes"));
    let error = Codec::Bincode.decode::<OrderState>("state", &bytes).expect_err("damaged");
    assert!(error.to_string().contains("damaged"), "{error}");
    let fact = Fact::Redacted { timeline: Default::default(), state: Box::new(invoice()) };
    let bytes = damage(Codec::Bincode.encode("event", &fact).expect("encodes"));
    assert!(Codec::Bincode.decode::<Fact>("event", &bytes).is_err());
}

#[test]
fn each_conflict_is_read_back_from_its_rejection() {
    for &(conflict, _) in CONFLICTS {
        assert_eq!(Conflict::of(&conflict.because("a reason")), Some(conflict));
    }
    assert_eq!(Conflict::of(&Rejection::Invalid { detail: "a quantity of mug is 0".into() }), None);
}

#[test]
fn state_has_the_bytes_of_the_last_release() {
    let mut state = invoice();
    state.ending = Some(Ending { status: Status::Cancelled, reason: Reason { code: "c".into(), detail: "d".into() } });
    state.attention = Some("the void was declined".into());
    state.hold = Some(Hold::Lost);
    state.written_off = vec![1];
    state.shipping_refund = Some(2);
    state.reported_refunds = Some(3);
    state.due_ms = Some(4);
    state.redacted_at_ms = Some(5);
    let bytes = Codec::Bincode.encode("state", &state).expect("encodes");
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, include_str!("../tests/fixtures/order-state.hex").trim_end());
}
