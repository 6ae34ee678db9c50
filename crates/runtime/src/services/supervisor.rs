//! Opens the services and Tokio tasks of apps for a session, and opens each of them again after a panic.
//!
//! ```text
//! open ─▶ run ─▶ `open` or one of its tasks panics ─▶ its other tasks and its requests end ─▶ pause ─▶ open
//! ```
//!
//! A panic in [`OwnerService::answer`] fails only that request. So no caller can make a service restart.

use super::{OwnedShard, OwnerService};
use crate::{
    hosted::HostedTypes,
    owner::{Owner, Session, Threads},
    request::Unavailable,
    routing::{Receiver, Refusal, Request, Tags},
};
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_entity::{codec, wire};
use quorate_net::__private::supervision::{self, Backoff};
use serde::{Deserialize, Serialize};
use std::{any::type_name, borrow::Cow, collections::BTreeMap, sync::Arc};
use tokio_util::sync::CancellationToken;

/// The label `kind` of the panics of services.
const KIND: &str = "owner_service";

/// The services and tasks that apps run at the owner of each shard.
#[derive(Clone, Default)]
pub struct Services {
    by_name: BTreeMap<&'static str, Opener>,
    tasks: Vec<(&'static str, Opener)>,
    pub hosted: HostedTypes,
    /// `None`: the node and its app share the runtime on which the node starts.
    pub threads: Option<Threads>,
}

/// Starts a service or a task. Only a service has a result.
type Opener = Arc<dyn Fn(OwnedShard) -> Option<Arc<dyn Open>> + Send + Sync>;

/// The services of a session, each with the token of its run. `None` between a panic and the next run.
#[derive(Default)]
struct OpenServices(Mutex<BTreeMap<&'static str, Option<OpenService>>>);

type OpenService = (Arc<dyn Open>, CancellationToken);

/// An open service behind a uniform interface.
trait Open: Send + Sync {
    fn answer(self: Arc<Self>, request: Bytes) -> BoxFuture<'static, Result<Vec<u8>, NoReply>>;
}

enum NoReply {
    /// The service has not seen the request.
    BadRequest(codec::Error),
    /// The service has acted.
    BadReply(codec::Error),
    Panicked,
}

/// The time from the opening of a service until it panics, or until the session ends.
#[derive(Clone)]
pub(super) struct Run {
    name: &'static str,
    ended: CancellationToken,
}

/// A request to a service of an app. The response is its encoded reply.
#[derive(Clone, Serialize, Deserialize)]
pub struct CallService {
    pub name: Cow<'static, str>,
    pub request: Bytes,
}

impl Request for CallService {
    type Response = Bytes;
    const TAGS: Tags = Tags::new(&[8], &[11]);
    const IS_CHANGE: bool = true;
    const MAY_WAIT: bool = true;

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let host = at.any_host()?;
        let owner = at.owner()?;
        let session = &owner.session;
        let name = &*self.name;
        let open = owner.parts.get_or(OpenServices::default).0.lock().get(name).cloned();
        // A session that has just ended has no services any more.
        if open.is_none() && !session.stop.is_cancelled() {
            return Err(Unavailable::Invalid { detail: format!("the owner has no service `{name}`") }.into());
        }
        // The caller also asks again while a service restarts.
        let (service, run) = open.flatten().ok_or_else(|| Refusal::not_owner(host))?;
        let _busy = owner.drains.service_requests.begin().ok_or(Refusal::ASK_AGAIN)?;
        let reply = tokio::select! {
            biased;
            () = run.cancelled() => return Err(Refusal::not_owner(host)),
            reply = session.threads.on_app(service.answer(self.request.clone())) => reply.unwrap_or(Err(NoReply::Panicked)),
        };
        Ok(reply
            .map_err(|why| match why {
                NoReply::BadRequest(error) => Unavailable::Invalid { detail: error.to_string() },
                NoReply::BadReply(error) => {
                    tracing::error!(service = name, %error, "a service has acted, but its reply cannot be sent");
                    Unavailable::OutcomeUnknown { shard: session.shard }
                }
                NoReply::Panicked => Unavailable::EntityFailed { key: format!("service/{name}") },
            })?
            .into())
    }
}

impl<S: OwnerService> Open for S {
    fn answer(self: Arc<Self>, request: Bytes) -> BoxFuture<'static, Result<Vec<u8>, NoReply>> {
        let answer = async move {
            let request = wire::decode("request", &request).map_err(NoReply::BadRequest)?;
            wire::encode("reply", &OwnerService::answer(self, request).await).map_err(NoReply::BadReply)
        };
        Box::pin(futures::FutureExt::map(supervision::watch(KIND, S::NAME, answer), |ended| {
            ended.unwrap_or(Err(NoReply::Panicked))
        }))
    }
}

