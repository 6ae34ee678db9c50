with transaction.atomic():
    order = Order.objects.create(total=total)
    send_receipt.delay(order.id)  # is sent when the block has committed
