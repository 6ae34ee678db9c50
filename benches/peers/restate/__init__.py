"""One Restate node with the same order flow: a durable handler, and an object per SKU. Not replicated."""

import shutil
from pathlib import Path
from urllib.request import Request, urlopen

from common import HERE, Figure, wrk
from harness.processes import Servers, output
from harness.waiting import retry_until

INGRESS, ADMIN, SERVICE = 18081, 19070, 19080
URL = f"http://127.0.0.1:{INGRESS}"
ORDER = '{"items":[{"sku":"SKU-1","qty":1}],"payment":{"method":"card"}}'


def install(folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for file in ("package.json", "orders.js"):
        shutil.copy(HERE / "restate" / file, folder)
    if not (folder / "node_modules").exists():
        # The only install script reports the download to a third party.
        output("npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", cwd=folder)


def start(servers: Servers, tools: Path) -> None:
    server = next((tools / "node_modules/@restatedev").glob("restate-server-linux-*/bin/restate-server"))
    settings = {
        "RESTATE_DISABLE_TELEMETRY": "true",
        "RESTATE_BIND_IP": "127.0.0.1",
        "RESTATE_BIND_PORT": "15120",
        "RESTATE_LISTEN_MODE": "tcp",
        "RESTATE_ADVERTISED_HOST": "127.0.0.1",
        "RESTATE_LOG_FILTER": "warn",
        "RESTATE_INGRESS__BIND_PORT": str(INGRESS),
        "RESTATE_ADMIN__BIND_PORT": str(ADMIN),
    }
    servers.start("server", server, "--no-logo", "--node-name", "n1", "--base-dir", servers.folder / "data", env=settings)
    retry_until("Restate answers", lambda: urlopen(f"http://127.0.0.1:{ADMIN}/health").status == 200)


def register(port: int) -> None:
    retry_until(
        "the service is registered",
        lambda: post(f"http://127.0.0.1:{ADMIN}/deployments", f'{{"uri":"http://127.0.0.1:{port}"}}'),
    )


def orders(folder: Path, tools: Path, seconds: int) -> list[Figure]:
    with Servers(folder) as servers:
        start(servers, tools)
        service = {"PORT": str(SERVICE), "NODE_ENV": "production", "RESTATE_LOGGING": "ERROR"}
        servers.start("service", "node", tools / "orders.js", env=service)
        register(SERVICE)
        retry_until("an order is placed", lambda: post(f"{URL}/order/first/place", ORDER))
        return [
            wrk(
                "Restate",
                work,
                clients,
                seconds,
                URL,
                HERE / "load.lua",
                PATH_="/order/KEY/place",
                BODY=ORDER.replace("SKU-1", f"SKU-<1-{skus}>"),
            )
            for work, clients, skus in (("checkout", 1, "1000"), ("checkout", 64, "1000"), ("hot-sku", 64, "1"))
        ]


def post(url: str, body: str) -> bool:
    request = Request(url, body.encode(), {"content-type": "application/json"})
    return urlopen(request, timeout=5).status < 300
