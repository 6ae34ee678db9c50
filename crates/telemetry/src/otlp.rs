//! Gives spans their places in W3C traces, if the subscriber exports them with `tracing-opentelemetry`.

use crate::{TraceId, Traceparent};
use opentelemetry::{
    Context,
    trace::{SpanContext, TraceContextExt, TraceFlags, TraceState},
};
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt;

/// Makes `span` a child of `cause`. Returns its own context, or `None` if the span is not exported.
pub fn join(cause: Option<Traceparent>, span: &Span) -> Option<Traceparent> {
    // Most spans are disabled, and a context needs an allocation.
    if span.is_disabled() {
        return None;
    }
    if let Some(Traceparent { trace_id, parent, sampled }) = cause {
        let flags = TraceFlags::default().with_sampled(sampled);
        let cause = SpanContext::new(trace_id.0.into(), parent.into(), flags, true, TraceState::default());
        // Fails if the span is not exported.
        let _ = span.set_parent(Context::new().with_remote_span_context(cause));
    }
    let context = span.context();
    let own = context.span().span_context().clone();
    own.is_valid().then(|| Traceparent {
        trace_id: TraceId(u128::from_be_bytes(own.trace_id().to_bytes())),
        parent: u64::from_be_bytes(own.span_id().to_bytes()),
        sampled: own.is_sampled(),
    })
}
