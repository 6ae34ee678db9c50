//! The sequence of a run: start, load, faults, recovery, idle cluster, checks.

mod combined;
mod growth;
mod overloads;

use super::{
    check::{self, repairs::Evidence},
    cluster::Cluster,
    combined::{Combination, Phase},
    fault::Kind,
    faults::{self, Moment, Stage, Times, Trouble},
    feed::Follower,
    final_round,
    growth::Move,
    load::{self, Load, Workload},
    local::describe,
    network::{Network, Place, Way},
    overload::Overload,
    plan::Plan,
    progress::{News, Progress},
    quiet,
    report::{self, FaultRecord, Report, System},
    schedule::Event,
    timeline::{self, Timeline},
    verdict::Verdict,
    work,
};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_test_gateway::{Gateway, by_card};
use std::{
    path::PathBuf,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};
use tokio::{
    sync::{RwLock, Semaphore},
    task::JoinSet,
};
use tokio_util::sync::CancellationToken;

/// Longest wait until every node of a new cluster is ready.
const READY_WITHIN: Duration = Duration::from_secs(90);
/// Interval at which the processes are checked.
const WATCH_EVERY: Duration = Duration::from_millis(200);

pub struct Settings {
    pub plan: Plan,
    /// The way in which network faults are caused.
    pub way: Way,
    pub workloads: Vec<Workload>,
    /// The command that repeats the run.
    pub command: String,
    /// Keep logs and data after a violation.
    pub keep_evidence: bool,
    /// Called for every event during the run.
    pub news: Arc<dyn Fn(News) + Send + Sync>,
}

/// Further settings of a run.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Extras {
    /// These faults run in order, after those of the plan.
    pub combined: Vec<Combination>,
    /// The program that the nodes run. By default it is this one.
    pub binary: Option<PathBuf>,
    /// The cluster makes these moves to more shards in order, while the faults go on.
    pub moves: Vec<Move>,
    /// These floods of requests run in order, beside the faults of the plan.
    pub overloads: Vec<Overload>,
}

/// The reasons why a run ended without a verdict.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// An error in the environment: an address, a directory, a process.
    #[error("{0}")]
    Environment(String),
    /// The cluster never became ready.
    #[error("the cluster did not start: {0}")]
    NotStarted(String),
}

/// Carries out a plan and checks the result. All its processes end with it, whatever happens.
///
/// # Errors
/// The run ended without a verdict. A violation is not an error: it is in the report.
pub async fn run(settings: Settings) -> Result<(Report, super::history::History), Error> {
    run_with(settings, Extras::default()).await
}

/// Like [`run`], with further settings.
///
/// # Errors
/// The run ended without a verdict. A violation is not an error: it is in the report.
pub async fn run_with(settings: Settings, extras: Extras) -> Result<(Report, super::history::History), Error> {
    let run = Arc::new(Run::start(settings, extras).await?);
    let follower = Follower::start(&run.cluster.urls(), READY_WITHIN).await.map_err(Error::NotStarted)?;
    let started = Instant::now();
    run.note(format!("network: {}", run.network.about));
    run.note("the cluster is ready; load begins");
    let load = load::start(load::Options {
        urls: run.cluster.urls(),
        clients: run.settings.plan.clients,
        workloads: run.settings.workloads.clone(),
        seed: run.settings.plan.seed,
        started,
    });
    let work = work::Clients::start(&run.cluster.urls(), run.settings.plan.recover_within);
    let work = work.map_err(Error::Environment)?;
    let (timeline, moves) = run.clone().under_load(&load, started).await;
    run.network.restore_all().await.map_err(Error::Environment)?;
    run.note("all faults have ended; waiting until the cluster is quiet");
    let (history, work_verdicts) = futures::future::join(load.stop(), work.finish()).await;
    let consumer = follower.stop().await.map_err(Error::Environment)?;
    let quiet = quiet::wait(&run.cluster, run.settings.plan.recover_within).await;
    run.own.lock().heals.expect(
        quiet.is_ok(),
        || format!("the cluster is not quiet {}", quiet.err().unwrap_or_default()),
        Vec::new,
    );
    run.note("checking");
    // 1.5 times the recovery limit: 90 s by default.
    let quiet_max = run.settings.plan.recover_within.mul_f64(1.5);
    let seen = check::observe::observe(&history, &run.cluster.urls(), quiet_max).await;
    // Read the ledger and the feed last: until the cluster is idle, orders still change.
    let ledger = run.gateway.ledger().clone();
    let readings = consumer.finish(run.settings.plan.recover_within).await.map_err(Error::Environment)?;
    let mut verdicts = check::judge(&history, &seen, Some(&ledger));
    verdicts.push(check::feed::judge(&history, &seen, &readings));
    verdicts.extend(work_verdicts);
    let mut overloaded = std::mem::take(&mut *run.overloaded.lock());
    verdicts.extend(run.judge_overloads(&overloaded).await);
    run.note("reading through each node as the owner of its shards");
    let turns = final_round::run(&run.cluster, &seen, run.settings.plan.recover_within).await;
    verdicts.push(check::owned_reads::judge(&seen, &turns));
    verdicts.push(check::repairs::judge(&run.evidence_of_repairs().await));
    verdicts.splice(0..0, run.own_verdicts());
    let mut records = run.records.lock().clone();
    let writes = timeline::acknowledged_writes(&history);
    report::measure_gaps(&mut records, &writes);
    // Overloads overlap with other faults, so their gaps are measured separately.
    report::measure_gaps(&mut overloaded.records, &writes);
    records.append(&mut overloaded.records);
    if let Some(mut moves) = moves {
        // Moves overlap with faults, so the beginning of one does not end the gap of the other.
        report::measure_gaps(&mut moves.records, &writes);
        records.append(&mut moves.records);
        verdicts.push(moves.verdict);
    }
    let plan = run.settings.plan.clone();
    let mut report =
        Report::new(run.settings.command.clone(), plan, System::this(), records, timeline.points(), verdicts);
    report.network = run.described_network().await;
    report.totals.add(&history);
    if report.failure().is_some() && run.settings.keep_evidence {
        run.cluster.keep_dir();
        report.evidence = Some(run.cluster.dir().display().to_string());
    }
    Ok((report, history))
}

