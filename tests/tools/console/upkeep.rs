//! The console shows what will break next.

use super::look_at_every_page;
use crate::{
    browser::Browser,
    certified::{make, shows, start},
    harness::{Cluster, run, turn},
};

#[tokio::test]
async fn console_shows_ending_certificates_failing_backups_and_waiting_payments() {
    let _turn = turn().await;
    let gateway = ["gateway.kind=http", "gateway.base_url=http://127.0.0.1:9", "gateway.api_key=unused"];
    let old = Cluster::start_with(1, &gateway.map(|setting| ["--set", setting]).concat()).await;
    let file = old.dir().join("monday.qb").display().to_string();
    assert!(run(&["backup", &file, "--url", &old.node(0).url]).await.status.success());
    let mut browser = Browser::open(&format!("{}/console#/cluster", old.node(0).url)).await;
    browser.read("The nodes use no certificates.").await;
    browser.wait("document.querySelector('[data-key=\"Last good backup\"] time') !== null").await;
    browser.close().await;

    // The store is below a file, so nothing can be written there.
    let new = Cluster::plan(1, &["--set", &format!("backup.to={file}/<b>store/"), "--set", "backup.every=1s"]);
    let node = new.node(0);
    make(new.dir(), &["init"]).await;
    make(new.dir(), &["node", "n1", "--days", "2"]).await;
    start(node, &shows(new.dir(), "n1"));
    new.wait_ready("with a certificate").await;
    assert!(run(&["restore", &file, "--url", &node.url]).await.status.success());

    let mut browser = Browser::open(&format!("{}/console#/cluster", node.url)).await;
    for text in ["Payments wait after the restore", "Failing", "Certificate of the authority"] {
        browser.read(text).await;
    }
    browser.visit("attention").await;
    for text in
        ["restore --accept gateway.kind", "Scheduled backups fail", "<b>store", "Certificate for links", "--renew"]
    {
        browser.read(text).await;
    }
    look_at_every_page(&mut browser).await;
    browser.close().await;
}
