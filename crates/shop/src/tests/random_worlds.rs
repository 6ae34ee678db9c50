//! Random worlds: many orders at once, messages in random order, a gateway that fails at random,
//! cancellations, clock jumps, carts that change, and people who change or remove the stock. Every world must end in a consistent
//! state.

use super::{gateway::Mood, new_order, sagas, world::World};
use crate::{
    gateway::messages::{GatewayRequest, Operation},
    order::{self, NewOrder, Order, Status, model::Terms},
    reservation::{self, NewReservation, Reservation},
    stock::{self, Leg, Setting, Supply, Units},
    stored::reserving::without_asks::in_batch,
};
use proptest::prelude::*;
use quorate_entity::Published as _;
use std::collections::BTreeSet;

const SKUS: [&str; 4] = ["apple", "bread", "cheese", "unlisted"];

/// SplitMix64 (Steele, Lea, Flood 2014): the only source of randomness of a world.
struct Dice(u64);

impl Dice {
    fn roll(&mut self, sides: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (z ^ (z >> 31)) % sides
    }

    fn mood(&mut self) -> Mood {
        match self.roll(20) {
            0 => Mood::Lose,
            1 => Mood::Away,
            2 => Mood::Decline("card_declined"),
            3 => Mood::Decline("authorization_expired"),
            4 | 5 => Mood::Unconfirmed,
            _ => Mood::Approve,
        }
    }
}

/// A world after `steps` random actions. Some work is still in progress.
fn busy_world(seed: u64, steps: usize) -> World {
    upgraded_world(seed, steps, 0)
}

/// Like [`busy_world`]. The first `old_steps` actions happen while a member cannot store asks.
fn upgraded_world(seed: u64, steps: usize, old_steps: usize) -> World {
    let mut world = World::new();
    let mut dice = Dice(seed);
    // In some worlds, the gateway fails often.
    let bad_day = dice.roll(4) == 0;
    for sku in &SKUS[..3] {
        let setting = Setting { units: Some(Units::OnHand(dice.roll(30))), backorder_limit: None, create: true };
        world.supply(sku, &stock::Command::Supply(Supply::Set(setting))).expect("nothing is reserved yet");
    }
    for step in 0..steps {
        let has_asks = step >= old_steps;
        world.kit.store_asks(has_asks);
        match dice.roll(60) {
            17..=19 if !has_asks => order_cart(&mut world, &mut dice),
            0..=3 => place(&mut world, &mut dice, None),
            4 => reserve(&mut world, &mut dice),
            5 => cancel(&mut world, &mut dice),
            6 => change_stock(&mut world, &mut dice),
            7 => world.advance(dice.roll(400)),
            8 => world.advance(dice.roll(2 * order_ttl())),
            9 | 10 => end_reservation(&mut world, &mut dice),
            11..=13 => fulfill(&mut world, &mut dice),
            14 | 15 => take_back(&mut world, &mut dice),
            16 => repeat(&mut world, &mut dice),
            17..=19 => change_cart(&mut world, &mut dice),
            20 => remove_sku(&mut world, &mut dice),
            _ => deliver(&mut world, &mut dice, bad_day),
        }
        sagas::under_way(&world);
    }
    world
}

fn order_ttl() -> u64 {
    new_order(&[("apple", 1)]).reservation_ttl_ms
}

fn place(world: &mut World, dice: &mut Dice, reservation: Option<String>) {
    let id = format!("ord_{}", world.kit.states::<Order>().len());
    let lines: Vec<_> = (0..=dice.roll(3))
        .map(|_| {
            let sku = SKUS[if dice.roll(12) == 0 { 3 } else { dice.roll(3) as usize }];
            (sku, 1 + dice.roll(4) as i64)
        })
        .collect();
    let order = Box::new(NewOrder { backorder: dice.roll(3) == 0, ..new_order(&lines) });
    let command = if reservation.is_some() {
        let terms = Terms { is_batched: true, reservation, ..Terms::default() };
        order::Command::PlaceAllLines(order, Box::default(), Box::new(terms))
    } else if dice.roll(2) == 0 {
        in_batch(order::Command::Place(order))
    } else {
        order::Command::Place(order)
    };
    world.ask::<Order>(&id, &command).expect("a new id");
}

