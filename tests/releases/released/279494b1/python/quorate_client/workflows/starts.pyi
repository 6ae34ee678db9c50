from ..durable.kinds import path_of as path_of
from ..durable.large import LargeValueError as LargeValueError, Pieces as Pieces, packed as packed, unpacked as unpacked
from ..errors import ConflictError as ConflictError
from ..transport.http import Caller as Caller, conditions as conditions, decode as decode, encode as encode
from ..values.envelopes import CodecError as CodecError, sealed as sealed
from typing import Any

async def start(caller: Caller, kind: str, key: str, body: dict[str, Any], headers: dict[str, str]) -> None: ...
