send_receipt.delay("ord_1")  # blocks until the task is stored
result = send_receipt.delay("ord_1").wait(timeout=120)
