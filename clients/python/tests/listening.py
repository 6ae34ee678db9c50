"""An app whose import binds a port, as one with a metrics server does."""

import os
import socket

from quorate_client import Quorate

app = Quorate()
server = socket.create_server(("127.0.0.1", int(os.environ["METRICS_PORT"])))


@app.task
def port() -> int:
    return server.getsockname()[1]