fn cart_items(dice: &mut Dice) -> Vec<Leg> {
    (0..=dice.roll(3))
        .map(|_| Leg { sku: SKUS[dice.roll(3) as usize].to_owned(), quantity: 1 + dice.roll(4) as u32 })
        .collect()
}

/// One of the last two reservations, because older ones have usually ended.
fn recent_cart(world: &World, dice: &mut Dice) -> Option<String> {
    let last = (world.kit.states::<Reservation>().len() as u64).checked_sub(1)?;
    Some(format!("res_{}", last.saturating_sub(dice.roll(2))))
}

fn reserve(world: &mut World, dice: &mut Dice) {
    let id = format!("res_{}", world.kit.states::<Reservation>().len());
    let wanted = NewReservation { items: cart_items(dice), ttl_ms: 1000 + dice.roll(order_ttl()) };
    let hold = if dice.roll(2) == 0 { reservation::Command::Hold } else { reservation::Command::HoldAll };
    world.ask::<Reservation>(&id, &hold(wanted)).expect("a new id");
}

fn order_cart(world: &mut World, dice: &mut Dice) {
    if let Some(id) = recent_cart(world, dice) {
        place(world, dice, Some(id));
    }
}

fn change_cart(world: &mut World, dice: &mut Dice) {
    let Some(id) = recent_cart(world, dice) else { return };
    let before = world.reservation(&id).clone();
    if let Err(rejection) = world.ask::<Reservation>(&id, &reservation::Command::Change { items: cart_items(dice) }) {
        assert!(["illegal-transition", "change-in-progress"].contains(&rejection.code()), "{rejection:?}");
        assert_eq!(world.reservation(&id), &before, "a rejection changes nothing");
    } else if dice.roll(4) == 0 {
        place(world, dice, Some(id));
    }
}

/// Removes a SKU unless it is in use, and usually creates it again.
fn remove_sku(world: &mut World, dice: &mut Dice) {
    let sku = SKUS[dice.roll(3) as usize];
    match world.supply(sku, &stock::Command::Remove) {
        Err(rejection) if rejection != stock::Rejection::NotFound => assert_eq!(rejection.code(), "in-use"),
        _ if dice.roll(4) == 0 => {}
        _ => _ = world.put_stock(sku, dice.roll(30)).expect("a removed SKU has no reservations"),
    }
}

fn end_reservation(world: &mut World, dice: &mut Dice) {
    let Some(last) = (world.kit.states::<Reservation>().len() as u64).checked_sub(1) else { return };
    let id = format!("res_{}", dice.roll(last + 1));
    let command = match dice.roll(4) {
        0 => reservation::Command::Release,
        1 => reservation::Command::Extend { ttl_ms: dice.roll(order_ttl()) },
        _ => reservation::Command::Commit,
    };
    let before = world.reservation(&id).clone();
    if let Err(rejection) = world.ask::<Reservation>(&id, &command) {
        assert_eq!(rejection.code(), "illegal-transition");
        assert_eq!(world.reservation(&id), &before, "a rejection changes nothing");
    }
}

fn cancel(world: &mut World, dice: &mut Dice) {
    let Some(at) = (world.kit.states::<Order>().len() as u64).checked_sub(1) else { return };
    let id = format!("ord_{}", dice.roll(at + 1));
    let before = world.order(&id).clone();
    let cancelled = world.ask::<Order>(&id, &order::Command::Cancel { reason: "changed my mind".into() });
    if let Err(rejection) = cancelled {
        assert_eq!(rejection.code(), "illegal-transition");
        assert_eq!(world.order(&id), &before, "a rejection changes nothing");
    }
}

fn fulfill(world: &mut World, dice: &mut Dice) {
    ship(world, dice, |items| order::Command::Fulfill { items, tracking: None });
}

fn take_back(world: &mut World, dice: &mut Dice) {
    ship(world, dice, |items| order::Command::Return { items, reason: None });
}

