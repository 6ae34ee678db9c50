//! Stored tokens in a backup and after its restore.

use super::{ADMIN, Shop, ask, create_token, with_stored_tokens};
use futures::{TryStreamExt, stream};
use serde_json::{Value, json};
use std::convert::Infallible;

async fn states(shop: &Shop) -> Value {
    let all = ask(shop, "GET", "/admin/v1/tokens", ADMIN).await.is(200).body;
    let stored = all["data"].as_array().expect("a list").iter().filter(|token| token["stored"] == true);
    stored.map(|token| json!([token["name"], token["scopes"], token["suspended"]])).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_token_works_only_after_it_is_resumed() {
    let old = with_stored_tokens(1).await;
    let mailer = create_token(&old, "mailer", "write", &["queues:mail"]).await;
    let before = create_token(&old, "revoked-before", "read", &[]).await;
    let after = create_token(&old, "revoked-after", "read", &[]).await;
    ask(&old, "DELETE", "/admin/v1/tokens/revoked-before", ADMIN).await.is(200);
    let file: Vec<_> = old.cluster.backup().await.expect("a backup").into_stream().try_collect().await.expect("whole");
    old.stop().await;

    let new = with_stored_tokens(1).await;
    // Until the restore has ended, a node cannot know its tokens.
    let cut_short = stream::iter(file[..1].iter().cloned().map(Ok::<_, Infallible>));
    new.cluster.restore(cut_short).await.expect_err("the file has only its header");
    assert_eq!(ask(&new, "GET", "/v1/tasks?queue=mail", &mailer).await.is(503).text("code"), "restoring");

    let restore = || new.cluster.restore(stream::iter(file.iter().cloned().map(Ok::<_, Infallible>)));
    restore().await.expect("it is restored");
    assert_eq!(states(&new).await, json!([["mailer", ["queues:mail"], true], ["revoked-after", [], true]]));
    let refused = ask(&new, "GET", "/v1/tasks?queue=mail", &mailer).await.is(401);
    assert_eq!(refused.text("reason"), "suspended");
    assert!(refused.text("detail").contains("tokens resume mailer"), "{}", refused.text);

    ask(&new, "DELETE", "/admin/v1/tokens/mailer/suspension", ADMIN).await.is(200);
    ask(&new, "DELETE", "/admin/v1/tokens/revoked-before/suspension", ADMIN).await.is(404);
    ask(&new, "DELETE", "/admin/v1/tokens/ops/suspension", ADMIN).await.is(409);
    ask(&new, "GET", "/v1/tasks?queue=mail", &mailer).await.is(200);
    ask(&new, "GET", "/v1/tasks?queue=other", &mailer).await.is(403);
    for revoked in [&before, &after] {
        ask(&new, "GET", "/v1/orders", revoked).await.is(401);
    }

    ask(&new, "DELETE", "/admin/v1/tokens/revoked-after", ADMIN).await.is(200);
    assert!(restore().await.expect("a repetition succeeds").was_before);
    assert_eq!(states(&new).await, json!([["mailer", ["queues:mail"], false]]));
    new.stop().await;
}