struct Run {
    settings: Settings,
    combined: Vec<Combination>,
    moves: Vec<Move>,
    overloads: Vec<Overload>,
    overloaded: Mutex<overloads::Overloaded>,
    cluster: Cluster,
    network: Network,
    /// Charges the cards and records the charges.
    gateway: Gateway,
    /// One permit for each node that may be down while every shard keeps a majority.
    spare: Semaphore,
    /// Held for writing by a fault that runs alone, and for reading by all others.
    alone: RwLock<()>,
    own: Mutex<Own>,
    records: Mutex<Vec<FaultRecord>>,
    in_force: Mutex<Vec<(u64, String)>>,
}

/// A fault before it begins.
struct Planned {
    /// From 1.
    number: u64,
    name: String,
    expectation: &'static str,
    at: Duration,
    lasts: Duration,
}

/// Verdicts of the runner itself.
#[derive(Debug, Clone)]
struct Own {
    heals: Verdict,
    as_expected: Verdict,
    stays_up: Verdict,
    /// The combined faults have hit their phases.
    hit: Verdict,
}

impl Own {
    /// Counts the outcome of a fault.
    fn count(&mut self, fault: &str, outcome: Result<(), Trouble>) {
        let skip = |verdict: &mut Verdict, why: String| {
            verdict.skipped = Some(verdict.skipped.take().map_or(String::new(), |before| before + "; ") + &why);
        };
        match outcome {
            Ok(()) => {
                self.heals.checked += 1;
                self.as_expected.checked += 1;
            }
            Err(Trouble::NotHealed(why)) => self.heals.expect(false, || format!("{fault}: {why}"), Vec::new),
            Err(Trouble::Unexpected(why)) => self.as_expected.expect(false, || format!("{fault}: {why}"), Vec::new),
            Err(Trouble::NotDone(why)) => skip(&mut self.as_expected, format!("{fault} was not done: {why}")),
            Err(Trouble::Missed(why)) => skip(&mut self.hit, format!("{fault} missed its phase: {why}")),
        }
    }
}

