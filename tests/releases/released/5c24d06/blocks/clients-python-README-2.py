send_receipt.delay("ord_1")  # blocks until it is durable
result = send_receipt.delay("ord_1").wait(timeout=120)
