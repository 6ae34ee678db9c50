"""Finds out what the access token of an app allows."""

from __future__ import annotations

import contextlib
from typing import cast

from ..app import Quorate
from ..consumer import DECLARATIONS
from ..errors import NotAllowedError, NotFoundError


async def of_token(app: Quorate) -> list[str]:
    """The scopes of the app's token. There are none if it has no limits, or if the node does not serve the console."""
    try:
        token = (await app.caller.request("GET", "/console", headers={"accept": "application/json"})).json()
    except (NotFoundError, NotAllowedError, ValueError):
        return []
    return cast("list[str]", token["scopes"])


async def cover_declarations(app: Quorate) -> bool:
    """True if the token has access to the collection of declarations."""
    try:
        with contextlib.suppress(NotFoundError):
            await app.documents.get(DECLARATIONS, "@access")
    except NotAllowedError as error:
        if error.code != "forbidden":
            raise
        return False
    return True
