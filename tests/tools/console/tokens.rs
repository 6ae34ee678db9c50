//! The console and the page of the API on a node with access tokens.

use crate::{
    browser::Browser,
    harness::{Cluster, Node, run_with, turn},
};
use serde_json::json;

pub(super) const ADMIN: &str = "a-token-that-may-do-everything";

pub(super) async fn require_tokens(cluster: &Cluster) {
    let file = cluster.dir().join("token");
    std::fs::write(&file, ADMIN).expect("writing the token");
    let node = cluster.node(0);
    node.terminate().await;
    node.restart_with(&["--set", &format!("http.tokens=ops:admin:{}", file.display())]);
    node.wait_ready("with tokens").await;
}

/// Runs `quorate tokens`, and returns its output.
pub(super) async fn tokens(node: &Node, arguments: &str) -> String {
    let arguments: Vec<&str> = ["tokens"].into_iter().chain(arguments.split(' ')).chain(["--url", &node.url]).collect();
    let output = run_with(&[("QUORATE_TOKEN", ADMIN)], &arguments).await;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

pub(super) async fn sign_in(browser: &mut Browser, token: &str) {
    browser.wait("document.getElementById('login')?.hidden === false").await;
    browser.fill("Access token", token).await;
    browser.press("Sign in").await;
}

#[tokio::test]
async fn token_with_scopes_sees_only_what_it_can_use() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    for queue in ["mail", "eu.mail", "billing"] {
        node.post("/v1/tasks", &json!({"queue": queue, "payload": format!("for {queue}")}), &[]).await;
    }
    node.put("/v1/documents/notes/first", &json!(1)).await;
    node.put("/v1/workflows/welcome/ada", &json!({})).await;
    for queue in ["mail", "billing"] {
        let schedule = json!({"cron": "0 3 1 1 *", "task": {"queue": queue, "payload": {}}});
        assert!(node.put(&format!("/v1/schedules/yearly-{queue}"), &schedule).await.is_success());
    }
    require_tokens(&cluster).await;
    let flows = tokens(node, "create flows --role=read --only=workflows:*").await;
    let scopes = "--only=queues:mail --only=queues:eu.* --only=workflows:welcome --only=documents:notes";
    let team = tokens(node, &format!("create team --role=write {scopes}")).await;
    let reader = tokens(node, "create reader --role=read --only=queues:mail").await;

    let mut browser = Browser::open(&node.url).await;
    sign_in(&mut browser, &team).await;
    browser.read_in("#nav", "Work Queues Tasks Workflows Workers Schedules Documents Access Your token").await;
    browser.press("mail").await;
    browser.read("Set limits").await;
    for (page, text) in
        [("Tasks", "for mail"), ("Workflows", "ada"), ("Workers", "No workers."), ("Documents", "notes")]
    {
        browser.press(page).await;
        browser.read(text).await;
    }
    browser.press("Your token").await;
    browser.fill("Queue (eu.*)", "eu.mail").await;
    browser.press("Open a name of queues:eu.*").await;
    browser.press("All tasks of this queue").await;
    browser.read("for eu.mail").await;
    browser.visit("orders").await;
    browser.wait("textOf('#title') === 'Queues' && says('eu.mail') && !says('billing')").await;
    assert!(!node.log_text().contains("token=\"team\""), "the node has refused a request: {}", node.log_text());

    tokens(node, "revoke team").await;
    sign_in(&mut browser, &reader).await;
    browser.read_in("#nav", "Work Queues Tasks Workers Schedules Access Your token").await;
    browser.press("mail").await;
    browser.read("Settings").await;
    assert_eq!(browser.evaluate("textOf('#actions')").await, "");
    browser.press("Schedules").await;
    browser.wait("says('yearly-mail') && !says('yearly-billing')").await;

    browser.press("Sign out").await;
    sign_in(&mut browser, &flows).await;
    browser.read_in(".tabs", "Queued 1").await;
    browser.visit("workflows?key=ada").await;
    browser.wait("frame.dataQuery.key === 'ada' && textOf('[data-key=workflows]').includes('ada')").await;
    assert_eq!(browser.errors, Vec::<String>::new());
    browser.close().await;
}

#[tokio::test]
async fn documentation_page_asks_for_a_token_and_sends_it() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    require_tokens(&cluster).await;
    let mut browser = Browser::open(&format!("{}/docs", cluster.node(0).url)).await;
    sign_in(&mut browser, "a-token-that-nobody-has-made").await;
    browser.read_in("#why", "does not know the token").await;
    sign_in(&mut browser, ADMIN).await;
    let part = |selector: &str| format!("document.querySelector('#operations-inventory-put_stock {selector}')");
    for button in [part(".opblock-summary-control"), part(".execute")] {
        browser.wait(&format!("{button} !== null")).await;
        browser.evaluate(&format!("{button}.click()")).await;
    }
    let status = part(".live-responses-table tbody .response-col_status");
    browser.wait(&format!("{status}?.innerText.startsWith('200')")).await;
    assert_eq!(browser.errors, Vec::<String>::new());
    browser.close().await;
}
