import uuid

from django.db import models


class Order(models.Model):
    id = models.UUIDField(primary_key=True, default=uuid.uuid4)
    total = models.DecimalField(max_digits=10, decimal_places=2)
    receipt = models.TextField(default="")
    receipts_written = models.IntegerField(default=0)


class Points(models.Model):
    """Bonus points for an order. The id of the task is the key, so a task that runs twice adds them once."""

    task_id = models.CharField(primary_key=True, max_length=100)
    order = models.ForeignKey(Order, on_delete=models.CASCADE)
    amount = models.IntegerField()
