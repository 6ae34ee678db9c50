//! Owners that compete for one stock: the order in which they are served, and the limits of their line.

use super::{
    gateway::Mood,
    refunds::{form, placement, stocked},
    world::World,
};
use crate::{
    Order, Reservation, Stock,
    order::{Refusal, Status},
    reservation::{self, NewReservation},
    stock::{
        BACKORDERS_MAX, Claim, Command, Event, Grant, Kind, Leg, Owner, RESERVATIONS_MAX, RETURNS_REMEMBERED, Reply,
        SERVE_BATCH_MAX, State, Step, Wanted, claims::TENTATIVE_MAX,
    },
};
use quorate_entity::{Context, Decision, Effect, Entity, codec, wire};
use serde_json::{Value, json};

fn place(world: &mut World, id: &str, skus: &[&str], quantity: u32, members: Value) {
    let lines: Vec<_> = skus.iter().map(|sku| (*sku, quantity, 100)).collect();
    world.ask::<Order>(id, &placement(&form(&lines, json!([])), members).expect("valid")).expect("placed");
}

fn wanted(quantity: u32) -> Wanted {
    Wanted { leg: 0, quantity, may_wait: false }
}

fn owner(number: usize) -> Owner {
    Owner::order(&format!("ord_{number}"))
}

fn stock_with(on_hand: u64) -> State {
    let mut state = State::default();
    Stock::evolve(&mut state, &Event::Put { on_hand, backorder_limit: 0, previous: 0 });
    state
}

fn decide(state: &mut State, command: Command) -> (Reply, Vec<Effect>) {
    let context = Context { id: "a", version: state.version, now_ms: 0, random: 0 };
    let Decision::Accept { events, effects, reply } = Stock::decide(state, command, &context) else {
        panic!("rejected")
    };
    events.iter().for_each(|event| Stock::evolve(state, event));
    (reply, effects)
}

fn step(state: &mut State, number: usize, step: Step) -> (Reply, Vec<Effect>) {
    decide(state, Command::Step { owner: owner(number), step })
}

/// Delivers all messages without firing a timer, and returns their number.
fn count_messages(world: &mut World) -> usize {
    let mut messages = 0;
    while !world.kit.messages().is_empty() {
        world.deliver(0, Mood::Approve);
        messages += 1;
    }
    messages
}

#[test]
fn backorders_of_two_lines_are_served_in_the_order_of_arrival_without_a_timer() {
    // With bulbs in stock, no order needs a second round.
    backorders_are_served_in_order(1000, 5);
    backorders_are_served_in_order(0, 16);
}

fn backorders_are_served_in_order(bulbs: u64, messages_per_order: usize) {
    let mut world = World::new();
    world.supply("lamp", &Command::Put { on_hand: 0, backorder_limit: 1000 }).expect("put");
    world.supply("bulb", &Command::Put { on_hand: bulbs, backorder_limit: 1000 }).expect("put");
    let ids: Vec<_> = (0..400).map(|at| format!("ord_{at:03}")).collect();
    ids.iter().for_each(|id| place(&mut world, id, &["lamp", "bulb"], 1, json!({"backorder": true})));
    let messages = count_messages(&mut world);
    assert!(messages <= messages_per_order * ids.len(), "{messages} messages");
    assert!(world.kit.timers().is_empty());
    let lamp = world.kit.state::<Stock>("lamp");
    assert!(lamp.waiting.iter().map(|waiting| waiting.owner.id()).eq(&ids));

    for sku in ["lamp", "bulb"] {
        world.supply(sku, &Command::Adjust { delta: 100, reason: "delivery".into() }).expect("added");
    }
    world.settle(Mood::Approve);
    let orders = world.kit.states::<Order>();
    let confirmed = orders.iter().filter(|(_, order)| order.status == Status::Confirmed);
    assert!(confirmed.map(|(id, _)| *id).eq(&ids[..100]));
}

#[test]
fn shared_places_keep_out_only_exclusive_ones_and_those_who_could_have_their_units() {
    let waiting = |quantity| Wanted { may_wait: true, ..wanted(quantity) };
    let sold_out = |on_hand| {
        let mut state = State::default();
        Stock::evolve(&mut state, &Event::Put { on_hand, backorder_limit: 100, previous: 0 });
        assert_eq!(step(&mut state, 0, Step::TryShared(waiting(5))).0, Reply::Tried(Grant::Queued));
        state
    };
    for (on_hand, next, grant) in [
        (0, Step::TryShared(waiting(1)), Grant::Queued),
        (0, Step::TryAlone(waiting(1)), Grant::Queued),
        (0, Step::Try(waiting(1)), Grant::Missed),
        (1, Step::TryShared(waiting(1)), Grant::Missed),
        (0, Step::TryShared(waiting(96)), Grant::Missed),
    ] {
        assert_eq!(step(&mut sold_out(on_hand), 1, next.clone()).0, Reply::Tried(grant), "{next:?}");
    }
    let mut state = sold_out(0);
    step(&mut state, 1, Step::Claim(waiting(1)));
    let wake = Effect::tell::<Order>("ord_1", &crate::order::Command::AskStocksExclusively);
    assert_eq!(decide(&mut state, Command::Keep(owner(0))).1, [wake]);
    assert_eq!(step(&mut state, 2, Step::TryShared(waiting(1))).0, Reply::Tried(Grant::Missed));
}

