order = await app.orders.place(
    customer_id="alice", currency="USD", payment_method="pm_card_ok", wait=5,
    items=[{"sku": "mug", "quantity": 2, "unit_price": 1999}], idempotency_key="cart-7")
await app.orders.cancel(order["id"], items=[{"sku": "mug", "quantity": 1}])  # one unit that is not shipped
stock = app.sync.inventory.update("mug", counted=10)  # the shelf, with the units that are sold
preview = app.sync.inventory.import_table(Path("stock.csv").read_bytes(), dry_run=True)

waiting = (await app.queues.get("mail"))["counts"]["queued"]
await app.queues.purge("mail")  # also: queues.list, queues.retry_failed, tasks.retry, tasks.delete

cart, version = await app.documents.get_with_version("carts", "alice")
await app.documents.patch("carts", "alice", {"coupon": "XMAS"}, if_version=version)  # or VersionMismatchError
