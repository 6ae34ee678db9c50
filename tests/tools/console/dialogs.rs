//! Every dialog and every button. `kit.js` and `buttons.js` have the trials, and `dialogs/` has a row for each dialog.

use super::tokens::{ADMIN, require_tokens, sign_in, tokens};
use crate::{
    browser::Browser,
    harness::{Cluster, turn},
};
use serde_json::{Value, json};
use std::{fs, path::Path};

/// Adds the kit and all rows to a page that has loaded. Returns the number of rows.
pub(super) async fn add_kit(browser: &mut Browser) -> u64 {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/tools/console");
    let read = |path: &Path| fs::read_to_string(path).expect("a script");
    let rows = fs::read_dir(dir.join("dialogs")).expect("the folder of the rows");
    let mut files: Vec<_> = rows.map(|entry| entry.expect("a file").path()).collect();
    files.sort();
    let mut script = read(&dir.join("kit.js")) + &read(&dir.join("buttons.js"));
    script.extend(files.iter().map(|file| format!("{{\n{}}}\n", read(file))));
    browser.wait("frame.data !== null").await;
    browser.run(&format!("{script} rows.length")).await.as_u64().expect("a number")
}

#[tokio::test]
async fn every_dialog_survives_back_a_lost_answer_and_a_colleagues_change() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let mut browser = Browser::open(&cluster.node(0).url).await;
    let mut failures = Vec::new();
    for row in 0..add_kit(&mut browser).await {
        failures.extend(browser.run(&format!("tryRow({row})")).await.as_str().map(str::to_owned));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
    assert_eq!(browser.run("uncovered()").await, json!([]), "these routes and dialogs have no row in `dialogs/`");
    assert_eq!(browser.errors, Vec::<String>::new());
    browser.close().await;
}

#[tokio::test]
async fn no_visible_button_is_forbidden_or_in_conflict() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    require_tokens(&cluster).await;
    let node = cluster.node(0);
    let mut browser = Browser::open(&node.url).await;
    browser.download_to(cluster.dir()).await;
    let mut failures = Vec::new();
    // The names of the rows' objects begin with `t`.
    for (number, (rights, changes)) in [
        ("--role=metrics", false),
        ("--role=read", false),
        ("--role=read --only=queues:* --only=actors:t* --only=documents:*", false),
        ("--role=write --only=checkout", false),
        ("--role=write --only=workflows:*", true),
        ("--role=write --only=queues:t* --only=actors:* --only=documents:t*", true),
        ("--role=write", true),
        ("--role=admin", true),
    ]
    .into_iter()
    .enumerate()
    {
        sign_in(&mut browser, &tokens(node, &format!("create staff-{number} {rights}")).await).await;
        let rows = add_kit(&mut browser).await;
        browser.run(&format!("kit.token = {}", json!(ADMIN))).await;
        for trial in (0..rows).map(|row| format!("pressOnRow({row})")).chain(["pressOnEveryList()".to_owned()]) {
            failures.extend(browser.run(&trial).await.as_str().map(|failure| format!("{rights}: {failure}")));
        }
        assert_eq!(browser.run("kit.sent.length > 0").await, Value::Bool(changes), "changes with {rights}");
        browser.press("Sign out").await;
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
    assert_eq!(browser.errors, Vec::<String>::new());
    browser.close().await;
}
