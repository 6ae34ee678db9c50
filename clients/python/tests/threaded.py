"""An app whose import starts a thread, which a fork would not have."""

import atexit
import os
import threading

from quorate_client import Quorate
from work import note

app = Quorate()
helper = threading.Thread(target=threading.Event().wait, daemon=True)
helper.start()
IMPORTED_BY = os.getpid()


@app.task
def inspect() -> list[bool]:
    atexit.register(note, "exits", os.getpid())
    return [helper.is_alive(), os.getpid() == IMPORTED_BY]
