//! examples/auction as three processes: in Chromium, and under its own `chaos`.

use crate::{
    browser::Browser,
    harness::{PATIENCE, free_ports, run, wait_until},
    support::examples::example,
};
use quorate_chaos::local::Node;
use serde_json::json;
use std::process::Command;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
    sync::watch,
};

/// Sends each client the first `count` bids, and later ones as `count` grows.
async fn serve_feed(listener: TcpListener, count: watch::Receiver<u32>) {
    while let Ok((client, _)) = listener.accept().await {
        tokio::spawn(send_bids(client, count.clone()));
    }
}

async fn send_bids(client: TcpStream, mut count: watch::Receiver<u32>) -> anyhow::Result<()> {
    let mut client = BufReader::new(client);
    client.read_line(&mut String::new()).await?;
    for number in 1.. {
        count.wait_for(|count| *count >= number).await?;
        client.write_all(format!("{}\n", json!({"bidder": "room", "amount": 10 * number})).as_bytes()).await?;
    }
    Ok(())
}

#[tokio::test]
async fn page_shows_every_bid_once_through_a_kill() {
    let binary = example("auction").await;
    let dir = tempfile::tempdir().unwrap();
    let addresses: Vec<_> = free_ports(7).iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let feed = &addresses[6];
    let nodes = [0, 1, 2].map(|number: usize| {
        let name = format!("n{number}");
        let mut node = Node::new(&name, dir.path().join(&name), &addresses[number + 3], &addresses[number]);
        node.options = vec!["--seeds".into(), addresses[3..6].join(",")];
        std::fs::create_dir(&node.dir).unwrap();
        let mut command = Command::new(&binary);
        command.env("FEED", feed);
        node.start(command, &[]).unwrap();
        node
    });
    let urls = nodes.each_ref().map(|node| &node.url);
    for node in &nodes {
        node.ready_within(PATIENCE).await.unwrap();
    }

    // The feed is not there yet.
    wait_until("the command shows the error", PATIENCE, || async {
        let output = run(&["actors", "--failed", "--url", urls[0]]).await;
        String::from_utf8_lossy(&output.stdout).contains("it cannot start: Connection refused")
    })
    .await;
    let mut browser = Browser::open(&format!("{}/console", urls[0])).await;
    browser.visit("supervision").await;
    browser.read("floor/clock").await;
    browser.read("Connection refused").await;

    let (count, counted) = watch::channel(2);
    tokio::spawn(serve_feed(TcpListener::bind(feed).await.unwrap(), counted));
    browser.read("Running").await;
    assert_eq!(browser.errors, [""; 0]);
    browser.close().await;
    let holder: usize = nodes[0].get("/floor").await.unwrap().text()[1..].parse().unwrap();
    let mut browser = Browser::open(urls[holder]).await;
    browser.read("20 by room").await;
    browser.fill("Name", "<b>Ada</b>").await;
    browser.fill("Amount", "25").await;
    browser.press("Bid").await;
    browser.read("25 by").await;

    count.send_replace(4);
    nodes[holder].kill9();
    count.send_replace(5);
    browser.read("50 by room").await;
    let bids = "50 by room 40 by room 30 by room 25 by <b>Ada</b> 20 by room 10 by room";
    assert_eq!(browser.evaluate("textOf('ol')").await, bids);
    assert_eq!(browser.errors, [""; 0]);
    browser.close().await;
}

#[tokio::test]
async fn rolling_restart_fails_no_request_to_the_singleton() {
    let report = tempfile::tempdir().unwrap();
    let mut chaos = tokio::process::Command::new(example("auction").await);
    chaos.env("FEED", format!("127.0.0.1:{}", free_ports(1)[0])).kill_on_drop(true);
    chaos.args(["chaos", "--duration", "10s", "--faults", "rolling-restart", "--report"]).arg(report.path());
    chaos.args(["--worker", "python3 examples/auction/feed.py", "--load", "python3 examples/auction/load.py"]);
    let output = chaos.output().await.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}
