//! Checks NO-SILENT-DEATH and LIST-IS-WHOLE: an operator restarts nodes with three builds of an app, in any order.
//!
//! | build | has |
//! |---|---|
//! | [`OLD`] | the first version of the events |
//! | [`BROKEN`] | the second one. `decide`, `evolve`, `rows` and `placement` panic for some values |
//! | [`CORRECTED`] | the second one, and another list. All nodes begin and end with it |
//!
//! The services of all builds panic now and then. Meanwhile each read is right, or it fails with an error that does not
//! blame the request.

use crate::{
    counters, tell_order, violation,
    world::{Up, World, name, until},
};
use parking_lot::Mutex;
use quorate::{
    Builder, Cluster, Context, Decision, Effect, Entity,
    cluster::{AskError, Consistency, Listing, Unavailable},
    entity::{Row, codec},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

const OLD: u16 = 1;
const BROKEN: u16 = 2;
pub const CORRECTED: u16 = 3;

const IDS: [&str; 4] = ["a", "b", "c", "d"];
/// The receiver of all tells. The `placement` of [`BROKEN`] panics for it.
const NOWHERE: &str = "x";
const DEPLOY_PAUSE_MS: RangeInclusive<u64> = 5_000..=40_000;
const REQUEST_PAUSE_MS: RangeInclusive<u64> = 100..=2_000;
/// A service shows at this interval that it runs, and panics after [`BEATS`] of them.
const BEAT: Duration = Duration::from_secs(3);
const BEATS: u32 = 4;
/// The time in which a healed cluster runs its services, has settled again, or has delivered its tells.
const TIMEOUT: Duration = Duration::from_secs(300);

const DEPLOYS: &str = "operator deploys a build";
const TOO_OLD: &str = "gauge: a node is too old";
const FAILS: &str = "gauge: a request needs a failed entity";
const LISTS: &str = "gauge: a list is whole";
const PANICS: [&str; 5] = ["panic in decide", "panic in evolve", "panic in rows", "panic in placement", IN_SERVICE];
const IN_SERVICE: &str = "panic in a service";

/// Counts its commands, and tells [`NOWHERE`] of some.
struct Gauge<const BUILD: u16>;

#[derive(Default, Clone, Serialize, Deserialize)]
struct Counts {
    added: u64,
    told: u64,
}

#[derive(Default, Clone, Copy, Serialize, Deserialize)]
struct Add {
    tells: bool,
    breaks_decide: bool,
    breaks_evolve: bool,
}

impl<const BUILD: u16> Entity for Gauge<BUILD> {
    const TYPE: &'static str = "gauge";
    const EVENT_VERSION: u16 = if BUILD == OLD { 1 } else { 2 };
    const STATE_VERSION: u16 = Self::EVENT_VERSION;
    const LISTS_VERSION: u16 = if BUILD == CORRECTED { 2 } else { 1 };
    type State = Counts;
    type Command = Add;
    type Event = Add;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Counts, add: Add, _: &Context<'_>) -> Decision<Self> {
        panic_if(BUILD == BROKEN && add.breaks_decide, PANICS[0]);
        Decision::accept(vec![add], ()).with_all(add.tells.then(|| Effect::tell::<Self>(NOWHERE, &Add::default())))
    }

    fn evolve(counts: &mut Counts, add: &Add) {
        panic_if(BUILD == BROKEN && add.breaks_evolve, PANICS[1]);
        (counts.added, counts.told) = (counts.added + 1, counts.told + u64::from(add.tells));
    }

    fn rows(counts: &Counts) -> Vec<Row> {
        panic_if(BUILD == BROKEN && counts.added % 7 == 3, PANICS[2]);
        vec![Row::new(list_name::<BUILD>(), "", 0)]
    }

    fn placement(id: &str) -> &str {
        panic_if(BUILD == BROKEN && id == NOWHERE, PANICS[3]);
        id
    }

    fn upcast_event(version: u16, bytes: &[u8]) -> Result<Add, codec::Error> {
        match version {
            1 => codec::decode("event", bytes),
            found => Err(codec::Error::UnknownVersion { what: "event", found, known: Self::EVENT_VERSION }),
        }
    }
}

