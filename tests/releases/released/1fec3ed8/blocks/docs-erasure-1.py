erasure = await app.erasures.create(customer_id="alice", documents=[("carts", "alice")])
progress = await app.erasures.get(erasure["id"])
