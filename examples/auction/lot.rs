//! The entity that takes the bids.

use quorate::prelude::*;
use serde::{Deserialize, Serialize};

/// The only lot of this auction.
pub const ID: &str = "clock";

/// Its state is the highest amount.
pub struct Lot;

#[derive(Clone, Serialize, Deserialize)]
pub struct Bid {
    pub bidder: String,
    pub amount: u32,
}

#[quorate::entity(name = "lot")]
impl Lot {
    fn bid(lot: &mut Draft<Self>, bid: Bid) -> Result<(), String> {
        if bid.amount <= lot.state {
            return Err(format!("Bid more than {}.", lot.state));
        }
        lot.emit(bid);
        Ok(())
    }

    fn evolve(highest: &mut u32, bid: &Bid) {
        *highest = bid.amount;
    }
}
