//! The task handler that calls a gateway.
//!
//! A gateway that [needs the progress](PaymentGateway::needs_progress) of an operation gets it from the payment's
//! history. It is not called for an operation that has ended, such as that of an old dead letter.

use super::{
    Error, PaymentGateway, Progress,
    messages::{GatewayRequest, GatewayResponse, HANDLER},
};
use crate::{format, payment::History};
use futures::future::BoxFuture;
use quorate_runtime::{
    Builder,
    cluster::{Cluster, Consistency, NodeHandle, TaskContext, TaskError},
};
use quorate_telemetry::names::GATEWAY_ERRORS;
use std::sync::Arc;

/// Wraps a gateway in a task handler that calls [`PaymentGateway::attempt`]. [`crate::register_with`] also serves
/// gateways that need the [`Progress`] of an operation.
pub fn handler<G: PaymentGateway>(
    gateway: G,
) -> impl Fn(TaskContext, Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, TaskError>> + Send + Sync + 'static {
    let gateway = Arc::new(gateway);
    move |context, payload| {
        let gateway = gateway.clone();
        Box::pin(async move {
            // A payload that cannot be read now cannot be read later either.
            let request = GatewayRequest::decode(&payload).map_err(fatal)?;
            let response = gateway.attempt(&request, context.attempt).await;
            result(&request, response, false)
        })
    }
}

/// Registers the handler of the gateway's tasks.
pub(crate) fn register(builder: Builder, gateway: impl PaymentGateway) -> Builder {
    // An alert on the counter's increase needs a sample from before the first error.
    let builder = builder.extend(|_| metrics::counter!(GATEWAY_ERRORS).increment(0));
    if !gateway.needs_progress() {
        return builder.task_handler(HANDLER, handler(gateway));
    }
    let gateway = Arc::new(gateway);
    builder.extend(move |extension| {
        let (gateway, node) = (gateway.clone(), extension.node());
        extension.task_handler(HANDLER, move |context, payload: Vec<u8>| {
            let (gateway, node) = (gateway.clone(), node.clone());
            async move { Box::pin(attempt(&*gateway, &node, &context, &payload)).await }
        });
    })
}

async fn attempt(
    gateway: &impl PaymentGateway,
    node: &NodeHandle,
    context: &TaskContext,
    payload: &[u8],
) -> Result<Vec<u8>, TaskError> {
    let request = GatewayRequest::decode(payload).map_err(fatal)?;
    let (progress, takes_new_forms) = {
        let cluster = node.cluster().ok_or_else(|| TaskError::Retry("the node is not running".into()))?;
        (progress(&cluster, context, &request.key).await?, format::is_reached(&cluster))
    };
    // The payment ignores any answer about an operation that has ended.
    let Some(progress) = progress else { return GatewayResponse::NotFound.encode().map_err(fatal) };
    // The local replica may also lack the event that stored the authorization's id.
    let progress = Progress { authorization: progress.authorization.or(request.authorization.clone()), ..progress };
    let response = gateway.attempt_with(&request, &progress).await;
    result(&request, response, takes_new_forms)
}

/// `None` if the operation has ended.
async fn progress(cluster: &Cluster, context: &TaskContext, key: &str) -> Result<Option<Progress>, TaskError> {
    // The local replica may not have the event that began the operation yet.
    for consistency in [Consistency::Local, Consistency::Linearizable] {
        let history = History::read(cluster, &context.entity_id, consistency).await;
        let history = history.map_err(|error| TaskError::Retry(format!("the payment cannot be read: {error}")))?;
        if let Some(progress) = history.progress(key, cluster.now_ms()) {
            return Ok(Some(Progress { attempt: context.attempt, ..progress }));
        }
    }
    Ok(None)
}

/// `takes_new_forms` is false if some node may be unable to read a response that needs the [`Progress`].
fn result(
    request: &GatewayRequest,
    response: Result<GatewayResponse, Error>,
    takes_new_forms: bool,
) -> Result<Vec<u8>, TaskError> {
    match response {
        Ok(response) if response.needs_progress() && !takes_new_forms => {
            Err(TaskError::Retry("at the gateway it is still pending".into()))
        }
        Ok(response) => response.encode().map_err(fatal),
        Err(Error::Unanswered(why)) => Err(TaskError::Retry(why)),
        Err(Error::Fatal(why)) => {
            metrics::counter!(GATEWAY_ERRORS).increment(1);
            tracing::error!(key = %request.key, operation = %request.operation, "a payment needs an operator: {why}");
            Err(TaskError::Fatal(why))
        }
    }
}

fn fatal(error: impl ToString) -> TaskError {
    TaskError::Fatal(error.to_string())
}
