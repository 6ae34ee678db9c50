"""Chooses the certificate authorities for HTTPS."""

from __future__ import annotations

import os
import ssl
from collections.abc import Sequence


def trust_for(nodes: Sequence[str], verify: ssl.SSLContext | bool) -> ssl.SSLContext | bool:
    """The `verify` for httpx. `QUORATE_CA_FILE` replaces the public authorities, as it does for the commands."""
    if not any(node.startswith("https:") for node in nodes):
        return False
    path = os.environ.get("QUORATE_CA_FILE")
    if verify is not True or not path:
        return verify
    try:
        return ssl.create_default_context(cafile=path)
    except ssl.SSLError as error:
        raise ValueError(f"QUORATE_CA_FILE = {path} has no certificate in PEM form; save it as UTF-8") from error
    except OSError as error:
        raise ValueError(f"QUORATE_CA_FILE = {path} cannot be used: {error}") from error
