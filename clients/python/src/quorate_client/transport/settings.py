"""Reads the addresses of the nodes and the token. It takes the spellings that the command `quorate` takes."""

from __future__ import annotations

import os
import re
import urllib.parse
from collections.abc import Sequence

URL_DEFAULT = "http://127.0.0.1:8080"

_TOKEN = re.compile(r"[!-~]+")


def urls_of(nodes: str | Sequence[str] | None) -> list[str]:
    """The URL of each node. The default is `QUORATE_URL`. Raises `ValueError` for a text that is no address."""
    if nodes is None:
        nodes = os.environ.get("QUORATE_URL", URL_DEFAULT)
    addresses = nodes.split(",") if isinstance(nodes, str) else nodes
    return [_url_of(address.strip()) for address in addresses if address.strip()]


def token_of(given: str | None) -> str | None:
    """The token without the whitespace around it. The default is `QUORATE_TOKEN`. An error never shows the token."""
    text = given or os.environ.get("QUORATE_TOKEN")
    if not text:
        return None
    if not _TOKEN.fullmatch(text.strip()):
        source = "token" if given else "QUORATE_TOKEN"
        raise ValueError(f"{source}: a token consists of visible ASCII characters without spaces")
    return text.strip()


def _url_of(address: str) -> str:
    """An address without a scheme has `http`. Its path stays, because a reverse proxy may serve the API there."""
    try:
        url = urllib.parse.urlsplit(address if "://" in address else f"http://{address}")
        is_valid = url.scheme in ("http", "https") and url.hostname and url.port != 0 and " " not in url.netloc
    except ValueError:
        is_valid = False
    if not is_valid:
        raise ValueError(f"`{address}` is no address of a node; write one such as {URL_DEFAULT}")
    path = url.path.rstrip("/")
    # Each request has this part of the path already.
    return f"{url.scheme}://{url.netloc}{'' if path == '/v1' else path}"
