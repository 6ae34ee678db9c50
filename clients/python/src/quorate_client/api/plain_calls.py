"""The answers of calls that have blocked because no event loop was running.

`asyncio.run(app.tasks.get(id))` makes its call before the loop exists, too. So such an answer is both the value and a
coroutine that returns the value.
"""

from __future__ import annotations

from collections.abc import Coroutine, Generator
from typing import Any, NoReturn


def finished(answer: Any, *, has_answer: bool) -> Any:
    """`None`, `True` and `False` stay as they are if they are an answer, because programs test them with `is`."""
    if not has_answer:
        return _Nothing()
    kind = _KINDS.get(type(answer))
    return answer if kind is None else kind(answer)


class _Finished(Coroutine[Any, Any, Any]):
    def _value(self) -> Any:
        return type(self).__bases__[0](self)

    def __await__(self) -> Generator[Any, None, Any]:
        yield from ()
        return self._value()

    def send(self, value: Any) -> NoReturn:
        raise StopIteration(self._value())

    def throw(self, error: Any, *_: Any) -> NoReturn:  # type: ignore[override, unused-ignore]
        raise error

    def close(self) -> None:
        pass

    def __reduce__(self) -> tuple[Any, ...]:
        """A copy or a pickle has the plain type."""
        return type(self).__bases__[0], (self._value(),)


class _Nothing(dict[str, Any], _Finished):
    """Stands for the `None` of a method that never has an answer."""

    __hash__ = object.__hash__  # type: ignore[assignment] # `asyncio.gather` needs it

    def _value(self) -> None:
        return None

    def __reduce__(self) -> tuple[Any, ...]:
        return type(None), ()


def _finished_kind(kind: type) -> type:
    # `asyncio.gather` needs a hash, also of a container.
    members = {"__hash__": object.__hash__} if kind in (dict, list, tuple) else {}
    return type(kind.__name__, (kind, _Finished), {"__module__": __name__, **members})


_KINDS = {kind: _finished_kind(kind) for kind in (dict, list, tuple, str, int, float)}
