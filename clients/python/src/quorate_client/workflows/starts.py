"""The requests that start a run. A large input follows in pieces, as signals."""

from __future__ import annotations

import contextlib
from typing import Any

from ..durable.kinds import path_of
from ..durable.large import LargeValueError, Pieces, packed, unpacked
from ..errors import ConflictError
from ..transport.http import Caller, conditions, decode, encode
from ..transport.outcome import Write
from ..values.envelopes import CodecError, sealed


async def start(caller: Caller, kind: str, key: str, body: dict[str, Any], headers: dict[str, str]) -> None:
    path = path_of("workflows", kind, key)
    data, pieces = await packed(caller, "the input", body["input"])
    if pieces and body.get("reuse"):
        raise LargeValueError("an input that is above 64 KiB when it is compressed cannot be combined with `reuse`")
    stored = body | {"input": data}
    if signal := body.get("signal"):
        stored["signal"] = signal | {"data": await sealed(caller.codec, signal["data"])}
    # The run's key makes a plain start safe to repeat. A start with a signal or `reuse` has no such key.
    with Write(None if "idempotency-key" in headers else key) as write:
        try:
            answer = await caller.request("PUT", path, content=encode(stored), headers=headers, queue=kind)
        except ConflictError:
            # The same value can have several forms, as with encryption.
            earlier = None if data is body["input"] else await _stored_form(caller, kind, key, body["input"])
            if earlier is None or earlier == data:
                raise
            headers = headers | conditions() if "idempotency-key" in headers else headers
            await caller.request("PUT", path, content=encode(stored | {"input": earlier}), headers=headers, queue=kind)
        else:
            write.took_effect()
            if pieces:
                await _send_pieces(caller, decode(answer.content), pieces)


async def _stored_form(caller: Caller, kind: str, key: str, value: Any) -> Any:
    """The input of the run as the cluster has it, if it stands for `value`."""
    data = (await caller.read(dict[str, Any], path_of("workflows", kind, key))).get("input")
    with contextlib.suppress(LargeValueError, CodecError):
        if (
            await unpacked(caller, data | {"run": [kind, key]} if isinstance(data, dict) and "pieces" in data else data)
            == value
        ):
            return data
    return None


async def _send_pieces(caller: Caller, run: dict[str, Any], pieces: Pieces) -> None:
    """A repeated start sends them again, in case that the first one was interrupted."""
    if run["entries"] >= len(pieces):
        return
    # A run that has ended was cancelled meanwhile.
    with contextlib.suppress(ConflictError):
        for name, piece in pieces.items():
            path = path_of("workflows", run["kind"], run["key"], "signals", name)
            headers = conditions(f"{name} {run['created_at']}")
            await caller.request("POST", path, content=encode(piece), headers=headers, queue=run["kind"])