/// The things that the nodes of a world share with this check.
#[derive(Default)]
pub struct Deploys {
    /// Cancelled with the first deploy. In a world without one, the services only wait.
    begun: CancellationToken,
    /// The last time at which each service has run.
    beats: Mutex<BTreeMap<String, Instant>>,
    /// For each gauge, the least and the greatest number of commands that have taken effect.
    added: Mutex<[(u64, u64); IDS.len()]>,
}

impl Deploys {
    /// Adds a build of the app to a node.
    pub fn register(self: &Arc<Self>, builder: Builder, machine: usize, build: u16) -> Builder {
        let builder = match build {
            OLD => builder.entity::<Gauge<OLD>>().app_version("old"),
            BROKEN => builder.entity::<Gauge<BROKEN>>().app_version("broken"),
            _ => builder.entity::<Gauge<CORRECTED>>(),
        };
        let (of_node, of_owner) = (self.clone(), self.clone());
        builder.service(move |_| of_node.clone().serve(name(machine))).extend(move |node| {
            let deploys = of_owner.clone();
            node.owner_task(move |shard| deploys.clone().serve(owner_of(shard.id().0)));
        })
    }

    async fn serve(self: Arc<Self>, place: String) {
        self.begun.cancelled().await;
        for _ in 0..BEATS {
            self.beats.lock().insert(place.clone(), Instant::now());
            sleep(BEAT).await;
        }
        panic_if(true, IN_SERVICE);
    }

    /// Sends a command or a read, and judges the answer.
    async fn request<const BUILD: u16>(&self, cluster: &Cluster, random: &mut StdRng) {
        let which = random.random_range(0..IDS.len());
        let (gauge, before) = (cluster.entity::<Gauge<BUILD>>(IDS[which]), *self.added.lock());
        let judge = |which: usize, added: u64| {
            let (least, most) = before[which];
            if !(least..=most).contains(&added) {
                violation(format!(
                    "LIST-IS-WHOLE: build {BUILD} reads {added} of {}, not {least}..={most}",
                    IDS[which]
                ));
            }
        };
        let answer = match random.random_range(0..4) {
            0 => gauge.state(Consistency::Linearizable).await.map(|now| judge(which, now.state.added)),
            1 => cluster.list::<Gauge<BUILD>>(&Listing::of(list_name::<BUILD>(), "")).await.map(|page| {
                counters::count(LISTS);
                for (which, id) in IDS.into_iter().enumerate() {
                    let listed = page.data.iter().find(|listed| listed.place.id == id);
                    judge(which, listed.map_or(0, |listed| listed.state.added));
                }
            }),
            _ => {
                let [tells, breaks_decide, breaks_evolve] = [0.3, 0.2, 0.03].map(|share| random.random_bool(share));
                self.added.lock()[which].1 += 1;
                match gauge.ask(Add { tells, breaks_decide, breaks_evolve }).await {
                    Err(AskError::Unavailable(why)) => Err(why),
                    answer => {
                        self.added.lock()[which].0 += u64::from(answer.is_ok());
                        Ok(())
                    }
                }
            }
        };
        match answer {
            Err(why) if why.is_owner_too_old() => counters::count(TOO_OLD),
            Err(Unavailable::EntityFailed { .. }) => counters::count(FAILS),
            Err(why) if !why.is_retryable() => violation(format!("ROLLOUT: build {BUILD} gets {why:?}")),
            _ => {}
        }
    }

    /// The ways in which the corrected gauges differ from the commands that they have got.
    async fn differences(&self, cluster: &Cluster) -> Result<Vec<String>, Unavailable> {
        let page = cluster.list::<Gauge<CORRECTED>>(&Listing::of(list_name::<CORRECTED>(), "")).await?;
        let counts = |id: &str| page.data.iter().find(|listed| listed.place.id == id).map(|listed| &listed.state);
        let told = IDS.into_iter().filter_map(counts).map(|counts| counts.told).sum::<u64>();
        let expected = IDS.into_iter().zip(*self.added.lock()).chain([(NOWHERE, (told, told))]);
        let difference = |(id, (least, most)): (&str, (u64, u64))| {
            let added = counts(id).map_or(0, |counts| counts.added);
            (!(least..=most).contains(&added)).then(|| format!("gauge {id} has {added}, not {least}..={most}"))
        };
        Ok(expected.filter_map(difference).collect())
    }
}

