let reply = cluster.entity::<Counter>("visits").ask(Added(1)).await?;

let answer = cluster.entity::<Counter>("visits").ask_with(Added(1), AskOptions {
    idempotency: Some(Idempotency { key: "order-17".into(), fingerprint: [0; 16] }),
    if_version: Some(3),
    timeout: Some(Duration::from_secs(1)),
}).await?;   // reply, version, replayed, receipt

let now = cluster.entity::<Counter>("visits").state(Consistency::Linearizable).await?; // state, version, applied_index
let page = cluster.entity::<Counter>("visits").history(0, 100, Consistency::Local).await?;
let later = cluster.entity::<Counter>("visits").changed(now.version, Duration::from_secs(5)).await?;
let news = cluster.entity::<Counter>("visits").new_events(now.version, 100, Duration::from_secs(5)).await?;
