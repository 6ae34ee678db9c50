//! The parts that all pages share: dialogs whose page is left, filters, numbers and messages.

use super::{
    dialogs::add_kit,
    orders::{amounts, close, place, shop},
};
use crate::harness::turn;
use serde_json::json;

const CLOSED: &str = "document.querySelector('dialog') === null";

#[tokio::test]
async fn change_keeps_its_key_when_the_user_leaves_its_page() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    add_kit(&mut browser).await;
    // The user leaves after the answer is lost, and then while the request is in flight.
    for leave in [
        "confirmIn(openDialog()).then(() => history.back())",
        "var send = fetch; fetch = (...request) => {
            fetch = send;
            history.back();
            return until(() => openDialog() === null).then(() => send(...request));
        }; submitOf(openDialog()).click()",
    ] {
        let id = place(node, json!({})).await;
        browser.visit("jobs").await;
        browser.visit(&format!("orders/{id}")).await;
        browser.press("Refund money").await;
        browser.fill("Amount in EUR", "10").await;
        browser.read_in("dialog", "Refund €10.00").await;
        browser.run(&format!("kit.sent = []; kit.steps = ['lost']; idle().then(() => {{ {leave} }})")).await;
        browser.read_in("#doubts", "It may have been done.").await;
        browser.read_in("#doubts", &quorate_shop::order::number(&id)).await;
        browser.wait(&format!("{CLOSED} && frame.page.path === 'jobs'")).await;
        browser.press("Confirm again").await;
        browser.wait("kit.sent.length === 2 && kit.pending === 0 && textOf('#doubts') === ''").await;
        assert_eq!(browser.run("kit.sent[0] === kit.sent[1]").await, true);
        assert_eq!(amounts(node, &id, "refunds").await, [1000]);
    }

    // A button that loads something first opens no dialog over the next page.
    let late = "(async () => {
        const { promise, resolve } = Promise.withResolvers();
        const slow = button('Slow', () => promise.then(() => ask({ title: 'Late', confirm: 'Yes' })));
        const pressing = slow.onclick({ currentTarget: slow });
        await goTo('stock');
        resolve();
        await pressing;
    })()";
    browser.run(late).await;
    assert_eq!(browser.run(CLOSED).await, true);
    close(browser).await;
}

#[tokio::test]
async fn dates_numbers_and_messages_stay_whole() {
    let _turn = turn().await;
    let (_cluster, mut browser) = shop().await;
    browser.visit("orders?from=2026-03-15").await;
    browser.run("document.querySelector('[name=from]').focus()").await;
    // The first digit of each part leaves the date incomplete, or valid but not meant.
    for key in "04092025".chars() {
        browser.type_key(key).await;
        browser.run("refresh()").await;
        assert_eq!(browser.run("frame.query.from > '2000'").await, true, "the filter after the key {key}");
    }
    browser.wait("frame.query.from === '2025-04-09' && document.activeElement.value === '2025-04-09'").await;

    let numbers = "[0.1,12,1e-7,0.12345678901234567890123,9007199254740993,-1.00000000000000000001,1e400,1e-400]";
    assert_eq!(browser.run(&format!("JSON.stringify(parseExactly('{numbers}'))")).await, numbers);
    assert_eq!(browser.run("parseExactly('[2.50]')[0] * 2").await, 5);

    let joined =
        browser.run("sentences('nothing happened', false, 'It may have been done.', 'on_hand is “low”')").await;
    assert_eq!(joined, "Nothing happened. It may have been done. on_hand is “low”.");
    close(browser).await;
}
