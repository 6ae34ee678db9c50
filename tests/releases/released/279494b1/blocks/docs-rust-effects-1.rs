use booking::{seat::{Command, Seat, State, Ticket}, wallet::{self, Wallet}};
use quorate::prelude::*;

fn sell(guest: String, context: &Context<'_>) -> Decision<Seat> {
    let seat = context.id.to_owned();
    Decision::accept(vec![State::Sold(guest.clone())], State::Sold(guest.clone()))
        .with(Effect::tell::<Wallet>(&guest, &wallet::Command::Charge { seat: seat.clone(), amount: 40 }))
        .with(Effect::schedule::<Seat>("expiry", context.now_ms + 60_000, &Command::Expire))
        .with(Effect::job("send-ticket", "ticket", Ticket { guest, seat }))
}
