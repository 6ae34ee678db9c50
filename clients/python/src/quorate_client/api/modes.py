"""Gives each `async def` method of the API its form for an event loop, and its form for plain code.

A method is written once. The *mode* of its resource chooses the form, both at run time and for type checkers.
"""

from __future__ import annotations

import asyncio
import copy
import functools
import inspect
import sys
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from types import MethodType
from typing import Any, Concatenate, Generic, ParamSpec, cast, overload

from typing_extensions import Self, TypeVar

from ..transport.client import Client
from ..transport.http import Caller, run_blocking
from ..values.either import Either
from .pending import Pending
from .plain_calls import finished


class Blocks:
    """The mode of `app.sync`: a method always blocks."""


class Awaits:
    """The mode of `app`: a method returns an awaitable. Without an event loop it blocks."""

    def __init__(self, app: Client) -> None:
        self.app = app


M = TypeVar("M", default=Awaits)
P = ParamSpec("P")
T = TypeVar("T")


class Resource(Generic[M]):
    """A group of routes. Without a mode, its methods are ordinary coroutines over `caller`."""

    def __init__(self, caller: Caller, mode: M | None = None) -> None:
        self._caller = caller
        self._mode: M | None = mode

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        for name, member in vars(cls).items():
            if not name.startswith("_") and (inspect.iscoroutinefunction(member) or inspect.isasyncgenfunction(member)):
                raise TypeError(f"`{cls.__name__}.{name}` needs @Request or @Stream, or `app.sync` would lack it")

    def _over(self, caller: Caller) -> Self:
        """The same resource without a mode. A method runs on it, so it can await the other methods."""
        other = copy.copy(self)
        other._caller = caller
        other._mode = None
        return other


class Request(Generic[P, T]):
    """Decorates an `async def` method of a resource."""

    def __init__(self, method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> None:
        function: Callable[..., Coroutine[Any, Any, T]] = method

        @functools.wraps(method)
        def blocking(resource: Resource[Blocks], /, *args: Any, **kwargs: Any) -> T:
            return run_blocking(function(resource._over(resource._caller), *args, **kwargs))

        @functools.wraps(method)
        def either(resource: Any, /, *args: Any, **kwargs: Any) -> Any:
            return call_either(
                resource._mode.app,
                lambda caller: function(resource._over(caller), *args, **kwargs),
                has_answer=method.__annotations__["return"] != "None",
            )

        self._method = method
        self._forms: dict[type, Any] = {type(None): method, Blocks: blocking, Awaits: marked_async(either)}

    @overload
    def __get__(self, resource: None, owner: type) -> Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]: ...
    @overload
    def __get__(self, resource: Resource[Blocks], owner: type) -> Callable[P, T]: ...
    @overload
    def __get__(self, resource: Resource[Any], owner: type) -> Callable[P, Either[T]]: ...
    def __get__(self, resource: Resource[Any] | None, owner: type) -> Any:
        return self._method if resource is None else MethodType(self._forms[type(resource._mode)], resource)


class Stream(Generic[P, T]):
    """Decorates an asynchronous generator of a resource."""

    def __init__(self, method: Callable[Concatenate[Any, P], AsyncIterator[T]]) -> None:
        function: Callable[..., AsyncIterator[T]] = method

        @functools.wraps(method)
        def blocking(resource: Resource[Blocks], /, *args: Any, **kwargs: Any) -> Iterator[T]:
            items = function(resource._over(resource._caller), *args, **kwargs)

            async def following() -> T | None:
                return await anext(items, None)

            while (item := run_blocking(following())) is not None:
                yield item

        self._method = method
        self._blocking = blocking

    @overload
    def __get__(self, resource: None, owner: type) -> Callable[Concatenate[Any, P], AsyncIterator[T]]: ...
    @overload
    def __get__(self, resource: Resource[Blocks], owner: type) -> Callable[P, Iterator[T]]: ...
    @overload
    def __get__(self, resource: Resource[Any], owner: type) -> Callable[P, AsyncIterator[T]]: ...
    def __get__(self, resource: Resource[Any] | None, owner: type) -> Any:
        if resource is None:
            return self._method
        return MethodType(self._blocking if isinstance(resource._mode, Blocks) else self._method, resource)


def overloaded_request(method: T) -> T:
    """`Request` for a method whose overloads give the types of both modes. Type checkers would drop them."""
    return cast(T, Request(cast(Any, method)))


def call_either(app: Client, request: Callable[[Caller], Coroutine[Any, Any, T]], *, has_answer: bool = True) -> Any:
    """Returns the request to be awaited. Without an event loop it blocks, and returns the answer."""
    if asyncio._get_running_loop() is not None:
        return Pending(request(app.caller), if_dropped=lambda: run_blocking(request(app.sync.caller)))
    return finished(run_blocking(request(app.sync.caller)), has_answer=has_answer)


def marked_async(function: T) -> T:
    """Makes `unittest.mock` and asgiref take a plain function for an `async def` function."""
    if sys.version_info >= (3, 12):
        inspect.markcoroutinefunction(function)
    else:
        vars(function)["_is_coroutine"] = vars(asyncio.coroutines)["_is_coroutine"]
    return function
