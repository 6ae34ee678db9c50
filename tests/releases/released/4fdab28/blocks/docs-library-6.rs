async fn send_email(context: TaskContext, mail: Mail) -> Result<String, TaskError> {
    // the same key at every attempt, on every node: hand it to whoever is called
    let sent = smtp::send(&mail, &context.idempotency_key).await;
    sent.map_err(|e| TaskError::Retry(e.to_string()))
}

Cluster::builder(config)
    .entity::<Guest>()
    .task_handler("send-email", send_email)
    .task_queue("send-email", TaskQueue {
        concurrency: Some(8),
        rate_per_second: Some(20.0),
        retry: Retry { attempts_max: 5, ..Retry::default() },
        deadline: Some(Duration::from_secs(3600)),
        ..TaskQueue::default()
    });
