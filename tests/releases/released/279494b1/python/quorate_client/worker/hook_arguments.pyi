from ..current.running import RunningTask as RunningTask
from ..errors import TaskFailedError as TaskFailedError
from ..tasks.task import EndHook as EndHook
from ..values.envelopes import ValueCodec as ValueCodec, opened as opened, opened_call as opened_call
from typing import Any

async def hook_arguments(hook: EndHook[...], codec: ValueCodec | None, ended_id: str) -> list[Any]: ...
