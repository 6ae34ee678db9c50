"""The trace of a caller goes on in its task, with OpenTelemetry's own SDK."""

import asyncio
import uuid

import pytest
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from quorate_client import Actor, Fail, Quorate, current_task
from quorate_client.worker import Worker


@pytest.fixture(scope="module")
def spans():
    """A process can set its provider only once."""
    spans, provider = InMemorySpanExporter(), TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(spans))
    trace.set_tracer_provider(provider)
    return spans


async def test_the_span_of_a_task_is_a_child_of_the_span_that_sent_it(app, spans):
    tracer = trace.get_tracer("test")

    @app.task(queue=f"traced-{uuid.uuid4().hex[:8]}")
    def send() -> str:
        with tracer.start_as_current_span("smtp"):
            return current_task().trace.get("traceparent", "")

    worker = Worker(app)
    running = asyncio.create_task(worker.run())
    with tracer.start_as_current_span("view") as view:
        result = await send.delay()
    assert f"{view.get_span_context().trace_id:032x}" in await result.get(timeout=30)
    by_name = {span.name: span for span in spans.get_finished_spans()}
    assert by_name["send"].parent.span_id == by_name["view"].context.span_id
    assert by_name["smtp"].parent.span_id == by_name["send"].context.span_id

    keyed, ids = send.with_options(idempotency_key=uuid.uuid4().hex), set()
    for _ in range(2):
        with tracer.start_as_current_span("repeated view"):
            ids.add((await keyed.delay()).id)
    assert len(ids) == 1
    worker.stop()
    await running


async def test_a_run_is_one_trace_with_its_steps_children_and_messages(quorate_test, spans):
    app = Quorate("http://127.0.0.1:1")

    @app.task
    async def mail(): ...

    @app.actor
    class Cart(Actor[None]):
        def clear(self): ...

    def label(): ...

    @app.workflow
    async def ship(ctx):
        await ctx.call(mail)

    @app.workflow
    async def fulfil(ctx):
        await ctx.sleep("1d")
        await ctx.step(label)
        await ctx.call(ship)
        await ctx.send(Cart.ref("alice").method(Cart.clear))
        raise Fail("no stock")

    spans.clear()
    async with quorate_test(app) as env:
        await fulfil.start()
        await env.advance("2d")
    finished = spans.get_finished_spans()
    assert {span.name for span in finished} == {"start fulfil", "fulfil", "label", "ship", "mail", "Cart.clear"}
    assert len({span.context.trace_id for span in finished}) == 1
    assert [span.name for span in finished if not span.status.is_ok] == ["fulfil"]
