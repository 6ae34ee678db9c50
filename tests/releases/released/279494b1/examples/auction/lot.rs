//! The entity that takes the bids.

use quorate::prelude::*;
use serde::{Deserialize, Serialize};

/// The only lot of this auction.
pub const ID: &str = "clock";

pub struct Lot;

#[derive(Clone, Serialize, Deserialize)]
pub struct Bid {
    pub bidder: String,
    pub amount: u32,
}

impl Entity for Lot {
    const TYPE: &'static str = "lot";
    /// The highest amount.
    type State = u32;
    type Command = Bid;
    type Event = Bid;
    type Reply = ();
    type Rejection = String;

    fn decide(highest: &u32, bid: Bid, _: &Context<'_>) -> Decision<Self> {
        if bid.amount <= *highest {
            return Decision::reject(format!("Bid more than {highest}."));
        }
        Decision::accept(vec![bid], ())
    }

    fn evolve(highest: &mut u32, bid: &Bid) {
        *highest = bid.amount;
    }
}
