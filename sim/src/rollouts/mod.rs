//! Checks NOTHING-IS-DROPPED: an operator deploys a second build of an app, under faults and under load.
//!
//! ```text
//! old build ─▶ one node is new ─▶ back, if the way is open ─▶ all nodes are new ─▶ read every replica
//! ```
//!
//! If a node refuses the new build, all nodes get the old one again. The rollout has a cluster of its own, and runs at the
//! end of a world.

mod builds;

pub use builds::OLD;

use crate::{
    conditions::Condition,
    counters,
    settings::{Settings, one_of},
    world::{Role, Up, World, name, until},
};
use builds::{Build, CASES, Entry, Hop, IDS, Mistake, Reading};
use futures::future::join_all;
use parking_lot::Mutex;
use quorate::{
    Builder, Config,
    cluster::{AskError, Consistency},
};
use quorate_runtime::cluster::rollout::rollout;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{
    collections::BTreeMap,
    ops::RangeInclusive,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout};

const NODES: usize = 3;
const CLIENTS: u64 = 6;
/// The clients leave the last ledger alone, so only a node's start can bring it up to date.
const BUSY_IDS: usize = IDS.len() - 1;
const REQUEST_PAUSE_MS: RangeInclusive<u64> = 50..=600;
const FAULT_MS: RangeInclusive<u64> = 200..=3_000;
const DELAY: Duration = Duration::from_millis(300);
/// The time between two steps of the operator. It is longer than the lag of `way_back_open`.
const STEP: Duration = Duration::from_secs(3);
/// The time in which a node starts, a healed cluster settles, or the tells and timers arrive.
const TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const ENDS_WITHIN: Duration = Duration::from_secs(900);

const TAKEN_BACK: &str = "rollout: a new build is taken back";
const REFUSED: &str = "rollout: a node refuses to start";
const TOO_OLD: &str = "rollout: a node is too old";
const NOTED: &str = "rollout: an added field is acknowledged among old nodes";

/// Returns the violations. Each world with an odd seed has a rollout, which first switches that world off.
pub async fn check(finished: &World, seed: u64) -> Vec<String> {
    let cases = CASES[1..].iter().map(|case| case.name);
    cases.chain([TAKEN_BACK, REFUSED, TOO_OLD, NOTED]).for_each(counters::declare);
    if seed.is_multiple_of(2) {
        return Vec::new();
    }
    finished.members().into_iter().for_each(|machine| finished.set_role(machine, Role::Spare));
    let new = 1 + (seed / 2) as usize % (CASES.len() - 1);
    counters::count(CASES[new].name);
    let mut config = Config::for_node("", "");
    config.cluster.shards = 2;
    config.cluster.replication_factor = 3;
    config.shard.checkpoint_interval = Duration::from_secs(1);
    // With this seed, all founders speak the newest protocol.
    let world =
        World::start(Settings { is_rollout: true, ..Settings::fixed(NODES, Duration::ZERO, config) }, 4 * seed + 2);
    let rollout = Rollout {
        world,
        new: new as u16,
        mistake: CASES[new].mistake,
        random: Mutex::new(StdRng::seed_from_u64(seed ^ 0x2011)),
        sent: Mutex::default(),
        found: Mutex::default(),
        is_complete: AtomicBool::new(false),
    };
    let result = timeout(ENDS_WITHIN, Box::pin(rollout.run())).await;
    let problem = result.unwrap_or_else(|_| Err(format!("no end within {ENDS_WITHIN:?}"))).err();
    let found = rollout.found.into_inner().into_values().chain(problem);
    found.map(|problem| format!("NOTHING-IS-DROPPED: {problem} ({})", CASES[new].name)).collect()
}

/// Adds a build of the app to a node.
pub fn register(builder: Builder, build: u16) -> Builder {
    code(build).register(builder)
}

fn code(build: u16) -> &'static dyn Build {
    CASES[usize::from(build)].build
}

struct Rollout {
    world: Arc<World>,
    new: u16,
    mistake: Option<Mistake>,
    random: Mutex<StdRng>,
    /// The position of a command is the number of its entry.
    sent: Mutex<Vec<Sent>>,
    /// The first violation of each kind that has not ended the rollout.
    found: Mutex<BTreeMap<&'static str, String>>,
    /// True once all nodes run the new build.
    is_complete: AtomicBool,
}

struct Sent {
    ledger: usize,
    entry: Entry,
    /// `None` if the client does not know.
    has_effect: Option<bool>,
}

