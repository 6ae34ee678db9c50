"""The backend of the page. A browser reads through it, because a token of the cluster would show it all data."""

import json
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Annotated

from fastapi import Body, FastAPI, Header, HTTPException
from fastapi.responses import FileResponse, StreamingResponse

from chat import answer
from quorate_client import ApiError, Reject

HERE = Path(__file__).parent

Text = Annotated[str, Body(embed=True, max_length=200)]

api = FastAPI()


@api.get("/")
def page() -> FileResponse:
    return FileResponse(HERE / "index.html")


@api.get("/chat.js")
def script() -> FileResponse:
    return FileResponse(HERE / "chat.js")


@api.post("/answers")
async def start(prompt: Text) -> str:
    """Returns the run's random key. Whoever knows it may read and approve the answer."""
    return (await answer.start(prompt)).key


@api.get("/answers/{key}")
async def stream(key: str, last_event_id: Annotated[str | None, Header()] = None) -> StreamingResponse:
    """After a lost connection, the browser sends the cursor of its last item."""
    try:
        run = answer.handle(key)
        await run.info()
    except (ValueError, ApiError) as error:
        raise _refusal(error) from error

    async def events() -> AsyncIterator[str]:
        async for item in run.output(after=last_event_id, events=True):
            data = {"type": item.type, "step": item.step, "status": item.status, "value": item.value}
            yield f"id: {item.cursor}\ndata: {json.dumps(data)}\n\n"

    return StreamingResponse(events(), media_type="text/event-stream")


@api.post("/answers/{key}/approval")
async def approve(key: str, by: Text) -> str:
    try:
        return str(await answer.handle(key).ask("approve", {"by": by}))
    except (ValueError, ApiError, TimeoutError) as error:
        raise _refusal(error) from error


def _refusal(error: Exception) -> HTTPException:
    if isinstance(error, Reject):
        return HTTPException(422, str(error))
    if isinstance(error, ApiError):
        return HTTPException(error.status, error.detail)
    return (
        HTTPException(504, "The approval waits for a worker.")
        if isinstance(error, TimeoutError)
        else HTTPException(404)
    )
