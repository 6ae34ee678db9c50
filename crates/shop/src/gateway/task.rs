//! The job handler that calls a gateway.
//!
//! A gateway that [needs the progress](PaymentGateway::needs_progress) of an operation gets it from the payment's
//! history. It is not called for an operation that has ended, such as that of an old dead letter.

use super::{
    Error, PaymentGateway, Progress,
    messages::{GatewayRequest, GatewayResponse, HANDLER, JobResult, Operation},
    sandbox, shop_id, stripe,
};
use crate::{Order, order, payment::History};
use futures::future::BoxFuture;
use quorate_runtime::{
    Builder,
    cluster::{Cluster, Consistency, NodeHandle, TaskContext, TaskError, Unavailable},
};
use quorate_telemetry::names::GATEWAY_ERRORS;
use std::sync::Arc;

/// Events that are read to find out whether an order has waited. Only updates can come before its first wait.
const ORDER_EVENTS_MAX: usize = 300;

/// Wraps a gateway in a job handler that calls [`PaymentGateway::attempt`]. [`crate::register`] also serves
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
            checked(&request, response, false)?.encode().map_err(fatal)
        })
    }
}

/// The job handler of the sandbox for a world, in which a handler takes no time.
pub fn instant_sandbox(context: TaskContext, payload: Vec<u8>) -> Result<Vec<u8>, TaskError> {
    let request = GatewayRequest::decode(&payload).map_err(fatal)?;
    let response = sandbox::respond(&request, context.attempt).map(|(response, _)| response);
    checked(&request, response, false)?.encode().map_err(fatal)
}

/// Registers the handler of the gateway's jobs.
pub(crate) fn register(builder: Builder, gateway: impl PaymentGateway) -> Builder {
    // An alert on the counter's increase needs a sample from before the first error.
    let builder = builder.extend(|_| metrics::counter!(GATEWAY_ERRORS).increment(0));
    let builder = builder.extend(|extension| extension.task_kinds(HANDLER, kind_of));
    if !gateway.needs_progress() {
        return builder.task_handler(HANDLER, handler(gateway));
    }
    let gateway = Arc::new(gateway);
    builder.extend(move |extension| {
        shop_id::register(extension);
        stripe::share(extension, gateway.clone());
        let (gateway, node) = (gateway.clone(), extension.node());
        extension.task_handler(HANDLER, move |context, payload: Vec<u8>| {
            let (gateway, node) = (gateway.clone(), node.clone());
            async move { Box::pin(attempt(&*gateway, &node, &context, &payload)).await }
        });
    })
}

/// The kinds of jobs that share a gateway's rate limit. They follow Stripe's endpoints, which have separate limits.
fn kind_of(payload: &[u8]) -> &'static str {
    match GatewayRequest::decode(payload) {
        // A prepared authorization must not wait behind all new ones.
        Ok(GatewayRequest { operation: Operation::Authorize, authorization: Some(_), .. }) => "confirm",
        Ok(request) => request.operation.name(),
        Err(_) => "unreadable",
    }
}

async fn attempt(
    gateway: &impl PaymentGateway,
    node: &NodeHandle,
    context: &TaskContext,
    payload: &[u8],
) -> Result<Vec<u8>, TaskError> {
    let request = GatewayRequest::decode(payload).map_err(fatal)?;
    let progress = {
        let cluster = node.cluster().ok_or_else(|| TaskError::Retry("the node is not running".into()))?;
        let progress = progress(&cluster, context, &request).await;
        progress.map_err(|error| TaskError::Retry(format!("the payment cannot be read: {error}")))?
    };
    // The payment ignores any answer about an operation that has ended.
    let Some(progress) = progress else { return GatewayResponse::NotFound.encode().map_err(fatal) };
    let response = checked(&request, gateway.attempt_with(&request, &progress).await, true)?;
    JobResult::Format4(response, progress.shop).encode().map_err(fatal)
}

/// `None` if the operation has ended.
async fn progress(
    cluster: &Cluster,
    context: &TaskContext,
    request: &GatewayRequest,
) -> Result<Option<Progress>, Unavailable> {
    // The local replica may lack the event that began the operation, or the one that stored the authorization's id.
    for consistency in [Consistency::Local, Consistency::Linearizable] {
        let history = History::read(cluster, &context.entity_id, consistency).await?;
        let is_current = |progress: &Progress| progress.authorization.is_some() || request.authorization.is_none();
        let Some(mut progress) = history.progress(&request.key, cluster.now_ms()).filter(is_current) else { continue };
        progress.attempt = context.attempt;
        if progress.authorization.is_none() {
            progress.shop = Some(shop_id::for_a_job(cluster).await?);
        }
        if let (Operation::Authorize, Some(order_id)) = (request.operation, &history.state().order_id) {
            progress.is_off_session = has_waited(cluster, order_id, consistency).await?;
        }
        return Ok(Some(progress));
    }
    Ok(None)
}

/// True if the order has waited for stock. It shares the log of its payment, and these events are before the payment's.
async fn has_waited(cluster: &Cluster, order_id: &str, consistency: Consistency) -> Result<bool, Unavailable> {
    let events = cluster.entity::<Order>(order_id).history(0, ORDER_EVENTS_MAX, consistency).await?;
    Ok(events.iter().any(|recorded| {
        matches!(recorded.event.fact, order::Fact::StockBackordered { .. } | order::Fact::BackorderServed { .. })
    }))
}

/// `has_progress` is true if the gateway gets the [`Progress`] with its next request, which some responses need.
fn checked(
    request: &GatewayRequest,
    response: Result<GatewayResponse, Error>,
    has_progress: bool,
) -> Result<GatewayResponse, TaskError> {
    match response {
        Ok(response) if response.needs_progress() && !has_progress => {
            Err(TaskError::Retry("at the gateway it is still pending".into()))
        }
        Ok(response) => Ok(response),
        Err(Error::Unanswered(why)) => Err(TaskError::Retry(why)),
        Err(Error::RateLimited { retry_after }) => {
            Err(TaskError::RateLimited { pause: retry_after.unwrap_or_default() })
        }
        Err(error @ Error::Locked) => Err(TaskError::Postponed(error.to_string())),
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