/// Ships everything that is left of an order, or some units of one of its SKUs.
fn ship(world: &mut World, dice: &mut Dice, command: impl FnOnce(Vec<Leg>) -> order::Command) {
    let Some(last) = (world.kit.states::<Order>().len() as u64).checked_sub(1) else { return };
    let id = format!("ord_{}", dice.roll(last + 1));
    let before = world.order(&id).clone();
    let mut items = Vec::new();
    if dice.roll(3) > 0 && !before.reservations.is_empty() {
        let leg = &before.reservations[dice.roll(before.reservations.len() as u64) as usize];
        items.push(Leg { sku: leg.sku.clone(), quantity: 1 + dice.roll(u64::from(leg.quantity)) as u32 });
    }
    if let Err(rejection) = world.ask::<Order>(&id, &command(items)) {
        assert!(["illegal-transition", "more-than-left"].contains(&rejection.code()), "{rejection:?}");
        assert_eq!(world.order(&id), &before, "a rejection changes nothing");
    }
}

fn repeat(world: &mut World, dice: &mut Dice) {
    if !world.kit.messages().is_empty() {
        world.repeat(dice.roll(world.kit.messages().len() as u64) as usize);
    }
}

fn change_stock(world: &mut World, dice: &mut Dice) {
    let sku = SKUS[dice.roll(3) as usize];
    let command = match dice.roll(2) {
        0 => stock::Command::Put { on_hand: dice.roll(30), backorder_limit: dice.roll(20) },
        _ => stock::Command::Adjust { delta: dice.roll(20) as i64 - 10, reason: "counted".into() },
    };
    // This may be refused because of reserved units.
    let _ = world.supply(sku, &command);
}

fn deliver(world: &mut World, dice: &mut Dice, bad_day: bool) {
    let under_way = world.kit.messages().len() as u64;
    if under_way == 0 {
        return world.advance(dice.roll(20));
    }
    let at = dice.roll(under_way) as usize;
    let request = world.kit.messages()[at].task().map(|task| GatewayRequest::decode(&task.payload).expect("decodes"));
    let is_void = request.is_some_and(|request| request.operation == Operation::Void);
    let mood = if bad_day && dice.roll(3) > 0 {
        Mood::Away
    } else if is_void && dice.roll(3) == 0 {
        // Voids are too rare to meet this mood often enough by chance.
        Mood::Decline("authorization_expired")
    } else {
        dice.mood()
    };
    world.deliver(at, mood);
    world.advance(dice.roll(3));
}

/// The gateway works again, all messages are delivered in random order, and operators handle what needs attention.
fn finish(world: &mut World, seed: u64) {
    let mut dice = Dice(!seed);
    for _ in 0..10 {
        while !world.kit.messages().is_empty() {
            let at = dice.roll(world.kit.messages().len() as u64) as usize;
            world.deliver(at, Mood::Approve);
        }
        world.run_to_the_end();
        let orders = world.kit.states::<Order>();
        let stuck = orders.iter().filter(|(_, state)| state.status == Status::NeedsAttention);
        let stuck: Vec<_> = stuck.map(|(id, _)| (*id).to_owned()).collect();
        let waiting = orders.values().any(|state| state.status == Status::Backordered);
        if stuck.is_empty() && !waiting {
            return;
        }
        // All stock that is waited for arrives.
        for sku in SKUS[..3].iter().filter(|_| waiting) {
            let plenty = stock::Command::Adjust { delta: 100_000, reason: "delivery".into() };
            if world.levels(sku).listed {
                world.supply(sku, &plenty).expect("there is room");
            }
        }
        for id in stuck {
            let again = order::Command::Cancel { reason: "operator".into() };
            world.ask::<Order>(&id, &again).expect("needs_attention can be tried again");
        }
    }
}

fn ends_well(seed: u64, steps: usize, old_steps: usize) -> Result<(), TestCaseError> {
    let mut world = upgraded_world(seed, steps, old_steps);
    finish(&mut world, seed);
    prop_assert_eq!(world.verdict(), Ok(()), "upgraded_world({}, {}, {})", seed, steps, old_steps);
    prop_assert_eq!(sagas::under_way(&world), [], "upgraded_world({}, {}, {})", seed, steps, old_steps);
    Ok(())
}

