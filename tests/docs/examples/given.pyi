"""The names that the Python blocks of the documents take for granted. Those of Quorate have their real types."""

import asyncio as asyncio
import json as json
import uuid as uuid
from collections.abc import AsyncIterator
from datetime import date as date
from decimal import Decimal as Decimal
from pathlib import Path as Path
from typing import Any
from uuid import UUID as UUID

from django.db import transaction as transaction
from quorate_client import Actor as Actor
from quorate_client import Change as Change
from quorate_client import Collection, Handle
from quorate_client import Quorate as Quorate
from quorate_client import RunningTask as RunningTask
from quorate_client import TaskFailedError as TaskFailedError
from quorate_client import Workflow as Workflow
from quorate_client import current_step as current_step

app: Quorate
ctx: Workflow
run: Handle[str]
users: Collection
cursor: str | None
saved: str | None
item: str
order_id: str
url: str
parcels: list[str]

# These belong to the reader's program, or to other libraries.
Order: Any
carrier: Any
cart: Any
load: Any
search: Any
sentry_sdk: Any
store: Any

class Line: ...

def model(prompt: str) -> AsyncIterator[str]: ...
def open_ticket(order_id: str, text: str) -> None: ...
def transfer(invoice: str, idempotency_key: str) -> None: ...
async def ask_for_review(order_id: str) -> None: ...
async def buy_label(order_id: str) -> str: ...
async def cancel_label(order_id: str) -> None: ...
async def check_address(order_id: str) -> None: ...
async def print_label(label: str) -> None: ...
@app.task
async def add(x: int, y: int) -> int: ...
@app.task
async def export(report: str) -> None: ...
@app.task
async def index_document(key: str) -> None: ...
@app.task
async def notify(order_id: str, way: str) -> None: ...
@app.task
async def remind(order_id: str) -> str: ...
@app.task
async def send_digest(key: str, events: list[str]) -> None: ...
@app.task
async def send_receipt(order_id: str) -> str: ...
@app.task
async def total(numbers: list[int]) -> int: ...
@app.workflow
async def digest(ctx: Workflow) -> None: ...
@app.workflow
async def fulfil(ctx: Workflow, order_id: str) -> str: ...

@app.actor
class Cart(Actor[dict[str, int]]):
    def add(self, sku: str, quantity: int) -> int: ...
