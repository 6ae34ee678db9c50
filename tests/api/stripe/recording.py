"""Runs localstripe, and appends each request of a node to a file: `recording.py FILE --port PORT`."""

import json
import sys
from pathlib import Path
from typing import Any

from aiohttp import web
from localstripe import resources, server  # type: ignore[import-untyped]

FILE = Path(sys.argv.pop(1))


def append(line: object) -> None:
    with FILE.open("a", encoding="utf-8") as file:
        print(json.dumps(line), file=file)


@web.middleware
async def record(request: web.Request, handler: Any) -> Any:
    # The requests of the tests themselves name no version.
    if version := request.headers.get("Stripe-Version"):
        await request.read()
        form = {**request.query, **await request.post()}
        append({"method": request.method, "path": request.path, "form": form, "version": version})
    return await handler(request)


# It would write its data to a fixed path in /tmp.
resources.Store.dump_to_disk = lambda _: None
server.app.middlewares.insert(0, record)
server.start()
