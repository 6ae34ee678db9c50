//! The card gateway of the test world. Each answer depends on the mood with which it is asked.

use crate::gateway::{
    attempt_through,
    messages::{GatewayRequest, GatewayResponse, Operation},
};
use quorate_test_gateway::{Ledger, Request};

#[derive(Default)]
pub struct Gateway {
    pub ledger: Ledger,
}

/// The behaviour of the gateway for one job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mood {
    Approve,
    Decline(&'static str),
    /// Performs the operation, but every answer is lost until the retries are used up.
    Lose,
    /// Does nothing until the retries are used up.
    Away,
    /// Requires the customer to confirm, who has not done so yet.
    Unconfirmed,
}

/// The state of a payment at the gateway, in minor units.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Balance {
    /// Held on the card, neither captured nor released.
    pub held: i64,
    pub captured: i64,
    pub refunded: i64,
}

impl Gateway {
    pub fn run(&mut self, request: &GatewayRequest, mood: Mood) -> Result<GatewayResponse, String> {
        if mood == Mood::Away {
            return Err("connection refused".into());
        }
        let decline = if let Mood::Decline(reason) = mood { Some(reason) } else { None };
        self.ledger.requires_action = mood == Mood::Unconfirmed;
        if request.operation == Operation::Query && mood != Mood::Unconfirmed {
            self.ledger.confirm(request.payment_id(), decline.map_or(Ok(()), Err));
        }
        let response = attempt_through(request, |call| {
            let is_query = request.operation == Operation::Query;
            let call = Request::read(is_query, &call.path, Some(&request.key), &call.form.into_body());
            let call = call.expect("a request that a gateway can read");
            let (status, answer) = match decline {
                Some(reason) => self.ledger.decline(&call, reason),
                None => self.ledger.carry_out(&call),
            };
            (status, answer.to_string().into())
        });
        assert_eq!(self.ledger.offences, Vec::<String>::new());
        if mood == Mood::Lose { Err("timed out".into()) } else { response.map_err(|error| error.to_string()) }
    }

    pub fn balance(&self, payment_id: &str) -> Balance {
        let mut balance = Balance::default();
        for intent in self.ledger.intents.values().filter(|intent| intent.payment_id == payment_id) {
            balance.held += intent.held();
            balance.captured += intent.captured.unwrap_or(0);
            balance.refunded += intent.refunded;
        }
        balance
    }
}
