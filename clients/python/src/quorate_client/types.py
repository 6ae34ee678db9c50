"""The JSON of the API as typed dicts. A test compares them with `/openapi.json`."""

from __future__ import annotations

from typing import Any, Generic, Literal, TypeAlias, TypeVar

from typing_extensions import NotRequired, TypedDict

T = TypeVar("T")

Json: TypeAlias = Any
"""What `json.loads` returns."""


class Page(TypedDict, Generic[T]):
    """A part of a list. To continue, pass the id of its last entry as `starting_after`."""

    data: list[T]
    has_more: bool


class Money(TypedDict):
    """`amount` is in minor units: 1999 are 19.99 USD."""

    amount: int
    currency: str


class Reason(TypedDict):
    code: str
    detail: str


# Orders


class OrderItem(TypedDict):
    sku: str
    quantity: int
    unit_price: int
    name: NotRequired[str]
    stocked: NotRequired[bool]


class Units(TypedDict):
    sku: str
    quantity: int


class HeldLine(TypedDict):
    id: str
    sku: str
    quantity: int
    status: str
    expires_at: NotRequired[str]


class Fulfillment(TypedDict):
    id: str
    items: list[Units]
    created_at: str
    tracking: NotRequired[str]


class Return(TypedDict):
    id: str
    items: list[Units]
    refund: Money
    refund_status: str
    restocked: bool
    restock: NotRequired[bool]
    refund_shipping: NotRequired[bool]
    created_at: str
    reason: NotRequired[str]


class OrderRefund(TypedDict):
    """Money that was given back without a return."""

    id: str
    amount: Money
    status: str
    created_at: str
    reason: NotRequired[str]


class RecordedPayment(TypedDict):
    """Money that has arrived outside the gateway."""

    id: str
    amount: Money
    created_at: str
    reference: NotRequired[str]


class Credit(TypedDict):
    """A part of an order's debt that staff have waived."""

    amount: Money
    created_at: str
    reason: NotRequired[str]


class Adjustment(TypedDict):
    """`shipping`, `tax` or `discount`. A discount is subtracted from the total.

    A tax or discount belongs to the lines of `sku`, to shipping if `on` is `"shipping"`, or else to the whole order.
    A tax that is `included` in the prices does not add to the total.
    """

    type: str
    amount: int
    name: NotRequired[str]
    sku: NotRequired[str]
    on: NotRequired[str]
    included: NotRequired[bool]


class Address(TypedDict):
    line1: str
    city: str
    country: str
    name: NotRequired[str]
    line2: NotRequired[str]
    postal_code: NotRequired[str]
    state: NotRequired[str]
    phone: NotRequired[str]


class Order(TypedDict):
    id: str
    number: str
    customer_id: str
    status: str
    payment_status: str
    fulfillment_status: str
    items: list[OrderItem]
    currency: str
    subtotal: Money
    adjustments: list[Adjustment]
    total: Money
    amount_paid: Money
    amount_credited: Money
    amount_lost: Money
    amount_owed: Money
    refunded: Money
    refundable: NotRequired[Money]
    would_refund: NotRequired[Money]
    backorder: bool
    reservations: list[HeldLine]
    fulfillments: list[Fulfillment]
    returns: list[Return]
    cancellations: list[Return]
    refunds: list[OrderRefund]
    metadata: dict[str, str]
    email: NotRequired[str]
    shipping_address: NotRequired[Address]
    billing_address: NotRequired[Address]
    payment_id: NotRequired[str]
    gateway_customer: NotRequired[str]
    return_url: NotRequired[str]
    reason: NotRequired[Reason]
    attention: NotRequired[str]
    actions: NotRequired[list[str]]
    payment: NotRequired[str]
    amount_due: NotRequired[Money]
    payments: NotRequired[list[RecordedPayment]]
    credits: NotRequired[list[Credit]]
    reservation: NotRequired[str]
    sandbox: NotRequired[bool]
    redacted_at: NotRequired[str]
    version: int
    created_at: str
    updated_at: str


class Event(TypedDict):
    id: str
    sequence: int
    type: str
    step: NotRequired[str]
    at: str
    data: dict[str, Any]


# Payments


class Refund(TypedDict):
    id: str
    status: str
    amount: NotRequired[Money]
    reason: NotRequired[str]
    created_at: str


class NextAction(TypedDict):
    """How the customer confirms a payment."""

    type: str
    url: NotRequired[str]
    client_secret: NotRequired[str]


class Dispute(TypedDict):
    """A customer's complaint to their bank. `status` is `open`, `lost` or `won`."""

    id: str
    status: str
    reason: str
    amount: NotRequired[Money]


