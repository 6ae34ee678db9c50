//! The entities in virtual time. Each random seed orders the effects differently, and lets jobs fail or run twice.

use booking::{
    seat::{Command, HOLD_MS, PRICE, Refusal, SEND_TICKET, Seat, State, Ticket},
    wallet::{self, Wallet},
};
use quorate::{
    prelude::*,
    testing::{World, explore},
};
use std::time::Duration;

const HOLD: Duration = Duration::from_millis(HOLD_MS);

/// A world in which Ada has this much money.
fn world(seed: u64, money: u64) -> World {
    let send_ticket = |_: TaskContext, _: Ticket| Ok(());
    let mut world = World::new(seed).entity::<Seat>().entity::<Wallet>().task_handler(SEND_TICKET, send_ticket);
    world.ask::<Wallet>("ada", wallet::Command::TopUp(money)).expect("the wallet has room");
    world
}

fn ada() -> String {
    "ada".into()
}

#[test]
fn hold_keeps_others_away_until_it_expires() {
    let mut world = world(0, PRICE);
    world.ask::<Seat>("A-12", Command::Hold(ada())).expect("free");
    world.advance(HOLD - Duration::from_millis(1));
    assert_eq!(world.ask::<Seat>("A-12", Command::Hold("bob".into())), Err(AskError::Rejected(Refusal::Taken)));
    assert_eq!(world.ask::<Seat>("A-12", Command::Buy("bob".into())), Err(AskError::Rejected(Refusal::NotHeld)));
    world.advance(Duration::from_millis(1));
    assert_eq!(world.state::<Seat>("A-12"), State::Free);
    assert_eq!(world.ask::<Seat>("A-12", Command::Buy(ada())), Err(AskError::Rejected(Refusal::NotHeld)));
}

#[test]
fn guest_without_a_valid_name_holds_nothing() {
    let held = world(0, 0).ask::<Seat>("A-12", Command::Hold("a/b".into()));
    assert_eq!(held, Err(AskError::Rejected(Refusal::InvalidGuest)));
}

#[test]
fn money_for_two_seats_buys_two_of_three() {
    explore(0..100, |seed| {
        let mut world = world(seed, 2 * PRICE + 1);
        let seats = ["A-1", "A-2", "A-3"];
        for seat in seats {
            world.ask::<Seat>(seat, Command::Hold(ada())).expect("free");
            world.ask::<Seat>(seat, Command::Buy(ada())).expect("held");
        }
        world.run_until_idle();
        let count = |state: State| seats.iter().filter(|seat| world.state::<Seat>(seat) == state).count();
        assert_eq!((count(State::Ticketed(ada())), count(State::Free)), (2, 1));
        assert_eq!(world.state::<Wallet>("ada"), 1);
        assert_eq!(world.rejections(), [""; 0], "no timer or tell comes too late");
    });
}