impl Services {
    pub fn add<S: OwnerService>(&mut self, open: impl Fn(OwnedShard) -> Arc<S> + Send + Sync + 'static) {
        self.by_name.insert(S::NAME, Arc::new(move |shard| Some(open(shard))));
    }

    pub fn add_task<Fut: Future<Output = ()> + Send + 'static>(
        &mut self,
        run: impl Fn(OwnedShard) -> Fut + Send + Sync + 'static,
    ) {
        let start = move |shard: OwnedShard| {
            shard.spawn(run(shard.clone()));
            None
        };
        self.tasks.push((type_name::<Fut>(), Arc::new(start)));
    }

    /// Call it on the node's runtime.
    pub fn threads(&self) -> Threads {
        self.threads.clone().unwrap_or_else(Threads::current)
    }

    /// Opens all of them before it returns.
    pub fn open(&self, owner: &Arc<Owner>) {
        let open = owner.parts.get_or(OpenServices::default);
        open.0.lock().extend(self.by_name.keys().map(|name| (*name, None)));
        owner.at_close(move || {
            // Dropped without the lock, and under a guard: it runs the code of apps.
            let services = std::mem::take(&mut *open.0.lock());
            for (name, service) in services {
                _ = supervision::guard("drop", name, || drop(service));
            }
        });
        for (name, opener) in self.tasks.iter().cloned().chain(self.by_name.clone()) {
            let run = Run::begin(owner, name, &opener);
            owner.session.spawn(run.supervise(owner.clone(), opener));
        }
    }
}

impl Run {
    /// Runs a task until this run ends. Its panic ends the run.
    pub fn spawn(&self, session: &Session, task: BoxFuture<'static, ()>) {
        let Self { name, ended } = self.clone();
        supervision::spawn_on(
            &session.threads.app,
            session.running.track_future(async move {
                tokio::select! {
                    () = ended.cancelled() => {}
                    result = supervision::watch(KIND, name, task) => result.unwrap_or_else(|_| ended.cancel()),
                }
            }),
        );
    }

    fn begin(owner: &Arc<Owner>, name: &'static str, opener: &Opener) -> Self {
        let session = &owner.session;
        let run = Self { name, ended: session.stop.child_token() };
        let open = || {
            let _spawns_at_app = session.threads.app.enter();
            opener(OwnedShard(owner.clone(), run.clone()))
        };
        match supervision::guard(KIND, name, open) {
            Ok(Some(service)) => {
                let services = owner.parts.get_or(OpenServices::default);
                let mut open = services.0.lock();
                // A session that has closed must not be kept alive by a service.
                if !session.stop.is_cancelled() {
                    open.insert(name, Some((service, run.ended.clone())));
                }
            }
            Ok(None) => {}
            Err(_) => run.ended.cancel(),
        }
        run
    }

    async fn supervise(mut self, owner: Arc<Owner>, opener: Opener) {
        let mut backoff = Backoff::default();
        loop {
            self.ended.cancelled().await;
            // The former service is dropped first, because its gauges reset themselves.
            let former = owner.parts.get_or(OpenServices::default).0.lock().get_mut(self.name).and_then(Option::take);
            _ = supervision::guard("drop", self.name, || drop(former));
            backoff.wait().await;
            if owner.session.stop.is_cancelled() {
                return;
            }
            self = Self::begin(&owner, self.name, &opener);
        }
    }
}