pub fn declare_counters() {
    [DEPLOYS, TOO_OLD, FAILS, LISTS].into_iter().chain(PANICS).for_each(counters::declare);
}

/// Deploys builds and uses the gauges until `end`.
pub async fn deploy_now_and_then(world: &World, end: Instant, seed: u64) {
    world.deploys.begun.cancel();
    let deploy = async {
        let mut random = StdRng::seed_from_u64(seed ^ 0xDE91);
        loop {
            world.deploy(random.random_range(0..world.size()), random.random_range(OLD..=CORRECTED));
            counters::count(DEPLOYS);
            sleep(Duration::from_millis(random.random_range(DEPLOY_PAUSE_MS))).await;
        }
    };
    let requests = async {
        let mut random = StdRng::seed_from_u64(seed ^ 0x6A06);
        loop {
            sleep(Duration::from_millis(random.random_range(REQUEST_PAUSE_MS))).await;
            let Some(up) = world.node(random.random_range(0..world.size())) else { continue };
            up.gone.run_until_cancelled(request(&world.deploys, &up, &mut random)).await;
        }
    };
    _ = timeout_at(end, futures::future::join(deploy, requests)).await;
}

/// Checks that the builds of a healed cluster disturb nothing else. Then gives all nodes the corrected one, which must
/// recover everything.
pub async fn finish(world: &World) -> Vec<String> {
    if !world.deploys.begun.is_cancelled() {
        return Vec::new();
    }
    let mut found = tell_order::check(world).await;
    let (healed, beats) = (Instant::now(), &world.deploys.beats);
    let owners = (0..world.shards()).map(owner_of);
    let places: Vec<String> = world.members().into_iter().map(name).chain(owners).collect();
    let is_silent = |place: &String| beats.lock().get(place).is_none_or(|at| *at < healed);
    until(TIMEOUT, || !places.iter().any(is_silent)).await;
    found.extend(places.into_iter().filter(is_silent).map(|place| format!("no service runs on {place}")));

    for machine in 0..world.size() {
        if world.build(machine) != CORRECTED {
            world.deploy(machine, CORRECTED);
        }
        if !until(TIMEOUT, || world.is_settled()).await {
            found.push(format!("the cluster does not settle after the corrected build is on {}", name(machine)));
        }
    }
    found.extend(until_recovered(world).await);
    found.into_iter().map(|found| format!("NO-SILENT-DEATH: {found}")).collect()
}

async fn until_recovered(world: &World) -> Vec<String> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let Some(Up { cluster, .. }) = world.nodes().pop() else { return vec!["no node runs".into()] };
        let letters = cluster.dead_letters(None, 100).await.map(|page| page.data).unwrap_or_default();
        for letter in letters.into_iter().filter(|letter| &*letter.entity.entity_type == Gauge::<OLD>::TYPE) {
            _ = cluster.retry_dead_letter(letter.id, None).await;
        }
        let found = world.deploys.differences(&cluster).await.unwrap_or_else(|why| vec![why.to_string()]);
        if found.is_empty() || Instant::now() >= deadline {
            return found;
        }
        sleep(Duration::from_secs(5)).await;
    }
}

async fn request(deploys: &Deploys, up: &Up, random: &mut StdRng) {
    match up.build {
        OLD => deploys.request::<OLD>(&up.cluster, random).await,
        BROKEN => deploys.request::<BROKEN>(&up.cluster, random).await,
        _ => deploys.request::<CORRECTED>(&up.cluster, random).await,
    }
}

fn owner_of(shard: u16) -> String {
    format!("the owner of shard {shard}")
}

fn list_name<const BUILD: u16>() -> &'static str {
    if BUILD == CORRECTED { "every" } else { "all" }
}

/// Unwinds without the panic hook, for which every panic is a violation.
pub fn panic_if(is_due: bool, counter: &'static str) {
    if is_due {
        counters::count(counter);
        std::panic::resume_unwind(Box::new(counter));
    }
}
