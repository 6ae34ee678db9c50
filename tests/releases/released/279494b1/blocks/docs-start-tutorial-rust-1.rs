// src/concert.rs
use quorate::prelude::*;
use serde::{Deserialize, Serialize};

const SEATS: u32 = 10;

pub struct Concert;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Sales {
    sold: u32,
}

/// A command is a request, which the entity may reject.
#[derive(Clone, Serialize, Deserialize)]
pub struct Buy {
    tickets: u32,
}

/// An event is a fact, which the cluster stores.
#[derive(Clone, Serialize, Deserialize)]
pub struct Sold {
    tickets: u32,
}

impl Entity for Concert {
    const TYPE: &'static str = "concert";
    type State = Sales;
    type Command = Buy;
    type Event = Sold;
    type Reply = Sales;
    type Rejection = String;

    fn decide(sales: &Sales, Buy { tickets }: Buy, _: &Context<'_>) -> Decision<Self> {
        let left = SEATS - sales.sold;
        if tickets > left {
            return Decision::reject(format!("only {left} tickets are left"));
        }
        Decision::accept(vec![Sold { tickets }], Sales { sold: sales.sold + tickets })
    }

    fn evolve(sales: &mut Sales, event: &Sold) {
        sales.sold += event.tickets;
    }
}