impl Run {
    async fn start(settings: Settings, Extras { combined, binary, moves, overloads }: Extras) -> Result<Self, Error> {
        let environment = |error: std::io::Error| Error::Environment(error.to_string());
        let gateway = Gateway::open(by_card).await.map_err(environment)?;
        let by_proxy = settings.way.needs_proxies(&settings.plan) || combined.iter().any(|one| one.reset);
        let binary = binary.map_or_else(std::env::current_exe, Ok).map_err(environment)?;
        let mut node_settings = gateway.settings().to_vec();
        if combined.iter().any(|one| one.phase == Phase::Install) {
            node_settings.extend(faults::combined::INSTALL_SETTINGS.map(str::to_owned));
        }
        let cluster = Cluster::prepare(&settings.plan, by_proxy, &binary, &node_settings).map_err(environment)?;
        cluster.certify().map_err(environment)?;
        let mut places: Vec<Place> = cluster.nodes().iter().map(|node| node.place).collect();
        if settings.plan.events.iter().any(|event| event.fault.kind() == Kind::NewAddresses) {
            places.extend(cluster.nodes().iter().map(|node| node.other_place));
        }
        let network = Network::start_with(&settings.way, &settings.plan, &places, by_proxy).await;
        let network = network.map_err(Error::Environment)?;
        for node in cluster.nodes() {
            node.start(&[]).map_err(environment)?;
        }
        for node in cluster.nodes() {
            node.ready_within(READY_WITHIN).await.map_err(Error::NotStarted)?;
        }
        let spare = Semaphore::new(usize::from(settings.plan.ground().minority()));
        let mut stays_up = Verdict::new("nodes-stay-up");
        stays_up.checked = u64::from(settings.plan.nodes);
        let own = Own {
            heals: Verdict::new("heals"),
            as_expected: Verdict::new("faults-do-what-they-must"),
            stays_up,
            hit: Verdict::new("faults-hit-their-phase"),
        };
        let (own, records, in_force) = (Mutex::new(own), Mutex::default(), Mutex::default());
        Ok(Self {
            settings,
            combined,
            moves,
            overloads,
            overloaded: Mutex::default(),
            cluster,
            network,
            gateway,
            spare,
            alone: RwLock::default(),
            own,
            records,
            in_force,
        })
    }

    /// A run without faults has no verdict on their effects, and one without combined faults has none on phases.
    fn own_verdicts(&self) -> Vec<Verdict> {
        let Own { heals, as_expected, stays_up, hit } = self.own.lock().clone();
        let has_phases = !self.combined.is_empty();
        let has_timed_faults = !self.settings.plan.events.is_empty() || !self.overloads.is_empty();
        let has_faults = has_phases || has_timed_faults || !as_expected.violations.is_empty();
        [Some(heals), has_phases.then_some(hit), has_faults.then_some(as_expected), Some(stays_up)]
            .into_iter()
            .flatten()
            .collect()
    }

    async fn evidence_of_repairs(&self) -> Vec<Evidence> {
        let mut all = Vec::new();
        for node in self.cluster.nodes() {
            let replicas = node.ask("/admin/v1/replicas").await;
            all.push(Evidence { node: node.name.clone(), log: node.log_text(), replicas });
        }
        all
    }

    async fn described_network(&self) -> report::Network {
        let namespace = match &self.settings.way {
            Way::Namespace(namespace) => Some(namespace.id().to_owned()),
            Way::Proxy { .. } => None,
        };
        report::Network {
            way: self.settings.way.name(),
            about: self.network.about.clone(),
            namespace,
            packets_dropped: self.network.packets_dropped().await,
        }
    }

    fn note(&self, text: impl Into<String>) {
        (self.settings.news)(News::Note(text.into()));
    }

    /// Carries out the faults and watches everything else. Ends after the planned time, when the cluster has
    /// recovered from every fault, and has made its moves.
    async fn under_load(self: Arc<Self>, load: &Load, started: Instant) -> (Timeline, Option<growth::Moves>) {
        let mut watch = JoinSet::new();
        watch.spawn(self.clone().watch_processes());
        let mut timeline = Timeline::default();
        let mut tick = tokio::time::interval(timeline::EVERY);
        tick.tick().await;
        let healed = CancellationToken::new();
        let faults = async {
            // On a slow machine, the faults could otherwise keep the load from ever setting its stock.
            if self.settings.workloads.iter().any(|one| matches!(one, Workload::Checkout | Workload::HotSku)) {
                load.until_first_order().await;
            }
            let ends = Instant::now() + self.settings.plan.duration;
            futures::future::join(self.clone().timed_faults(started), self.run_overloads(started)).await;
            self.combined_faults(started).await;
            healed.cancel();
            tokio::time::sleep_until(ends.into()).await;
        };
        let mut work = Box::pin(futures::future::join(faults, self.grow(started, &healed)));
        let moves = loop {
            tokio::select! {
                _ = tick.tick() => self.sample(load, started, &mut timeline),
                ((), moves) = &mut work => break moves,
            }
        };
        watch.shutdown().await;
        (timeline, moves)
    }

    fn sample(&self, load: &Load, started: Instant, timeline: &mut Timeline) {
        let (elapsed, sample) = (started.elapsed(), load.sample());
        let point = timeline.add(elapsed, &sample);
        let progress = Progress {
            elapsed,
            duration: self.settings.plan.duration,
            point,
            acknowledged: sample.acknowledged,
            refused: sample.refused,
            unknown: sample.unknown,
            in_force: self.in_force.lock().iter().map(|(_, name)| name.clone()).collect(),
        };
        (self.settings.news)(News::Progress(progress));
    }

