//! Payments whose gateway reports ids before outcomes, and facts by itself.

use super::{
    gateway::Mood,
    new_order,
    payments::{ask, captured, create, refund, state, usd},
    world::World,
};
use crate::{
    gateway::messages::{GatewayRequest, GatewayResponse},
    order::{self, Order},
    payment::{
        Ask, Command, Dispute, DisputeStatus, LAST_REFUNDS_MAX, Notice, Payment, REFUNDS_MAX, RefundStatus, Rejection,
        Status,
    },
};
use quorate_entity::wire;

const ID: &str = "pay_1";

/// Answers the latest job in place of the gateway, and returns its request.
fn answer(world: &mut World, result: Result<GatewayResponse, String>) -> GatewayRequest {
    let at = world.kit.messages().iter().rposition(|mail| mail.task().is_some()).expect("a task");
    let task = world.kit.messages_mut().remove(at).task().cloned().expect("a task");
    world.ask::<Payment>(ID, &Command::GatewayAnswered { tag: task.tag, result }).expect("accepted");
    GatewayRequest::decode(&task.payload).expect("decodes")
}

fn notify(world: &mut World, notice: Notice) {
    let command = Command::GatewayNotified { authorization: "pi_1".into(), notice };
    world.ask::<Payment>(ID, &command).expect("accepted");
}

fn fails(number: u16) -> Notice {
    Notice::RefundEnded { number, outcome: Err("lost_or_stolen_card".into()) }
}

fn approved() -> Result<GatewayResponse, String> {
    Ok(GatewayResponse::Approved { reference: "re_1".into() })
}

fn paid_order() -> World {
    let mut world = World::new();
    world.put_stock("mug", 5).expect("a stock");
    world.ask::<Order>("ord_1", &order::Command::Place(Box::new(new_order(&[("mug", 1)])))).expect("placed");
    world.settle(Mood::Approve);
    assert_eq!(state(&world).status, Status::Captured);
    world
}

fn reverse(world: &mut World) {
    world.ask::<Payment>(ID, &Command::Reverse { order_id: "ord_1".into() }).expect("accepted");
}

#[test]
fn only_the_first_prepared_authorization_is_confirmed() {
    let mut world = World::new();
    create(&mut world, 1000, true);
    let copy = world.kit.messages()[0].clone();
    answer(&mut world, Ok(GatewayResponse::Prepared { reference: "pi_1".into() }));
    world.kit.messages_mut().push(copy);
    answer(&mut world, Ok(GatewayResponse::Prepared { reference: "pi_2".into() }));
    assert_eq!(world.kit.messages().len(), 1);
    assert_eq!(answer(&mut world, approved()).authorization.as_deref(), Some("pi_1"));
}

#[test]
fn a_pending_operation_is_not_unknown_and_is_stored_once() {
    let mut world = World::new();
    create(&mut world, 1000, true);
    answer(&mut world, Err("lost".into()));
    assert_eq!(state(&world).status, Status::Unknown);
    for _ in 0..5 {
        world.advance(3_600_000);
        world.deliver(0, Mood::Approve);
        answer(&mut world, Ok(GatewayResponse::Pending { reference: "pi_1".into() }));
        assert_eq!((state(&world).status, world.kit.events::<Payment>(ID).len()), (Status::Authorizing, 3));
    }
    notify(&mut world, Notice::Captured { amount: usd(999) });
    assert_eq!(
        (state(&world).status, world.kit.messages().len()),
        (Status::Authorizing, 1),
        "another amount is queried"
    );
    notify(&mut world, Notice::Captured { amount: usd(1000) });
    assert_eq!((state(&world).status, state(&world).tail.pending.len()), (Status::Captured, 0));
}

#[test]
fn a_refund_that_fails_late_can_be_made_again() {
    let mut world = captured();
    refund(&mut world, 300).expect("captured");
    answer(&mut world, approved());
    for notice in [fails(1), fails(1), Notice::RefundEnded { number: 1, outcome: Ok("re_1".into()) }, fails(2)] {
        notify(&mut world, notice);
        assert_eq!((state(&world).refunded, state(&world).refunds[0].status), (0, RefundStatus::Failed));
    }
    refund(&mut world, None).expect("all is left");
    let request = answer(&mut world, approved());
    assert_eq!((request.key.as_str(), request.amount), ("pay_1:refund-2", usd(1000)));
}

