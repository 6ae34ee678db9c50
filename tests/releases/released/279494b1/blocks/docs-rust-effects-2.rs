use booking::{seat::{Command, Seat}, wallet::Wallet};
use quorate::prelude::*;
use std::time::Duration;

async fn ask_and_wait(seat: EntityRef<Seat>, command: Command) -> anyhow::Result<()> {
    // Waits up to 5 s until the seat is not in progress, and its tells to wallets have taken effect.
    let settling = seat.ask_and_settle(command, AskOptions::default(), Wallet::TYPE, Duration::from_secs(5)).await?;
    let (reply, later_events) = (settling.answer.reply, settling.events);
    Ok(())
}