    /// Reports a violation when a node ends without a fault that allows it. Starts the node again, so that the run
    /// can continue.
    async fn watch_processes(self: Arc<Self>) {
        loop {
            for node in self.cluster.nodes() {
                let Ok(_turn) = node.busy.try_lock() else { continue };
                if node.is_meddled_with() {
                    continue;
                }
                if let Some(status) = node.ended() {
                    let how = format!("{} {} by itself: {}", node.name, describe(status), node.last_words());
                    self.note(&how);
                    self.own.lock().stays_up.violated(how, Vec::new());
                }
                // Also restarts a node after a fault that failed to do so.
                if let Err(error) = node.start(&[]) {
                    self.note(format!("{} cannot be started: {error}", node.name));
                }
            }
            tokio::time::sleep(WATCH_EVERY).await;
        }
    }

    /// Runs the faults of the plan, each at its time from now.
    async fn timed_faults(self: Arc<Self>, started: Instant) {
        let mut faults = JoinSet::new();
        for (number, event) in (1..).zip(self.settings.plan.events.clone()) {
            faults.spawn(self.clone().one_fault(number, event, started));
        }
        while let Some(ended) = faults.join_next().await {
            if let Err(error) = ended {
                self.own.lock().as_expected.violated(format!("a fault was not carried out: {error}"), Vec::new());
            }
        }
    }

    async fn one_fault(self: Arc<Self>, number: u64, event: Event, started: Instant) {
        tokio::time::sleep(event.at).await;
        let ground = self.settings.plan.ground();
        let away = u32::from(event.fault.away(ground).min(ground.minority()));
        let (_alone, _with_others) = match event.fault.runs_alone() {
            true => (Some(self.alone.write().await), None),
            false => (None, Some(self.alone.read().await)),
        };
        // The previous fault may take longer to recover than planned.
        let Ok(_spare) = self.spare.acquire_many(away).await else { return };
        let Event { at, lasts, fault } = event;
        let name = fault.to_string();
        let planned = Planned { number, name: name.clone(), expectation: fault.expectation(), at, lasts };
        let outcome =
            self.stage(planned, started, |stage| Box::pin(async move { faults::carry_out(stage, &fault).await })).await;
        self.own.lock().count(&name, outcome);
    }

    /// Runs one fault, and adds its record to those of the run.
    async fn stage(
        &self,
        planned: Planned,
        started: Instant,
        fault: impl for<'a> FnOnce(&'a Stage<'a>) -> BoxFuture<'a, Result<(), Trouble>>,
    ) -> Result<(), Trouble> {
        let (outcome, record) = self.perform(planned, started, fault).await;
        self.records.lock().push(record);
        outcome
    }

    /// Runs one fault, announces its beginning and its end, and restores the network.
    async fn perform(
        &self,
        Planned { number, name, expectation, at, lasts }: Planned,
        started: Instant,
        fault: impl for<'a> FnOnce(&'a Stage<'a>) -> BoxFuture<'a, Result<(), Trouble>>,
    ) -> (Result<(), Trouble>, FaultRecord) {
        let (times, hits) = (Mutex::new(Times::default()), OnceLock::new());
        let news = |moment| match moment {
            Moment::Begun => {
                self.in_force.lock().push((number, name.clone()));
                self.note(format!("{:>6.1} s  {name}", started.elapsed().as_secs_f64()));
            }
            Moment::Healed => {
                self.in_force.lock().retain(|(other, _)| *other != number);
                self.note(format!("{:>6.1} s  healed: {name}", started.elapsed().as_secs_f64()));
            }
        };
        let stage = Stage {
            cluster: &self.cluster,
            network: &self.network,
            number,
            lasts,
            recover_within: self.settings.plan.recover_within,
            times: &times,
            hits: &hits,
            news: &news,
        };
        let outcome = fault(&stage).await;
        self.in_force.lock().retain(|(other, _)| *other != number);
        if let Err(error) = self.network.restore(number).await {
            self.note(format!("{name} cannot be healed: {error}"));
        }
        let name = match (hits.get(), &outcome) {
            (Some(hits), _) => format!("{name} hit its phase; {hits}"),
            (None, Err(Trouble::Missed(_))) => format!("{name} missed its phase"),
            (None, _) => name,
        };
        self.own.lock().hit.checked += u64::from(hits.get().is_some());
        let trouble = outcome.as_ref().err().map(|trouble| trouble.reason().to_owned());
        let record = FaultRecord::named(name, expectation, at, *times.lock(), started, trouble);
        (outcome, record)
    }
}