#[test]
fn late_failures_around_a_reversal_change_no_amount_under_its_key_and_reuse_no_key() {
    let mut world = paid_order();
    let total = state(&world).captured;
    let part = Command::RefundPart { order_id: "ord_1".into(), refund_id: "re_a".into(), amount: usd(1) };
    world.ask::<Payment>(ID, &part).expect("accepted");
    answer(&mut world, approved());
    reverse(&mut world);
    notify(&mut world, fails(1));
    assert_eq!(state(&world).refunded, 1, "the failure waits for the reversal");
    let mut sent = vec![answer(&mut world, approved())];
    world.kit.messages_mut().clear();
    world.advance(6_000);
    world.settle(Mood::Away);
    assert_eq!(state(&world).refunded, total - 1);
    reverse(&mut world);
    sent.push(answer(&mut world, approved()));
    for _ in 0..2 {
        notify(&mut world, fails(2));
        assert_eq!(state(&world).refunded, 1);
    }
    reverse(&mut world);
    sent.push(answer(&mut world, approved()));
    let sent: Vec<_> = sent.iter().map(|request| (request.key.as_str(), request.amount.amount())).collect();
    assert_eq!(sent, [("pay_1:refund-2", total - 1), ("pay_1:refund-3", 1), ("pay_1:refund-4", total - 1)]);
    assert_eq!(state(&world).refunded, total);
}

#[test]
fn a_capture_or_a_cancellation_at_the_gateway_ends_an_open_authorization() {
    for (notice, status, captured) in [
        (Notice::Captured { amount: usd(400) }, Status::Captured, 400),
        (Notice::Cancelled { expired: false, reason: "canceled".into() }, Status::Voided, 0),
        (Notice::Cancelled { expired: true, reason: "canceled".into() }, Status::AuthorizationExpired, 0),
    ] {
        let mut world = World::new();
        create(&mut world, 1000, false);
        world.settle(Mood::Approve);
        notify(&mut world, notice);
        assert_eq!((state(&world).status, state(&world).captured, world.kit.timers().len()), (status, captured, 0));
        assert!(ask(&mut world, Ask::Void).is_err());
    }
}

#[test]
fn disputes_only_move_forward_and_their_number_is_bounded() {
    let mut world = captured();
    let mut dispute = |id: usize, status| {
        let dispute = Dispute { id: format!("dp_{id}"), status, reason: "fraudulent".into(), amount: None };
        notify(&mut world, Notice::Disputed(dispute));
        state(&world).tail.disputes.foremost().map(|shown| (shown.id.clone(), shown.status))
    };
    assert_eq!(dispute(0, DisputeStatus::Lost), Some(("dp_0".into(), DisputeStatus::Lost)));
    assert_eq!(dispute(0, DisputeStatus::Open), Some(("dp_0".into(), DisputeStatus::Lost)));
    assert_eq!(dispute(1, DisputeStatus::Won), Some(("dp_0".into(), DisputeStatus::Lost)));
    assert_eq!(dispute(0, DisputeStatus::Won), Some(("dp_0".into(), DisputeStatus::Won)));
    (2..20).for_each(|id| _ = dispute(id, DisputeStatus::Open));
    assert_eq!(state(&world).tail.disputes.0.len(), crate::payment::DISPUTES_MAX);
}

#[test]
fn the_last_refund_is_possible_beyond_the_limit_and_the_state_stays_small() {
    let mut world = captured();
    for made in 0..LAST_REFUNDS_MAX {
        if made >= REFUNDS_MAX {
            assert_eq!(refund(&mut world, 1), Err(Rejection::TooManyRefunds { max: REFUNDS_MAX }));
        }
        refund(&mut world, if made % 2 == 0 { None } else { Some(1000) }).expect("all that is left");
        answer(&mut world, Ok(GatewayResponse::Declined { reason: "€".repeat(10_000) }));
    }
    assert_eq!(refund(&mut world, None), Err(Rejection::TooManyRefunds { max: LAST_REFUNDS_MAX }));
    let bytes = wire::encode("state", state(&world)).expect("encodes").len();
    assert!(bytes + crate::fields::METADATA_BYTES_MAX < 60 << 10, "{bytes}");
}
