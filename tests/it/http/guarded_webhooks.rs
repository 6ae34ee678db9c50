//! The webhooks of a node that serves the network stay out of its own machine.

use super::{Answer, Shop, receiver::Receiver};
use quorate::Cluster;
use quorate_shop::webhooks::{
    ALL, Endpoints,
    endpoints::{Command, Settings, What},
    secret::Secret,
};
use serde_json::{Value, json};

const ROUTE: &str = "/v1/webhook_endpoints";

/// The node has this address only in its configuration: it opens no port.
async fn start(allow: &'static [&'static str]) -> Shop {
    let builder = Cluster::in_memory(1).configure(move |config| {
        config.node.http = "0.0.0.0:8080".into();
        config.http.open = true;
        config.outbound.allow = allow.iter().map(|range| range.parse().expect("a range")).collect();
    });
    Shop::start_on(builder.app(quorate::shop::Shop::new()), 1).await
}

async fn post(shop: &Shop, path: &str, body: Value) -> Answer {
    shop.send("POST", path).json(&body).await_answer().await
}

/// Stores an endpoint without the route's checks, and returns its path.
async fn store(shop: &Shop, id: &str, url: String, is_guarded: bool) -> String {
    let settings = Settings { url, enabled_events: vec!["*".into()], description: None, enabled: true };
    let secret = Secret::random();
    let what = if is_guarded { What::CreateGuarded { settings, secret } } else { What::Create { settings, secret } };
    shop.cluster.entity::<Endpoints>(ALL).ask(Command { id: id.into(), if_version: None, what }).await.expect("stored");
    format!("{ROUTE}/{id}")
}

/// Sends the endpoint's first test event, and returns its delivery.
async fn try_out(shop: &Shop, path: &str) -> Value {
    post(shop, &format!("{path}/send"), json!({})).await.is(200);
    let has_ended = |page: &Value| page["data"][0]["status"].as_str().is_some_and(|status| status != "sending");
    shop.wait_until(&format!("{path}/deliveries"), "the test event has a result", has_ended).await["data"][0].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn url_on_the_own_machine_is_refused_when_it_is_registered_and_when_it_is_dialled() {
    let (shop, receiver) = (start(&["10.77.0.0/24"]).await, Receiver::willing().await);
    for (number, host) in ["127.0.0.1", "localhost", "2130706433", "[::ffff:127.0.0.1]"].into_iter().enumerate() {
        let url = receiver.url.replace("127.0.0.1", host);
        let refused = post(&shop, ROUTE, json!({"url": url})).await.is(422);
        assert!(refused.text.contains("outbound.allow"), "{}", refused.text);
        // As if the host had led elsewhere when it was registered.
        let path = store(&shop, &format!("we_{number}"), url, true).await;
        let delivery = try_out(&shop, &path).await;
        assert!(delivery["error"].as_str().is_some_and(|why| why.contains("outbound.allow")), "{delivery}");
    }
    assert!(receiver.seen().is_empty());
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn allowed_range_gets_webhooks_and_each_new_url_is_guarded() {
    let (shop, receiver) = (start(&["127.0.0.0/8"]).await, Receiver::willing().await);
    let created = post(&shop, ROUTE, json!({"url": receiver.url})).await.is(201);
    assert_eq!(try_out(&shop, created.header("location")).await["status"], "delivered");
    let old = store(&shop, "we_old", receiver.url.clone(), false).await;
    post(&shop, &old, json!({"url": format!("{}&other", receiver.url)})).await.is(200);
    let stored = shop.cluster.entity::<Endpoints>(ALL).state(Default::default()).await.expect("read").state;
    assert_eq!(stored.flags.guarded.len(), 2);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn endpoint_of_the_last_release_works_until_its_url_changes() {
    let (shop, receiver) = (start(&[]).await, Receiver::willing().await);
    let path = store(&shop, "we_old", receiver.url.clone(), false).await;
    post(&shop, &path, json!({"url": receiver.url, "description": "the warehouse"})).await.is(200);
    post(&shop, &path, json!({"url": format!("{}&other", receiver.url)})).await.is(422);
    assert_eq!(try_out(&shop, &path).await["status"], "delivered");
    shop.stop().await;
}
