"""A task that can neither be isolated nor run one at a time."""

import queue

from sqlalchemy.orm import Session

from quorate_client import Quorate

app = Quorate("http://127.0.0.1:1")
session, rows = Session(), queue.Queue()


@app.task
def store_next():
    session.add(rows.get())
