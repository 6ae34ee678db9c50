from datetime import timedelta
from uuid import UUID

from django import forms
from django.db import transaction
from django.db.models import Sum
from django.http import HttpRequest, JsonResponse
from django.shortcuts import get_object_or_404
from django.utils import timezone
from django.views.decorators.http import require_GET, require_POST

from . import tasks
from .models import Order

CREDIT_LIMIT = 1000


class OrderForm(forms.Form):
    total = forms.DecimalField(min_value=0, max_digits=10, decimal_places=2)


@require_POST
@transaction.atomic
def place(request: HttpRequest) -> JsonResponse:
    form = OrderForm(request.POST)
    if not form.is_valid():
        return JsonResponse(form.errors, status=422)
    order = Order.objects.create(total=form.cleaned_data["total"])
    # The tasks are sent after the commit, so they find their order. After a rollback there is no task.
    tasks.write_receipt.delay(order.id, due=timezone.localdate() + timedelta(days=14))
    tasks.add_points.delay(order.id)
    if Order.objects.aggregate(sum=Sum("total"))["sum"] > CREDIT_LIMIT:
        transaction.set_rollback(True)
        return JsonResponse({"error": "the credit limit is reached"}, status=409)
    return JsonResponse({"id": order.id}, status=202)


@require_GET
def show(request: HttpRequest, order_id: UUID) -> JsonResponse:
    order = get_object_or_404(Order, id=order_id)
    return JsonResponse({"id": order.id, "total": order.total, "receipt": order.receipt})


@require_GET
async def report(request: HttpRequest) -> JsonResponse:
    revenue = await tasks.revenue.delay().get(timeout=25)
    return JsonResponse({"revenue": f"{revenue:.2f}"})
