use booking::wallet::{Command::TopUp, Wallet};
use quorate::prelude::*;
use std::time::Duration;

async fn top_up(cluster: &Cluster) -> anyhow::Result<()> {
    let wallet = cluster.entity::<Wallet>("ada");
    let balance = wallet.ask_once("request-17", TopUp(100)).await?;

    let now = wallet.state(Consistency::Linearizable).await?;
    let unchanged = AskOptions { if_version: Some(now.version), ..AskOptions::default() };
    let answer = wallet.ask_once_with("request-18", TopUp(5), unchanged).await?; // reply, version, replayed, receipt

    // A `Vec` of up to 100 events after version 0, oldest first.
    for recorded in wallet.history(0, 100, Consistency::Local).await? {
        let (version, at_ms, event) = (recorded.sequence, recorded.at_ms, recorded.event);
    }
    let later = wallet.changed(now.version, Duration::from_secs(5)).await?; // committed, but not linearizable
    let news = wallet.new_events(now.version, 100, Duration::from_secs(5)).await?;
    Ok(())
}