impl Rollout {
    async fn run(&self) -> Result<(), String> {
        self.settle().await?;
        self.use_everything().await?;
        tokio::select! {
            biased;
            operated = self.operate() => operated?,
            _ = join_all((0..CLIENTS).map(|_| self.client())) => {}
        }
        self.settle().await?;
        patiently(async || self.check_replicas().await).await
    }

    async fn operate(&self) -> Result<(), String> {
        sleep(STEP).await;
        let first = self.random.lock().random_range(0..NODES);
        if !self.under_faults(self.deploy(first, self.new)).await? {
            return self.take_back().await;
        }
        self.under_faults(sleep(STEP)).await;
        self.settle().await?;
        sleep(STEP).await;
        let is_open = |up: &Up| rollout(&up.cluster).is_some_and(|rollout| rollout.way_back_open);
        if self.mistake != Some(Mistake::UsesEarly) && self.world.nodes().iter().all(is_open) {
            counters::count(TAKEN_BACK);
            self.take_back().await?;
        }
        for machine in 0..NODES {
            if self.world.build(machine) != self.new && !self.under_faults(self.deploy(machine, self.new)).await? {
                return self.take_back().await;
            }
        }
        self.is_complete.store(true, Ordering::Relaxed);
        self.under_faults(sleep(STEP)).await;
        Ok(())
    }

    /// Returns `false` if the node refuses the build, and has a reason.
    async fn deploy(&self, machine: usize, build: u16) -> Result<bool, String> {
        let world = &self.world;
        world.deploy(machine, build);
        let is_ready = || world.node(machine).is_some_and(|up| up.is_in_balancer());
        if !until(TIMEOUT, || is_ready() || world.refusal(machine).is_some()).await {
            return Err(format!("{} does not start with build {build}", name(machine)));
        }
        let Some(refusal) = world.refusal(machine) else {
            sleep(STEP).await;
            return Ok(true);
        };
        if build == OLD || self.mistake != Some(Mistake::Misreads) {
            return Err(format!("{} refuses a correct build: {refusal}", name(machine)));
        }
        counters::count(REFUSED);
        Ok(false)
    }

    async fn take_back(&self) -> Result<(), String> {
        for machine in (0..NODES).filter(|machine| self.world.build(*machine) != OLD) {
            self.deploy(machine, OLD).await?;
        }
        self.settle().await?;
        self.use_everything().await.map_err(|problem| format!("after the way back, {problem}"))
    }

    async fn settle(&self) -> Result<(), String> {
        let is_settled = until(TIMEOUT, || self.world.is_settled()).await;
        if is_settled { Ok(()) } else { Err("the cluster does not settle".to_owned()) }
    }

    /// Injects one fault after the other, until `step` ends.
    async fn under_faults<T>(&self, step: impl Future<Output = T>) -> T {
        let faults = async {
            loop {
                self.pause(FAULT_MS).await;
                let _fault = self.world.impose(self.draw_fault());
                self.pause(FAULT_MS).await;
            }
        };
        tokio::select! {
            biased;
            result = step => result,
            never = faults => never,
        }
    }

    fn draw_fault(&self) -> Condition {
        let random = &mut *self.random.lock();
        let from = random.random_range(0..NODES);
        let to = (from + random.random_range(1..NODES)) % NODES;
        let delay = Condition::Delay { from, to, by: DELAY };
        one_of(random, &[Condition::Down(from), Condition::Isolated(from), Condition::Cut { from, to }, delay])
    }

    async fn pause(&self, ms: RangeInclusive<u64>) {
        let ms = self.random.lock().random_range(ms);
        sleep(Duration::from_millis(ms)).await;
    }

    async fn client(&self) {
        loop {
            self.pause(REQUEST_PAUSE_MS).await;
            let (machine, ledger, hop) = {
                let random = &mut *self.random.lock();
                let hop = one_of(random, &[None, Some(Hop::Stays), Some(Hop::Tell), Some(Hop::Timer)]);
                (random.random_range(0..NODES), random.random_range(0..BUSY_IDS), hop)
            };
            let Some(up) = self.world.node(machine) else { continue };
            let request = async {
                match hop {
                    Some(hop) => _ = self.write(&up, ledger, hop).await,
                    None => _ = self.read(&up, ledger, Consistency::Linearizable).await,
                }
            };
            up.gone.run_until_cancelled(request).await;
        }
    }

    /// Writes and reads each ledger through each node.
    async fn use_everything(&self) -> Result<(), String> {
        for up in self.world.nodes() {
            for ledger in 0..IDS.len() {
                patiently(async || self.write(&up, ledger, Hop::Stays).await).await?;
                patiently(async || self.read(&up, ledger, Consistency::Linearizable).await).await?;
            }
        }
        Ok(())
    }

