"""`quorate-worker worker:app` runs the tasks, the workflow and the actor, which these imports declare."""

from cart import Cart
from fulfilment import fulfil
from shop import app

__all__ = ["Cart", "app", "fulfil"]
