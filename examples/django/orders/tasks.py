"""Quorate imports this file, because `orders` is in `INSTALLED_APPS`."""

from datetime import date
from decimal import Decimal
from uuid import UUID

from django.db import transaction
from django.db.models import Sum

from quorate_client import current_task
from quorate_client.django import app

from .models import Order, Points


@app.task(queue="receipts", retries=5, timeout="30s")
@transaction.atomic
def write_receipt(order_id: UUID, due: date) -> None:
    order = Order.objects.select_for_update().get(id=order_id)
    # A task may run twice, for example if its worker dies before it has reported.
    if not order.receipt:
        order.receipt = f"Please pay {order.total} EUR by {due:%d %B %Y}."
        order.receipts_written += 1
        order.save(update_fields=["receipt", "receipts_written"])


@app.task(queue="points")
async def add_points(order_id: UUID) -> None:
    order = await Order.objects.aget(id=order_id)
    await Points.objects.aget_or_create(task_id=current_task().id, order=order, amount=int(order.total))


@app.task(queue="reports")
async def revenue() -> Decimal:
    return (await Order.objects.aaggregate(sum=Sum("total")))["sum"] or Decimal(0)


@app.every("0 3 * * *", timezone="Europe/Berlin", queue="reports")
def delete_empty_orders() -> int:
    return Order.objects.filter(total=0).delete()[0]
