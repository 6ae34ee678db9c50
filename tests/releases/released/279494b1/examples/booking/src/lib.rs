//! Seat booking: a guest holds a seat, pays from a wallet, and gets a ticket by e-mail.
//!
//! ```text
//! Hold ─▶ seat ── timer ─▶ Expire
//! Buy ──▶ seat ── Charge ─▶ wallet ── Paid or NotPaid ─▶ seat ── job "send-ticket" ─▶ Mailed
//! ```

mod routes;
pub mod seat;
pub mod wallet;

pub use routes::routes;

use quorate::prelude::*;
use seat::{Seat, Ticket};
use wallet::Wallet;

/// The entities and the job of this app.
pub fn app() -> impl App {
    quorate::app(|builder| builder.entity::<Seat>().entity::<Wallet>().task_handler(seat::SEND_TICKET, send_ticket))
}

/// Writes the mail to the log. A job may run twice, so a real mail service would get the key, too.
async fn send_ticket(context: TaskContext, ticket: Ticket) -> Result<(), TaskError> {
    tracing::info!(key = context.idempotency_key, to = ticket.guest, seat = ticket.seat, "here is your ticket");
    Ok(())
}
