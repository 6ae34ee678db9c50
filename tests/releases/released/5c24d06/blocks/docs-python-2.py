order = await app.orders.place(
    customer_id="alice", currency="USD", payment_method="pm_card_ok", wait=5,
    items=[{"sku": "mug", "quantity": 2, "unit_price": 1999}], idempotency_key="cart-7")
stock = app.sync.inventory.get("mug")

cart, version = await app.documents.get_with_version("carts", "alice")
await app.documents.patch("carts", "alice", {"coupon": "XMAS"}, if_version=version)  # or VersionMismatchError
