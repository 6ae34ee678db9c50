"""Carries the trace context from `delay()` to the function. OpenTelemetry is used if the program has imported it."""

from __future__ import annotations

import contextlib
import sys
from contextlib import AbstractContextManager

from .running import RunningTask, running

_NO_SPAN = contextlib.nullcontext()


def current_context() -> dict[str, str]:
    """The headers that continue the present trace, such as `traceparent`. Empty if there is none."""
    headers: dict[str, str] = {}
    if "opentelemetry.trace" in sys.modules:
        from opentelemetry import propagate

        propagate.inject(headers)
    if not headers and (task := running.get(None)) is not None:
        headers.update(task.trace)
    return headers


def is_on() -> bool:
    return "opentelemetry.trace" in sys.modules


def span_of(task: RunningTask) -> AbstractContextManager[object]:
    """Makes a span for one attempt the current one."""
    if "opentelemetry.trace" not in sys.modules:
        return _NO_SPAN
    from opentelemetry import context, propagate, trace

    attributes = {
        "messaging.system": "quorate",
        "messaging.destination.name": task.queue,
        "messaging.message.id": task.id,
    }
    with contextlib.ExitStack() as stack:
        stack.callback(context.detach, context.attach(propagate.extract(task.trace)))
        tracer = trace.get_tracer("quorate_client")
        stack.enter_context(
            tracer.start_as_current_span(task.name, kind=trace.SpanKind.CONSUMER, attributes=attributes)
        )
        return stack.pop_all()


def mark_failed(error: BaseException) -> None:
    """For an error that does not pass through the current span."""
    if "opentelemetry.trace" in sys.modules:
        from opentelemetry import trace

        span = trace.get_current_span()
        span.record_exception(error)
        span.set_status(trace.StatusCode.ERROR, type(error).__name__)


def context_of_start(name: str) -> dict[str, str]:
    """The context for a new run. Outside of a trace it begins one, so that the program's sampler decides about it."""
    headers = current_context()
    if headers or "opentelemetry.trace" not in sys.modules:
        return headers
    from opentelemetry import trace

    with trace.get_tracer("quorate_client").start_as_current_span(f"start {name}", kind=trace.SpanKind.PRODUCER):
        return current_context()