// Several tests can run at the same time. These take about equally long.
proptest! {
    #![proptest_config(ProptestConfig { cases: 100, ..ProptestConfig::default() })]

    #[test]
    fn every_short_world_ends_well(seed: u64, steps in 1..600usize) {
        ends_well(seed, steps, 0)?;
    }

    /// About a third of these worlds never get asks.
    #[test]
    fn every_world_with_an_upgrade_ends_well(seed: u64, steps in 200..500usize, old_steps in 1..500usize) {
        ends_well(seed, steps, old_steps)?;
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, ..ProptestConfig::default() })]

    #[test]
    fn every_long_world_ends_well(seed: u64, steps in 600..800usize) {
        ends_well(seed, steps, 0)?;
    }
}

#[test]
fn random_worlds_visit_every_status_the_saga_drives() {
    let (mut visited, mut undone_money, mut held) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    let (mut cart_events, mut removals) = (BTreeSet::new(), 0);
    for seed in 0..60 {
        let mut world = busy_world(seed, 700);
        finish(&mut world, seed);
        assert_eq!(world.verdict(), Ok(()), "busy_world({seed}, 700)");
        for id in world.kit.states::<Order>().into_keys() {
            let mut state = order::OrderState::default();
            for fact in &world.kit.events::<Order>(id) {
                <Order as quorate_entity::Entity>::evolve(&mut state, fact);
                visited.insert(state.status.name());
                undone_money.insert(format!("{:?}", state.payment));
            }
        }
        held.extend(world.kit.states::<Reservation>().values().map(|state| state.status.name()));
        let events = world.kit.states::<Reservation>().into_keys().flat_map(|id| world.kit.events::<Reservation>(id));
        cart_events.extend(events.filter_map(|event| Some(Reservation::event(&event)?.0)));
        removals += world.removed.len();
    }
    for event in ["changed", "change_refused", "change_abandoned", "hand_over_delayed"] {
        assert!(cart_events.contains(event), "{event} was never seen: {cart_events:?}");
    }
    assert!(removals >= 10, "only {removals} SKUs were removed");
    assert_eq!(held, BTreeSet::from(["committed", "expired", "rejected", "released"]));
    let expected = [
        "authorized",
        "backordered",
        "cancelled",
        "compensating",
        "confirmed",
        "expired",
        "fulfilled",
        "needs_attention",
        "partially_fulfilled",
        "partially_returned",
        "pending",
        "rejected",
        "reserved",
        "returned",
    ];
    assert_eq!(visited, BTreeSet::from(expected));
    for money in ["Declined", "Voided", "Refunded", "Refunding", "PartiallyRefunded", "Unknown", "AuthorizationExpired"]
    {
        assert!(undone_money.contains(money), "{money} was never seen: {undone_money:?}");
    }
}

/// Proves that the checker can fail: without one effect, the verdict says what is missing.
#[test]
fn a_lost_effect_is_noticed() {
    let mut noticed = 0;
    let worlds = (0..400).map(|seed| (seed, busy_world(seed, 300)));
    for (seed, mut world) in worlds.filter(|(_, world)| !world.kit.messages().is_empty()).take(40) {
        world.kit.messages_mut().remove(0);
        finish(&mut world, seed);
        // A lost query or expiry notice does no harm: nothing waits for it.
        if world.verdict().is_err() {
            noticed += 1;
        }
    }
    assert!(noticed >= 20, "only {noticed} of 40 losses were noticed");
}

/// Proves that the checker can fail: a charge that the payment does not know of is an error.
#[test]
fn a_double_charge_is_noticed() {
    let mut world = World::new();
    world.put_stock("apple", 5).expect("put");
    let place = order::Command::Place(Box::new(new_order(&[("apple", 1)])));
    world.ask::<Order>("ord_1", &place).expect("placed");
    world.run_to_the_end();
    assert_eq!(world.verdict(), Ok(()));
    let second = world.gateway.ledger.intents["pi_1"].clone();
    world.gateway.ledger.intents.insert("pi_2".into(), second);
    let verdict = world.verdict().expect_err("not balanced");
    assert!(verdict.contains("ord_1 is confirmed"), "{verdict}");
}
