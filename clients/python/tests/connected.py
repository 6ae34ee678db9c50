"""Tasks with a codec that keeps one HTTP client. As a program, it sends values before and after a fork."""

import os
import sys

import httpx

from quorate_client import Quorate


class Bucket:
    def __init__(self):
        self.client = httpx.AsyncClient(trust_env=False, verify=False)

    async def encode(self, value):
        return (await self.client.post(os.environ["STORE_URL"], json=value)).json()

    decode = encode


app = Quorate(codec=Bucket())


@app.task(retries=0)
def plain(queue, left):
    return [app.send_task("plain", [queue, left - 1], queue=queue).id for _ in range(2 * left)]


@app.task(retries=0, isolated=False)
def in_thread(queue, left):
    return plain(queue, left)


@app.task(retries=0)
async def in_loop(queue, left):
    """It shares the client with the codec."""
    return await app.caller.codec.encode([queue, left])


if __name__ == "__main__":
    plain(sys.argv[1], 1)
    if (pid := os.fork()) == 0:
        plain(sys.argv[1], 1)
        os._exit(0)
    assert os.waitpid(pid, 0)[1] == 0
    plain(sys.argv[1], 1)
