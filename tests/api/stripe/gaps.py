"""Adds the parts of Stripe's API that the shop uses and localstripe lacks."""

from typing import Any

from aiohttp import web
from localstripe import errors, resources, server  # type: ignore[import-untyped]

IGNORED = ("automatic_payment_methods", "off_session")
"""These parameters change nothing for the cards of localstripe."""


def fill() -> None:
    unflatten = server.unflatten_data
    server.unflatten_data = lambda form: {name: value for name, value in unflatten(form).items() if name not in IGNORED}
    resources.PaymentIntent.amount_received = property(amount_received)
    filter_by_date(resources.PaymentIntent)
    filter_by_date(resources.Refund)
    server.app.router.add_get("/v1/disputes", no_disputes)
    server.app.middlewares.append(add_error_codes)


def amount_received(intent: Any) -> int:
    if intent.status != "succeeded":
        return 0
    # localstripe books the rest of a partial capture as a refund without an intent.
    refunds = (one for one in resources.store.values() if isinstance(one, resources.Refund))
    released = sum(one.amount for one in refunds if one.charge == intent.latest_charge.id and not one.payment_intent)
    return int(intent.amount - released)


def filter_by_date(resource: Any) -> None:
    list_all = resource._api_list_all

    def list_since(url: str, created: dict[str, str] | None = None, **query: str) -> Any:
        page = list_all(url, **query)
        page._list = [one for one in page._list if created is None or one.created >= int(created["gte"])]
        return page

    resource._api_list_all = staticmethod(list_since)


async def no_disputes(_: web.Request) -> web.Response:
    return web.json_response({"object": "list", "data": [], "has_more": False})


@web.middleware
async def add_error_codes(request: web.Request, handler: Any) -> Any:
    try:
        return await handler(request)
    except errors.UserError as refusal:
        error = refusal.body["error"]
        if error.get("message", "").startswith("Unexpected "):
            error["code"] = "parameter_unknown"
        elif refusal.code == 404 and request.path == "/v1/payment_intents":
            refusal.code = 400
            error["code"] = "resource_missing"
        raise
