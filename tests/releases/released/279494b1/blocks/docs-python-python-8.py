order = await app.orders.place(
    customer_id="alice", currency="USD", payment_method="pm_card_ok", wait=5,
    items=[{"sku": "mug", "quantity": 2, "unit_price": 1999}], idempotency_key="cart-7")
await app.orders.cancel(order["id"], items=[{"sku": "mug", "quantity": 1}])  # cancels one unit that is not shipped
stock = app.sync.inventory.update("mug", counted=10)  # 10 units are on the shelf, including those that are sold
preview = app.sync.inventory.import_table(Path("stock.csv").read_bytes(), dry_run=True)