class Payment(TypedDict):
    id: str
    status: str
    payment_method: str
    amount: NotRequired[Money]
    captured: NotRequired[Money]
    refunded: NotRequired[Money]
    refunds: list[Refund]
    metadata: dict[str, str]
    order_id: NotRequired[str]
    reason: NotRequired[str]
    in_progress: NotRequired[str]
    next_action: NotRequired[NextAction]
    gateway_customer: NotRequired[str]
    gateway_reference: NotRequired[str]
    return_url: NotRequired[str]
    dispute: NotRequired[Dispute]
    sandbox: NotRequired[bool]
    redacted_at: NotRequired[str]
    expires_at: NotRequired[str]
    version: int
    created_at: str
    updated_at: str


# Inventory


class Stock(TypedDict):
    sku: str
    on_hand: int
    reserved: int
    available: int
    committed: int
    backordered: int
    backorder_limit: int
    returned: NotRequired[int]
    unshipped: NotRequired[int]
    missing: NotRequired[int]
    version: int


class ImportedRows(TypedDict):
    """`count` counts all rows of one kind, and `rows` holds the first ones."""

    count: int
    rows: list[dict[str, Any]]


class ImportedStock(TypedDict):
    """docs/shop/tables.md describes the members."""

    imported: int
    refused: list[dict[str, str]]
    dry_run: bool
    columns: dict[str, str]
    created: ImportedRows
    changed: ImportedRows
    unchanged: int
    skipped: ImportedRows
    unshipped: ImportedRows
    warnings: ImportedRows
    headers: NotRequired[list[str]]
    changes: NotRequired[list[dict[str, str | int]]]


class Reservation(TypedDict):
    id: str
    status: str
    items: list[Units]
    reason: NotRequired[Reason]
    expires_at: NotRequired[str]
    version: int
    created_at: str
    updated_at: str


# Tasks

TaskStatus: TypeAlias = Literal["scheduled", "queued", "running", "succeeded", "failed", "cancelled"]


class LastAttempt(TypedDict):
    worker: str
    started_at: str
    ended_at: NotRequired[str]


class TaskInfo(TypedDict):
    id: str
    queue: str
    status: TaskStatus
    payload: Json
    result: NotRequired[Json]
    last_error: NotRequired[str]
    attempts: int
    attempts_max: int
    priority: int
    unique_key: NotRequired[str]
    key: NotRequired[str]
    handed_back: NotRequired[bool]
    scheduled_for: NotRequired[str]
    parent_id: NotRequired[str]
    job_of: NotRequired[str]
    next_attempt_at: NotRequired[str]
    deadline_at: NotRequired[str]
    worker: NotRequired[str]
    lease_until: NotRequired[str]
    last_attempt: NotRequired[LastAttempt]
    version: int
    created_at: str
    updated_at: str


class LeasedTask(TypedDict):
    id: str
    payload: Json
    attempt: int
    attempts_max: NotRequired[int]
    priority: NotRequired[int]
    scheduled_for: NotRequired[str]
    lease_token: str
    lease_until: str


class RetryRules(TypedDict, total=False):
    attempts_max: int | None
    backoff_min: str | None
    backoff_max: str | None


class QueueCounts(TypedDict):
    scheduled: int
    queued: int
    running: int
    failed: int


class QueueWorker(TypedDict):
    name: str
    last_seen: str
    running: int


class QueueInfo(TypedDict):
    name: str
    paused: bool
    concurrency: NotRequired[int | None]
    rate_per_second: NotRequired[float | None]
    lease: NotRequired[str | None]
    retry: RetryRules
    retention: NotRequired[str | None]
    concurrency_per_key: NotRequired[int | None]
    counts: NotRequired[QueueCounts]
    oldest_queued_at: NotRequired[str | None]
    workers: NotRequired[list[QueueWorker]]
    handed_back: NotRequired[int]
    handed_back_reason: NotRequired[str | None]
    purging: NotRequired[bool]
    retrying_failed: NotRequired[bool]
    version: int


class ScheduleInfo(TypedDict):
    name: str
    cron: NotRequired[str]
    timezone: NotRequired[str]
    every: NotRequired[str]
    at: NotRequired[str]
    missed: Literal["skip", "once", "all"]
    task: dict[str, Json]
    paused: bool
    next_run_at: NotRequired[str]
    last_run_at: NotRequired[str]
    last_task_id: NotRequired[str]
    version: int
    created_at: str
    updated_at: str


# Documents


class DocumentInfo(TypedDict):
    """A document in a list."""

    id: str
    document: Json
    version: int
    cursor: NotRequired[str]
    """In the result of a query: a `starting_after` that stays valid if the document changes or is deleted."""
    expires_at: NotRequired[str]
    created_at: str
    updated_at: str
