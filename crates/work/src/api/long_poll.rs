//! A worker's request for tasks or runs, which waits until there is one.

use crate::{dispatcher::LeaseRequest, tasks::request::LeaseTasks};
use axum::Extension;
use quorate_http::{
    Api, Draining,
    problem::{Code, Problem},
    sse::stopping,
};
use quorate_runtime::{cluster::Idempotency, supervision};
use std::time::Duration;
use tokio::{sync::oneshot, time::Instant};

/// The longest wait. A request with a longer one is answered earlier.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// Length of one step of a long wait, so that the loss of an owner costs one step and not the whole wait.
pub const WAIT_STEP: Duration = Duration::from_secs(5);
/// Maximum time to lease after the wait. If the answer came too late, the leases would belong to nobody.
const LEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// An owner's answer to a lease request.
pub trait Leases: Sized + Send + 'static {
    fn ask(api: &Api, request: LeaseRequest, timeout: Duration) -> impl Future<Output = Result<Self, Problem>> + Send;

    /// False if the request should go on waiting.
    fn is_answer(&self) -> bool;

    /// The answer to a request that stops waiting, because this node stops.
    fn end_early(api: &Api, request: LeaseRequest) -> impl Future<Output = Result<Self, Problem>> + Send;

    /// Ends the leases of a client that has gone. Where that fails, they run out.
    fn give_back(self, api: &Api, request: &LeaseRequest) -> impl Future<Output = ()> + Send;
}

type Client<L> = oneshot::Sender<Result<L, Problem>>;

pub async fn lease<L: Leases>(
    api: &Api,
    queue: &str,
    asked: LeaseTasks,
    idempotency: Option<Idempotency>,
    draining: Option<Extension<Draining>>,
) -> Result<L, Problem> {
    let errors = asked.errors();
    if !errors.is_empty() {
        return Err(Problem::validation(errors));
    }
    let request = LeaseRequest {
        queue: queue.to_owned(),
        worker: asked.worker,
        max: asked.max.unwrap_or(1) as usize,
        wait_ms: 0,
        lease_ms: asked.lease.map(|lease| lease.ms),
        idempotency,
        is_last: false,
    };
    let wait = asked.wait.map_or(Duration::ZERO, |wait| wait.duration().min(WAIT_MAX));
    let (client, leased) = oneshot::channel();
    supervision::spawn(lease_for::<L>(api.clone(), request.clone(), wait, client));
    tokio::select! {
        biased;
        leased = leased => leased.map_err(|_| Problem::new(Code::Internal, "the lease gave no answer"))?,
        // The worker asks another node.
        () = stopping(api, draining.map(|Extension(draining)| draining)) => L::end_early(api, request).await,
    }
}

/// Goes on when the client has gone, so that its leases are given back.
async fn lease_for<L: Leases>(api: Api, request: LeaseRequest, wait: Duration, mut client: Client<L>) {
    let leased = wait_in_steps(&api, &request, wait, &mut client).await;
    if let Err(Ok(leases)) = client.send(leased) {
        leases.give_back(&api, &request).await;
    }
}

async fn wait_in_steps<L: Leases>(
    api: &Api,
    request: &LeaseRequest,
    wait: Duration,
    client: &mut Client<L>,
) -> Result<L, Problem> {
    let deadline = Instant::now() + wait;
    loop {
        let step = deadline.saturating_duration_since(Instant::now()).min(WAIT_STEP);
        let is_last = Instant::now() + step >= deadline;
        let wait_ms = u64::try_from(step.as_millis()).unwrap_or(u64::MAX);
        let leased = L::ask(api, LeaseRequest { wait_ms, is_last, ..request.clone() }, step + LEASE_TIMEOUT).await?;
        if leased.is_answer() || is_last || client.is_closed() {
            return Ok(leased);
        }
    }
}
