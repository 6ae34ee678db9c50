//! The money of one guest.

use crate::seat::{self, Seat};
use quorate::prelude::*;
use serde::{Deserialize, Serialize};

/// A wallet. Its id is the name of its guest, and its state is the balance.
pub struct Wallet;

/// A change of the balance.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Command {
    /// Adds this amount.
    TopUp(u64),
    /// Pays for a seat if the balance allows it, and tells the seat.
    Charge {
        /// The id of the seat.
        seat: String,
        /// The price.
        amount: u64,
    },
}

/// A change that was made.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Event {
    /// This amount was added.
    ToppedUp(u64),
    /// This amount was paid.
    Charged(u64),
}

/// The balance would overflow.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, thiserror::Error)]
#[error("the wallet is full")]
pub struct Full;

impl Entity for Wallet {
    const TYPE: &'static str = "wallet";
    type State = u64;
    type Command = Command;
    type Event = Event;
    type Reply = u64;
    type Rejection = Full;

    fn decide(balance: &u64, command: Command, _: &Context<'_>) -> Decision<Self> {
        match command {
            Command::TopUp(amount) => match balance.checked_add(amount) {
                Some(sum) => Decision::accept(vec![Event::ToppedUp(amount)], sum),
                None => Decision::reject(Full),
            },
            Command::Charge { seat, amount } => match balance.checked_sub(amount) {
                Some(rest) => Decision::accept(vec![Event::Charged(amount)], rest)
                    .with(Effect::tell::<Seat>(seat, &seat::Command::Paid)),
                // A rejection has no effects, so the seat would never learn of it.
                None => Decision::reply(*balance).with(Effect::tell::<Seat>(seat, &seat::Command::NotPaid)),
            },
        }
    }

    fn evolve(balance: &mut u64, event: &Event) {
        match event {
            Event::ToppedUp(amount) => *balance += amount,
            Event::Charged(amount) => *balance -= amount,
        }
    }
}