    async fn write(&self, up: &Up, ledger: usize, hop: Hop) -> Result<(), String> {
        let is_complete = self.is_complete.load(Ordering::Relaxed);
        let position = self.sent.lock().len();
        let number = position as u64;
        // Some commands of a new build have only values that the old one knows.
        let entry = Entry { number, hop, note: number % 3 };
        let entry = code(up.build).sendable(entry, is_complete || self.mistake == Some(Mistake::UsesEarly));
        self.sent.lock().push(Sent { ledger, entry, has_effect: None });
        let Err(error) = code(up.build).send(&up.cluster, IDS[ledger], entry).await else {
            self.sent.lock()[position].has_effect = Some(true);
            if entry.note != 0 && (0..NODES).any(|machine| self.world.build(machine) == OLD) {
                counters::count(NOTED);
            }
            return Ok(());
        };
        self.sent.lock()[position].has_effect = (!error.is_outcome_unknown()).then_some(false);
        Err(self.judge(up, "a command", &error))
    }

    async fn read(&self, up: &Up, ledger: usize, consistency: Consistency) -> Result<Vec<Entry>, String> {
        let reading = code(up.build).read(&up.cluster, IDS[ledger], consistency).await;
        let Reading { state, folded, events } = reading.map_err(|why| self.judge(up, "a read", &why.into()))?;
        if state != folded {
            let place = if consistency == Consistency::Local { "a replica's state" } else { "the result of a read" };
            let (id, difference) = (IDS[ledger], state.iter().zip(&folded).find(|(own, right)| own != right));
            self.report(place, format!("{place} differs from the events of {id}: {difference:?}"));
        }
        Ok(events)
    }

    /// Reports an error that is not retryable, and returns the text of any error.
    fn judge(&self, up: &Up, request: &'static str, error: &AskError<String>) -> String {
        let text = format!("{request} of build {} gets {error:?}", up.build);
        match error {
            AskError::Unavailable(why) if why.is_owner_too_old() => counters::count(TOO_OLD),
            error if !error.is_retryable() => self.report(request, text.clone()),
            _ => {}
        }
        text
    }

    async fn check_replicas(&self) -> Result<(), String> {
        for up in self.world.nodes() {
            let mut ledgers = Vec::new();
            for ledger in 0..IDS.len() {
                ledgers.push(self.read(&up, ledger, Consistency::Local).await?);
            }
            self.sent.lock().iter().try_for_each(|sent| sent.check(&ledgers))?;
            let listed = code(up.build).count(&up.cluster).await.map_err(|why| format!("a list gets {why:?}"))?;
            if listed != IDS.len() && self.mistake != Some(Mistake::KeepsOldRows) {
                return Err(format!("the list has {listed} of {} ledgers", IDS.len()));
            }
        }
        Ok(())
    }

    fn report(&self, kind: &'static str, problem: String) {
        tracing::error!(problem, "a violation");
        self.found.lock().entry(kind).or_insert(problem);
    }
}

impl Sent {
    /// Compares the command, and its tell or timer, with the events of all ledgers.
    fn check(&self, ledgers: &[Vec<Entry>]) -> Result<(), String> {
        let stored = |ledger: usize, like: Entry| -> Vec<Entry> {
            ledgers[ledger]
                .iter()
                .copied()
                .filter(|entry| (entry.number, entry.hop) == (like.number, like.hop))
                .collect()
        };
        let has_effect = self.has_effect.unwrap_or_else(|| !stored(self.ledger, self.entry).is_empty());
        for (ledger, entry) in [(self.ledger, self.entry)].into_iter().chain(self.entry.passed_on(self.ledger)) {
            let what = if entry.hop == Hop::Arrived { "a tell or a timer" } else { "a command" };
            let problem = match (has_effect, stored(ledger, entry).as_slice()) {
                (false, []) => continue,
                (true, [one]) if *one == entry => continue,
                (true, [_]) => "has lost its added field",
                (true, []) => "is lost",
                (true, _) => "has taken effect twice",
                (false, _) => "has taken effect in spite of a refusal",
            };
            return Err(format!("{what} {problem}: {entry:?} in {}", IDS[ledger]));
        }
        Ok(())
    }
}

/// Repeats an attempt until it succeeds, or returns its last error.
async fn patiently<T>(attempt: impl AsyncFn() -> Result<T, String>) -> Result<T, String> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let result = attempt().await;
        if result.is_ok() || Instant::now() >= deadline {
            return result;
        }
        sleep(RETRY_PAUSE).await;
    }
}
