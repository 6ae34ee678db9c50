//! Busy hosted actors in planned worlds. Their requests are slow, and ask other actors. None may fail or run twice, each
//! tell must arrive, and no two instances of one id may overlap.

use crate::{
    counters,
    faults::pause,
    violation,
    world::{World, until},
};
use futures::future::join_all;
use parking_lot::Mutex;
use quorate::prelude::*;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// Desk 0 is a singleton, and the others start on demand. A desk asks only higher ones, so there is no cycle.
const DESKS: u8 = 6;
const CLIENTS: u64 = 5;
/// Several slow requests may wait in one mailbox.
const TIMEOUT: Duration = Duration::from_secs(60);
const IDLE: Duration = Duration::from_secs(2);

const FINISHES_IN_STOP: &str = "planned: a request to an actor ends while its node stops";

/// The record of one world.
#[derive(Clone, Default)]
pub struct Desks(Arc<Mutex<Record>>);

#[derive(Default)]
struct Record {
    last_number: u64,
    running: BTreeSet<String>,
    begun: BTreeSet<u64>,
    ended: BTreeSet<u64>,
    told: Vec<u64>,
}

struct Desk<const IS_SINGLETON: bool>(Desks, Placed);

/// Takes an instance out of the record when it is dropped.
struct Running(Desks, String);

#[derive(Serialize, Deserialize)]
struct Request {
    number: u64,
    desk: u8,
    work_ms: u64,
    /// The desk asks this after its work.
    nested: Option<Box<Request>>,
    /// The desk stops itself afterwards.
    is_last: bool,
}

struct Message(Request, RpcReplyPort<()>);

impl ractor::Message for Message {}

impl Desks {
    pub fn register(&self, builder: Builder) -> Builder {
        let [first, others] = [self.clone(), self.clone()];
        builder
            .actor(Hosting::always(["0"]), move |at| (Desk::<true>(first.clone(), at), ()))
            .actor(Hosting::on_demand().idle(IDLE), move |at| (Desk::<false>(others.clone(), at), ()))
    }

    fn draw(&self, desk: u8, random: &mut StdRng) -> Request {
        let asks_another = desk + 1 < DESKS && random.random_ratio(1, 3);
        let nested = asks_another.then(|| Box::new(self.draw(random.random_range(desk + 1..DESKS), random)));
        let is_slow = random.random_ratio(1, 12);
        let work_ms = random.random_range(if is_slow { 3_000..5_000 } else { 0..200 });
        let mut record = self.0.lock();
        record.last_number += 1;
        Request { number: record.last_number, desk, work_ms, nested, is_last: random.random_ratio(1, 20) }
    }
}

impl<const IS_SINGLETON: bool> Hosted for Desk<IS_SINGLETON> {
    const NAME: &'static str = if IS_SINGLETON { "first-desk" } else { "desk" };
    type Request = Request;
    type Reply = ();

    fn message(request: Request, reply: RpcReplyPort<()>) -> Message {
        Message(request, reply)
    }
}

impl<const IS_SINGLETON: bool> Actor for Desk<IS_SINGLETON> {
    type Msg = Message;
    type State = Running;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Message>, (): ()) -> Result<Running, ActorProcessingErr> {
        let Self(desks, Placed { id, .. }) = self;
        if !desks.0.lock().running.insert(id.clone()) {
            violation(format!("ONE-INSTANCE: desk {id} starts while its last instance runs"));
        }
        Ok(Running(desks.clone(), id.clone()))
    }

    async fn handle(
        &self,
        me: ActorRef<Message>,
        Message(request, reply): Message,
        _: &mut Running,
    ) -> Result<(), ActorProcessingErr> {
        let Self(desks, Placed { cluster, .. }) = self;
        let Request { number, work_ms, nested, is_last, .. } = request;
        if !desks.0.lock().begun.insert(number) {
            violation(format!("AT-MOST-ONCE: a desk gets request {number} again"));
        }
        sleep(Duration::from_millis(work_ms)).await;
        if let Some(nested) = nested {
            send(cluster, *nested, false).await;
        }
        if *cluster.phase().borrow() == quorate_runtime::cluster::Phase::Draining {
            counters::count(FINISHES_IN_STOP);
        }
        desks.0.lock().ended.insert(number);
        if is_last {
            me.stop(None);
        }
        Ok(reply.send(())?)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.0.lock().running.remove(&self.1);
    }
}

/// Sends requests until `end`, and checks the tells.
pub async fn ask_until(world: &World, end: Instant, seed: u64) {
    counters::declare(FINISHES_IN_STOP);
    join_all((0..CLIENTS).map(|client| run_client(world, end, StdRng::seed_from_u64(seed ^ (0xDE5C + client))))).await;
    let lost = || {
        let record = world.desks.0.lock();
        record.told.iter().copied().find(|number| !record.ended.contains(number))
    };
    if !until(TIMEOUT, || lost().is_none()).await {
        violation(format!("LOST TELL: no desk has carried out request {:?}", lost()));
    }
}

/// Stops the lease, whose writes would disturb the other checks.
pub async fn finish(world: &World) {
    let cluster = world.nodes().swap_remove(0).cluster;
    while cluster.stop_entity("_lease", &format!("{}:0", Desk::<true>::NAME), None).await.is_err() {
        sleep(Duration::from_secs(1)).await;
    }
}

async fn run_client(world: &World, end: Instant, mut random: StdRng) {
    while Instant::now() < end {
        pause(&mut random, 0..=800).await;
        let Some(up) = world.node(random.random_range(0..world.size())) else { continue };
        if !up.is_in_balancer() {
            continue;
        }
        let _in_progress = up.requests.token();
        let request = world.desks.draw(random.random_range(0..DESKS), &mut random);
        let is_tell = random.random_ratio(1, 4);
        if is_tell {
            world.desks.0.lock().told.push(request.number);
        }
        send(&up.cluster, request, is_tell).await;
    }
}

async fn send(cluster: &Cluster, request: Request, is_tell: bool) {
    let Request { number, desk, .. } = request;
    let sent = match desk {
        0 => send_to::<true>(cluster, request, is_tell).await,
        _ => send_to::<false>(cluster, request, is_tell).await,
    };
    if let Err(error) = sent {
        violation(format!("FAILED ASK: request {number} to desk {desk} gets: {error}"));
    }
}

async fn send_to<const IS_SINGLETON: bool>(
    cluster: &Cluster,
    request: Request,
    is_tell: bool,
) -> Result<(), Unavailable> {
    let desk = cluster.actor::<Desk<IS_SINGLETON>>(request.desk.to_string()).timeout(TIMEOUT);
    if is_tell { desk.tell(request).await } else { desk.ask(request).await }
}
