//! A worker's request for tasks or runs, which waits until there is one.

use crate::{dispatcher::LeaseRequest, tasks::request::LeaseTasks};
use axum::Extension;
use futures::{FutureExt as _, future::BoxFuture};
use quorate_http::{
    Api, Draining,
    problem::{Code, Problem},
    sse::stopping,
};
use quorate_runtime::{__private::supervision, cluster::Idempotency};
use std::time::Duration;
use tokio::{runtime::Handle, sync::oneshot, time::Instant};

/// The longest wait. A request with a longer one is answered earlier.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// Length of one step of a long wait, so that the loss of an owner costs one step and not the whole wait.
pub const WAIT_STEP: Duration = Duration::from_secs(5);
/// Maximum time to lease after the wait. If the answer came too late, the leases would belong to nobody.
const LEASE_TIMEOUT: Duration = Duration::from_secs(10);
/// A stopping node waits this long for the owner's answer to a request in progress.
const END_TIMEOUT: Duration = Duration::from_secs(3);
/// It asks for that answer at this interval, because the request may not have reached the owner yet.
const END_PAUSE: Duration = Duration::from_millis(100);

/// An owner's answer to a lease request.
pub trait Leases: Sized + Send + 'static {
    fn ask(api: &Api, request: LeaseRequest, timeout: Duration) -> impl Future<Output = Result<Self, Problem>> + Send;

    /// False if the request should go on waiting.
    fn is_answer(&self) -> bool;

    /// Makes the owner answer the requests that wait at a queue.
    fn end_waits(api: &Api, queue: &str) -> impl Future<Output = ()> + Send;

    /// The answer to a request that stops waiting, because this node stops.
    fn end_early(api: &Api, request: LeaseRequest) -> impl Future<Output = Result<Self, Problem>> + Send;

    /// Ends the leases of a client that has gone. Where that fails, they run out.
    fn give_back(self, api: &Api, request: &LeaseRequest) -> impl Future<Output = ()> + Send;
}

/// An answer on its way to the client. If the client goes away before it takes the leases, they are given back.
struct Answer<L: Leases>(Option<(L, Api, LeaseRequest)>);

impl<L: Leases> Answer<L> {
    fn take(mut self) -> L {
        self.0.take().expect("only this method and `drop` empty it").0
    }
}

impl<L: Leases> Drop for Answer<L> {
    fn drop(&mut self) {
        if let Some((leases, api, request)) = self.0.take().filter(|(leases, ..)| leases.is_answer())
            && let Ok(runtime) = Handle::try_current()
        {
            supervision::spawn_on(&runtime, async move { leases.give_back(&api, &request).await });
        }
    }
}

type Client<L> = oneshot::Sender<Result<Answer<L>, Problem>>;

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
    let draining = draining.map(|Extension(draining)| draining);
    let (client, mut leased) = oneshot::channel();
    supervision::spawn(lease_for::<L>(api.clone(), request.clone(), wait, stopping(api, draining.clone()), client));
    tokio::select! {
        biased;
        () = stopping(api, draining) => {}
        leased = &mut leased => {
            return leased.map_err(|_| Problem::new(Code::Internal, "the lease gave no answer"))?.map(Answer::take);
        }
    }
    match Box::pin(last_leases(api, queue, leased)).await {
        Some(leases) => Ok(leases),
        // The worker asks another node.
        None => L::end_early(api, request).await,
    }
}

/// Ends the wait of a request at the owner. Otherwise the owner could lease a task for it just as this node is gone.
async fn last_leases<L: Leases>(
    api: &Api,
    queue: &str,
    leased: oneshot::Receiver<Result<Answer<L>, Problem>>,
) -> Option<L> {
    let end_waits = async {
        loop {
            L::end_waits(api, queue).await;
            tokio::time::sleep(END_PAUSE).await;
        }
    };
    tokio::select! {
        biased;
        leased = leased => leased.ok()?.ok().map(Answer::take).filter(L::is_answer),
        _ = tokio::time::timeout(END_TIMEOUT, end_waits) => None,
    }
}

/// Goes on when the client has gone, so that its leases are given back.
async fn lease_for<L: Leases>(
    api: Api,
    request: LeaseRequest,
    wait: Duration,
    stop: BoxFuture<'static, ()>,
    mut client: Client<L>,
) {
    let leased = wait_in_steps(&api, &request, wait, stop, &mut client).await;
    _ = client.send(leased.map(|leases| Answer(Some((leases, api, request)))));
}

async fn wait_in_steps<L: Leases>(
    api: &Api,
    request: &LeaseRequest,
    wait: Duration,
    mut stop: BoxFuture<'static, ()>,
    client: &mut Client<L>,
) -> Result<L, Problem> {
    let deadline = Instant::now() + wait;
    loop {
        let step = deadline.saturating_duration_since(Instant::now()).min(WAIT_STEP);
        let is_last = Instant::now() + step >= deadline;
        let wait_ms = u64::try_from(step.as_millis()).unwrap_or(u64::MAX);
        let leased = L::ask(api, LeaseRequest { wait_ms, is_last, ..request.clone() }, step + LEASE_TIMEOUT).await?;
        // Another node that stops may have ended the wait early.
        let is_over = is_last && Instant::now() + END_PAUSE >= deadline;
        if leased.is_answer() || is_over || client.is_closed() || (&mut stop).now_or_never().is_some() {
            return Ok(leased);
        }
    }
}
