"""The trace of a caller goes on in its task, with OpenTelemetry's own SDK."""

import asyncio
import uuid

from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from quorate_client import current_task
from quorate_client.worker import Worker


async def test_the_span_of_a_task_is_a_child_of_the_span_that_sent_it(app):
    spans, provider = InMemorySpanExporter(), TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(spans))
    trace.set_tracer_provider(provider)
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