#[test]
fn claims_are_settled_in_order_and_no_try_overtakes_them() {
    let mut state = stock_with(3);
    assert_eq!(step(&mut state, 0, Step::TryShared(wanted(2))).0, Reply::Tried(Grant::Held));
    assert_eq!(step(&mut state, 1, Step::ClaimShared(wanted(3))).1, []);
    // One unit is free, but the claim came first.
    assert_eq!(step(&mut state, 2, Step::TryShared(wanted(1))).0, Reply::Tried(Grant::Missed));
    for number in [3, 4] {
        assert_eq!(step(&mut state, number, Step::TryAlone(wanted(2))).0, Reply::Tried(Grant::Waits));
    }
    let too_many = Grant::Refused(Refusal::InsufficientStock { available: 1 });
    assert_eq!(step(&mut state, 5, Step::TryShared(wanted(4))).0, Reply::Tried(too_many));

    assert_eq!(step(&mut state, 0, Step::Release).1, [owner(1).wake()]);
    assert_eq!(step(&mut state, 1, Step::Release).1, [owner(3).wake(), owner(4).wake()]);
    assert_eq!([3, 4].map(|number| state.open.get(&owner(number))), [Some(2), None]);
    assert!(state.shelf.claims.is_empty() && state.shelf.tentative.is_empty());
}

#[test]
fn delivery_settles_claims_and_replies_with_the_levels_after_them() {
    let mut state = stock_with(1);
    step(&mut state, 0, Step::TryShared(wanted(1)));
    step(&mut state, 1, Step::TryAlone(wanted(1)));
    let delivered = decide(&mut state, Command::Adjust { delta: 1, reason: "delivery".into() });
    assert_eq!((delivered, state.levels.reserved), ((Reply::Levels(state.levels), vec![owner(1).wake()]), 2));
}

#[test]
fn release_leaves_the_units_of_a_cart() {
    let mut state = stock_with(5);
    Stock::evolve(&mut state, &Event::Reserved { owner: owner(0), quantity: 2 });
    assert_eq!(step(&mut state, 0, Step::TryShared(wanted(5))).0, Reply::Tried(Grant::Held));
    assert_eq!((state.open.get(&owner(0)), state.check()), (Some(5), Ok(())));
    step(&mut state, 0, Step::Release);
    assert_eq!((state.open.get(&owner(0)), state.check()), (Some(2), Ok(())));
}

#[test]
fn order_that_raises_every_line_of_its_cart_needs_one_round() {
    let skus: Vec<_> = (0..150).map(|at| format!("sku-{at:03}")).collect();
    let skus: Vec<_> = skus.iter().map(String::as_str).collect();
    let messages = [1, 2].map(|quantity| {
        let mut world = stocked(skus.clone(), 2);
        let items = skus.iter().map(|sku| Leg { sku: (*sku).into(), quantity: 1 }).collect();
        let hold = reservation::Command::Hold(NewReservation { items, ttl_ms: 900_000 });
        world.ask::<Reservation>("res_1", &hold).expect("new");
        world.settle(Mood::Approve);
        place(&mut world, "ord_1", &skus, quantity, json!({"reservation": "res_1"}));
        let messages = count_messages(&mut world);
        assert_eq!((world.order("ord_1").status, world.verdict()), (Status::Confirmed, Ok(())));
        messages
    });
    // Each stock gets a take-over, a try and a commit.
    assert_eq!((messages[0] / skus.len(), messages[1]), (3, messages[0]));
}

#[test]
fn messages_of_a_raised_cart_that_must_wait_grow_with_its_lines_and_no_faster() {
    let per_line = [20, 200].map(|lines| {
        let skus: Vec<_> = (0..lines).map(|at| format!("sku-{at:03}")).collect();
        let skus: Vec<_> = skus.iter().map(String::as_str).collect();
        let mut world = World::new();
        for sku in &skus {
            world.supply(sku, &Command::Put { on_hand: 1, backorder_limit: 10 }).expect("put");
        }
        let items = skus.iter().map(|sku| Leg { sku: (*sku).into(), quantity: 1 }).collect();
        let hold = reservation::Command::Hold(NewReservation { items, ttl_ms: 900_000 });
        world.ask::<Reservation>("res_1", &hold).expect("new");
        world.settle(Mood::Approve);
        place(&mut world, "ord_1", &skus, 2, json!({"reservation": "res_1", "backorder": true}));
        let messages = count_messages(&mut world);
        assert_eq!(world.order("ord_1").status, Status::Backordered);
        assert!(skus.iter().all(|sku| world.levels(sku).backordered == 2));
        messages / lines
    });
    assert_eq!(per_line, [7, 7]);
}

