//! A seat: free, held, being paid, or sold.

use crate::wallet::{self, Wallet};
use quorate::{entity::EntityKey, prelude::*};
use serde::{Deserialize, Serialize};

/// The time for which a guest holds a seat, in milliseconds.
pub const HOLD_MS: u64 = 15 * 60 * 1000;
/// The price of every seat.
pub const PRICE: u64 = 40;
/// The name of the job that mails a [`Ticket`].
pub const SEND_TICKET: &str = "send-ticket";
const EXPIRY: &str = "expiry";

/// A seat. Its id is its number, such as `A-12`.
pub struct Seat;

/// The state of a seat, with the name of its guest.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "status", content = "guest", rename_all = "snake_case")]
pub enum State {
    /// Anybody can hold it.
    #[default]
    Free,
    /// Only this guest can buy it.
    Held(String),
    /// The guest's wallet has not answered yet.
    Paying(String),
    /// It is paid.
    Sold(String),
    /// It is paid, and the guest has the ticket.
    Ticketed(String),
}

/// A request of a guest, or a message of the app.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Command {
    /// Holds a free seat for this guest.
    Hold(String),
    /// Buys the seat that this guest holds.
    Buy(String),
    /// The time of the hold is over.
    Expire,
    /// The wallet has paid.
    Paid,
    /// The wallet has too little money.
    NotPaid,
    /// The ticket was sent.
    Mailed,
}

/// The reason why a seat refuses a command.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The seat is not free.
    #[error("the seat is taken")]
    Taken,
    /// The guest does not hold the seat.
    #[error("you do not hold this seat")]
    NotHeld,
    /// The name cannot be the id of a wallet.
    #[error("a guest's name has 1 to 255 visible ASCII characters, without `/`")]
    InvalidGuest,
    /// A message of the app does not fit the state.
    #[error("the seat does not wait for this message")]
    Unexpected,
}

/// The input of the job [`SEND_TICKET`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Ticket {
    /// The receiver.
    pub guest: String,
    /// The id of the seat.
    pub seat: String,
}

impl Entity for Seat {
    const TYPE: &'static str = "seat";
    type State = State;
    type Command = Command;
    // A seat is so small that each event is its next state.
    type Event = State;
    type Reply = State;
    type Rejection = Refusal;

    fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Self> {
        let becomes = |next: State| Decision::<Self>::accept(vec![next.clone()], next);
        let seat = context.id.to_owned();
        match (state, command) {
            (_, Command::Hold(guest)) if EntityKey::new(Wallet::TYPE, guest.as_str()).is_err() => {
                Decision::reject(Refusal::InvalidGuest)
            }
            (State::Free, Command::Hold(guest)) => becomes(State::Held(guest)).with(Effect::schedule::<Self>(
                EXPIRY,
                context.now_ms + HOLD_MS,
                &Command::Expire,
            )),
            (_, Command::Hold(_)) => Decision::reject(Refusal::Taken),
            (State::Held(holder), Command::Buy(guest)) if *holder == guest => becomes(State::Paying(guest))
                .with(Effect::cancel_schedule(EXPIRY))
                .with(Effect::tell::<Wallet>(holder, &wallet::Command::Charge { seat, amount: PRICE })),
            (_, Command::Buy(_)) => Decision::reject(Refusal::NotHeld),
            (State::Held(_), Command::Expire) | (State::Paying(_), Command::NotPaid) => becomes(State::Free),
            (State::Paying(guest), Command::Paid) => becomes(State::Sold(guest.clone())).with(Effect::job(
                SEND_TICKET,
                "ticket",
                Ticket { guest: guest.clone(), seat },
            )),
            (State::Sold(guest), Command::Mailed) => becomes(State::Ticketed(guest.clone())),
            _ => Decision::reject(Refusal::Unexpected),
        }
    }

    fn evolve(state: &mut State, next: &State) {
        state.clone_from(next);
    }

    fn task_finished(outcome: TaskOutcome) -> Option<Command> {
        // A job that is given up leaves a dead letter, which an operator can retry.
        outcome.read::<()>().ok().map(|()| Command::Mailed)
    }
}
