found = await app.erasures.create(email="alice@example.org", dry_run=True)
erasure = await app.erasures.create(email="alice@example.org", documents=[("carts", "alice")])
progress = await app.erasures.get(erasure["id"])
