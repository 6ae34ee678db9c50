//! Standalone payments with random requests, gateway answers and times. Each payment ends, and the
//! gateway's own record agrees with it.

use super::{
    gateway::Mood,
    payments::{VALID_MS, ask, captured, create, refund, state, usd},
    world::World,
};
use crate::payment::{Ask, Status};
use proptest::{collection::vec, prelude::*};

/// One thing that happens to a payment.
#[derive(Debug, Clone)]
enum Step {
    Ask(Ask),
    /// Delivers one message, if there is one.
    Deliver(usize, Mood),
    Wait(u64),
}

fn step() -> impl Strategy<Value = Step> {
    let mood = prop_oneof![
        6 => Just(Mood::Approve),
        1 => Just(Mood::Lose),
        1 => Just(Mood::Away),
        1 => Just(Mood::Decline("card_declined")),
        1 => Just(Mood::Decline("authorization_expired")),
    ];
    let amount = prop_oneof![1 => Just(None), 4 => (1..700i64).prop_map(|amount| Some(usd(amount)))];
    let ask = prop_oneof![
        3 => amount.clone().prop_map(|amount| Ask::Capture { amount }),
        1 => Just(Ask::Void),
        6 => amount.prop_map(|amount| Ask::Refund { amount }),
    ];
    prop_oneof![
        4 => ask.prop_map(Step::Ask),
        8 => (any::<usize>(), mood).prop_map(|(at, mood)| Step::Deliver(at, mood)),
        1 => (0..VALID_MS * 2).prop_map(Step::Wait),
        1 => (0..20_000u64).prop_map(Step::Wait),
    ]
}

/// Some messages are delivered twice, as a runtime without receipts would do.
fn carry_out(world: &mut World, steps: Vec<Step>) {
    for step in steps {
        match step {
            Step::Ask(wanted) => {
                let before = state(world).clone();
                if ask(world, wanted).is_err() {
                    assert_eq!(state(world), &before, "a rejection changes nothing");
                }
            }
            Step::Deliver(at, mood) if !world.kit.messages().is_empty() => {
                let at = at % world.kit.messages().len();
                let message = world.kit.messages()[at].clone();
                if message.task().is_some() && mood == Mood::Lose {
                    world.kit.messages_mut().push(message);
                }
                world.deliver(at, mood);
            }
            Step::Deliver(..) => {}
            Step::Wait(ms) => world.advance(ms),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 600, ..ProptestConfig::default() })]

    /// The gateway's own record, by key, agrees to the unit. The gateway checks that each key stands for
    /// one operation. The world checks the transition table and the sums on every event.
    #[test]
    fn every_payment_ends_and_the_gateways_books_agree(capture: bool, steps in vec(step(), 1..60)) {
        let mut world = World::new();
        create(&mut world, 1000, capture);
        carry_out(&mut world, steps);
        world.run_to_the_end();
        prop_assert_eq!(world.verdict(), Ok(()));
        let last = state(&world).status;
        prop_assert!(last == Status::Captured || last.allowed().is_empty(), "it is still {}", last);
        let operations = world.gateway.ledger.operations.values();
        let captures = operations.filter(|done| done.request.path.ends_with("/capture") && done.status == 200);
        prop_assert!(captures.count() <= 1, "captured once at most");
    }
}

/// Proves that the checker can fail: a refund that the payment does not know of is an error.
#[test]
fn a_double_refund_is_noticed() {
    let mut world = captured();
    refund(&mut world, 300).expect("captured");
    world.run_to_the_end();
    assert_eq!(world.verdict(), Ok(()));
    world.gateway.ledger.intents.get_mut("pi_1").expect("authorized").refunded += 300;
    assert!(world.verdict().expect_err("not balanced").contains("pay_1"));
}
