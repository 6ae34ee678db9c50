"""Quorate imports this file, because `orders` is in `INSTALLED_APPS`."""

from datetime import date
from decimal import Decimal
from uuid import UUID

from django.db.models import Sum

from quorate_client.django import app

from .models import Order


@app.task(queue="receipts", retries=5, timeout="30s")
def write_receipt(order_id: UUID, due: date) -> None:
    order = Order.objects.get(id=order_id)
    order.receipt = f"Please pay {order.total} EUR by {due:%d %B %Y}."
    order.save(update_fields=["receipt"])


@app.task(queue="reports")
async def revenue() -> Decimal:
    return (await Order.objects.aaggregate(sum=Sum("total")))["sum"] or Decimal(0)


@app.every("0 3 * * *", timezone="Europe/Berlin", queue="reports")
def delete_empty_orders() -> int:
    return Order.objects.filter(total=0).delete()[0]
