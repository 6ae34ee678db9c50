"""Chooses the certificate authorities for HTTPS."""

from __future__ import annotations

import os
import re
import ssl
from collections.abc import Sequence
from pathlib import Path

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)


def trust_for(nodes: Sequence[str], verify: ssl.SSLContext | bool) -> ssl.SSLContext | bool:
    """The `verify` for httpx. `QUORATE_CA_FILE` replaces the public authorities, as it does for the commands."""
    if not any(node.startswith("https:") for node in nodes):
        return False
    path = os.environ.get("QUORATE_CA_FILE")
    if verify is not True or not path:
        return verify
    try:
        content = Path(path).read_bytes()
        text = content.decode("utf-16" if content[:2] in (b"\xff\xfe", b"\xfe\xff") else "latin-1")
        if certificates := _CERTIFICATE.findall(text):
            return ssl.create_default_context(cadata="\n".join(certificates))
    except (OSError, ValueError, TypeError) as error:
        raise ValueError(f"QUORATE_CA_FILE = {path} cannot be used: {error}") from error
    raise ValueError(f"QUORATE_CA_FILE = {path} has no certificate in PEM form")
