"""The outside feed of the auction: a new bid every three seconds, after all earlier ones."""

import contextlib
import itertools
import json
import os
import socketserver
import time

BEGAN = time.monotonic()
HOST, PORT = os.environ.get("FEED", "127.0.0.1:7300").rsplit(":", 1)


class Feed(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        print("a client connects with the fence", self.rfile.readline().decode().strip(), flush=True)
        with contextlib.suppress(ConnectionError):
            for number in itertools.count(1):
                time.sleep(max(0, BEGAN + 3 * number - time.monotonic()))
                self.wfile.write(json.dumps({"bidder": "the saleroom", "amount": 10 * number}).encode() + b"\n")


socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer((HOST, int(PORT)), Feed).serve_forever()
