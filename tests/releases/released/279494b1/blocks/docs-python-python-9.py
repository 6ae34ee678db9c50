waiting = (await app.queues.get("mail"))["counts"]["queued"]
await app.queues.purge("mail")  # cancels all tasks that wait in the queue
