impl OwnerService for Dispatcher {
    const NAME: &'static str = "dispatcher";
    type Request = Ask;
    type Reply = Answer;

    async fn answer(self: Arc<Self>, ask: Ask) -> Answer { … }
}

builder.extend(|node| {
    let handle = node.node(); // to ask entities
    node.owner_service(move |shard| Arc::new(Dispatcher::new(shard, handle.clone())));
});
let answer = cluster.ask_owner::<Dispatcher>("queue-7", &ask, timeout).await?; // from any node