#[test]
fn try_holds_finally_at_the_limit_of_tentative_owners() {
    let mut state = stock_with(1_000);
    for number in 0..TENTATIVE_MAX + 10 {
        assert_eq!(step(&mut state, number, Step::TryShared(wanted(1))), (Reply::Tried(Grant::Held), Vec::new()));
    }
    assert_eq!((state.open.len(), state.shelf.tentative.len()), (TENTATIVE_MAX + 10, TENTATIVE_MAX));
}

#[test]
fn refused_basket_gives_back_a_later_leg_that_it_holds_finally() {
    let mut world = stocked(["a"], 0);
    let mut crowded = stock_with(1_000);
    (0..TENTATIVE_MAX).for_each(|number| _ = step(&mut crowded, number, Step::TryShared(wanted(1))));
    world.kit.given_state::<Stock>("b", crowded);
    place(&mut world, "ord_last", &["a", "b"], 1, json!({}));
    world.settle(Mood::Approve);
    assert_eq!((world.order("ord_last").status, world.levels("b").reserved), (Status::Rejected, TENTATIVE_MAX as u64));
}

#[test]
fn full_line_refuses_tries_and_is_settled_in_bounded_steps() {
    let mut state = stock_with(1);
    step(&mut state, 0, Step::TryShared(wanted(1)));
    (1..=BACKORDERS_MAX).for_each(|number| _ = step(&mut state, number, Step::ClaimShared(wanted(1))));
    let late = BACKORDERS_MAX + 1;
    assert_eq!(step(&mut state, late, Step::ClaimShared(wanted(1))).1, [owner(late).wake()]);
    let refused = Reply::Tried(Grant::Refused(Refusal::TooManyReservations));
    assert_eq!(step(&mut state, late, Step::TryShared(wanted(1))).0, refused);

    let (_, effects) = decide(&mut state, Command::Commit(owner(0)));
    assert_eq!(effects[SERVE_BATCH_MAX..], [Effect::tell::<Stock>("a", &Command::Serve)]);
    (1..BACKORDERS_MAX / SERVE_BATCH_MAX).for_each(|_| _ = decide(&mut state, Command::Serve));
    assert!(state.shelf.claims.is_empty());
}

/// Every id and every quantity has its maximum size.
#[test]
fn state_stays_within_its_limit_with_any_share_of_claims() {
    const QUANTITY: u32 = 1_000_000;
    let owner = |number: usize| Owner::reservation(&format!("res_{number:0>60}"));
    for claims in [0, BACKORDERS_MAX] {
        let mut state = stock_with(1_000_000_000_000);
        let mut numbers = 0..;
        let mut add = |count: usize, event: &dyn Fn(Owner) -> Event| {
            numbers.by_ref().take(count).for_each(|number| Stock::evolve(&mut state, &event(owner(number))));
        };
        add(TENTATIVE_MAX, &|owner| Event::ReservedTentatively { owner, quantity: QUANTITY });
        add(RESERVATIONS_MAX - TENTATIVE_MAX - claims, &|owner| Event::Reserved { owner, quantity: QUANTITY });
        add(BACKORDERS_MAX - claims, &|owner| Event::Backordered { owner, quantity: QUANTITY, done: 1499 });
        let wanted = Wanted { leg: 1499, quantity: QUANTITY, may_wait: true };
        add(claims, &|owner| Event::Claimed(Claim { owner, wanted, kind: Kind::Exclusive }));
        add(RETURNS_REMEMBERED, &|owner| Event::Returned {
            order_id: "ord_1".into(),
            return_id: format!("{}_25", owner.id()),
            quantity: 1,
        });
        let bytes = wire::encode("state", &state).expect("encodes");
        assert!(bytes.len() < codec::STATE_BYTES_MAX, "{} bytes with {claims} claims", bytes.len());
        assert!(wire::decode::<State>("state", &bytes).expect("decodes") == state);
    }
}

#[test]
fn lost_reply_makes_the_owner_ask_again() {
    for skus in [&["a"][..], &["a", "b"]] {
        let mut world = stocked(["a", "b"], 1);
        place(&mut world, "ord_1", skus, 1, json!({}));
        world.kit.messages_mut().clear();
        let lost = crate::order::Command::StocksTried(vec![Grant::Lost; skus.len()]);
        world.ask::<Order>("ord_1", &lost).expect("accepted");
        world.settle(Mood::Approve);
        assert_eq!((world.order("ord_1").status, world.verdict()), (Status::Confirmed, Ok(())));
    }
}
