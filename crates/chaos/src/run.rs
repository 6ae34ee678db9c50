//! The sequence of a run: start, load, faults, recovery, idle cluster, checks.

mod built_in;
mod combined;
mod growth;
mod overloads;
mod own_load;
mod rollout;
mod scripts;

use super::{
    backlog,
    check::repairs::Evidence,
    cluster::Cluster,
    combined::{Combination, Phase},
    commands::{Commands, WorkerKill},
    fault::Kind,
    faults::{self, Moment, Stage, Times, Trouble},
    growth::Move,
    history::History,
    load::{Sample, Workload},
    local::describe,
    network::{Network, Place, Way},
    overload::Overload,
    plan::Plan,
    progress::{News, Progress},
    quiet,
    report::{self, FaultRecord, Report, System, Totals},
    rollout::Rollout,
    schedule::Event,
    timeline::{self, Timeline},
    verdict::Verdict,
};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_test_gateway::{Gateway, by_card};
use scripts::Scripts;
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
const NO_SHOP: &str = "this program has no shop, which the built-in load needs; pass your own with --load COMMAND";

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
    /// The user's load, worker and check.
    pub commands: Commands,
    /// The deploys of a second build, between the faults of the plan.
    pub rollout: Option<Rollout>,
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
pub async fn run(settings: Settings) -> Result<(Report, History), Error> {
    run_with(settings, Extras::default()).await
}

/// Like [`run`], with further settings.
///
/// # Errors
/// The run ended without a verdict. A violation is not an error: it is in the report.
pub async fn run_with(settings: Settings, extras: Extras) -> Result<(Report, History), Error> {
    let run = Arc::new(Run::start(settings, extras).await?);
    run.note(format!("network: {}", run.network.about));
    let observations = match &run.scripts.load {
        Some(load) => Box::pin(run.with_own_load(load)).await?,
        None => Box::pin(run.with_built_in_load()).await?,
    };
    let Observations { history, totals, timeline, moves, verdicts: of_load } = observations;
    // The first violation is the reason that the run gives. A failed deploy or command often explains the others.
    let mut verdicts = Vec::from_iter(run.rollout_verdict.lock().take());
    verdicts.extend(run.scripts.finish().await);
    verdicts.extend(run.own_verdicts());
    verdicts.extend(of_load);
    let mut overloaded = std::mem::take(&mut *run.overloaded.lock());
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
    report.totals = totals;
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
    worker_kills: Vec<WorkerKill>,
    rollout: Option<Rollout>,
    rollout_verdict: Mutex<Option<Verdict>>,
    scripts: Scripts,
    cluster: Cluster,
    network: Network,
    /// Charges the cards of the built-in load, and records the charges.
    gateway: Option<Gateway>,
    /// One permit for each node that may be down while every shard keeps a majority.
    spare: Semaphore,
    /// Held for writing by a deploy or a fault that runs alone, and for reading by all other faults.
    alone: RwLock<()>,
    own: Mutex<Own>,
    records: Mutex<Vec<FaultRecord>>,
    in_force: Mutex<Vec<(u64, String)>>,
}

/// The results of a run that depend on its kind of load.
struct Observations {
    history: History,
    totals: Totals,
    timeline: Timeline,
    moves: Option<growth::Moves>,
    verdicts: Vec<Verdict>,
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
    async fn start(settings: Settings, extras: Extras) -> Result<Self, Error> {
        let Extras { combined, binary, moves, overloads, mut commands, rollout } = extras;
        let environment = |error: std::io::Error| Error::Environment(error.to_string());
        let gateway = match commands.load {
            Some(_) => None,
            None => Some(Gateway::open(by_card).await.map_err(environment)?),
        };
        let by_proxy = settings.way.needs_proxies(&settings.plan) || combined.iter().any(|one| one.reset);
        let binary = binary.map_or_else(std::env::current_exe, Ok).map_err(environment)?;
        let mut node_settings = match &gateway {
            Some(gateway) => gateway.settings().to_vec(),
            None => vec![own_load::AUDIT_SETTING.to_owned()],
        };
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
        wait_until_ready(&cluster, gateway.is_some()).await?;
        if !overloads.is_empty() && cluster.node(1).lacks("/v1/documents/chaos-overload").await {
            return Err(Error::Environment("the fault `overload` writes documents, which this program lacks".into()));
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
            worker_kills: std::mem::take(&mut commands.worker_kills),
            rollout,
            rollout_verdict: Mutex::default(),
            scripts: Scripts::new(commands, &cluster),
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
        let has_timed_faults =
            !self.settings.plan.events.is_empty() || !self.overloads.is_empty() || !self.worker_kills.is_empty();
        let has_faults = has_phases || has_timed_faults || !as_expected.violations.is_empty();
        [Some(heals), has_phases.then_some(hit), has_faults.then_some(as_expected), Some(stays_up)]
            .into_iter()
            .flatten()
            .collect()
    }

    async fn evidence(&self) -> Vec<Evidence> {
        let mut all = Vec::new();
        for node in self.cluster.nodes() {
            let replicas = node.ask("/admin/v1/replicas").await;
            let violations = node.ask("/admin/v1/violations").await;
            all.push(Evidence { node: node.name.clone(), log: node.log_text(), replicas, violations });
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

    /// Returns the time from which the times of the run count.
    fn begin_load(&self) -> Instant {
        self.note("the cluster is ready; load begins");
        Instant::now()
    }

    /// Carries out the faults after `warm_up`, and watches everything else. Ends after the planned time, when the
    /// cluster has recovered from every fault, and has made its moves.
    async fn under_load(
        self: &Arc<Self>,
        warm_up: BoxFuture<'_, ()>,
        sample: &(dyn Fn() -> Sample + Sync),
        started: Instant,
    ) -> Result<(Timeline, Option<growth::Moves>), Error> {
        let mut watch = JoinSet::new();
        watch.spawn(self.clone().watch_processes());
        let mut timeline = Timeline::default();
        let mut tick = tokio::time::interval(timeline::EVERY);
        tick.tick().await;
        let healed = CancellationToken::new();
        let faults = async {
            warm_up.await;
            let ends = Instant::now() + self.settings.plan.duration;
            tokio::join!(
                self.clone().timed_faults(started),
                self.run_overloads(started),
                self.kill_workers(started),
                self.roll_out(started),
            );
            self.combined_faults(started).await;
            healed.cancel();
            self.is_due(ends.into()).await;
        };
        let mut work = Box::pin(futures::future::join(faults, self.grow(started, &healed)));
        let moves = loop {
            tokio::select! {
                _ = tick.tick() => self.record(&sample(), started, &mut timeline),
                ((), moves) = &mut work => break moves,
            }
        };
        watch.shutdown().await;
        self.network.restore_all().await.map_err(Error::Environment)?;
        self.note("all faults have ended; waiting until the cluster is quiet");
        Ok((timeline, moves))
    }

    /// Waits for a planned time. Returns false at once if one of the user's commands has failed.
    async fn is_due(&self, at: tokio::time::Instant) -> bool {
        let failed = &self.scripts.failed;
        failed.run_until_cancelled(tokio::time::sleep_until(at)).await;
        !failed.is_cancelled()
    }

    /// Counts it as a violation if the cluster does not become idle.
    async fn wait_until_idle(&self) {
        let idle = self.idle().await;
        self.own.lock().heals.expect(idle.is_ok(), || idle.err().unwrap_or_default(), Vec::new);
        self.note("checking");
    }

    async fn idle(&self) -> Result<(), String> {
        let within = self.settings.plan.recover_within;
        let has_worker = self.scripts.worker.is_some();
        let may_write = has_worker || self.scripts.load.is_some();
        // The effects that the first round has waited for may bring the worker more work.
        for _ in 0..if has_worker { 2 } else { 1 } {
            if has_worker {
                backlog::wait(&self.cluster, within, || self.scripts.has_worker_failed()).await?;
            }
            let quiet = quiet::wait(&self.cluster, within, may_write).await;
            quiet.map_err(|why| format!("the cluster is not quiet {why}"))?;
        }
        Ok(())
    }

    fn record(&self, sample: &Sample, started: Instant, timeline: &mut Timeline) {
        let elapsed = started.elapsed();
        let point = timeline.add(elapsed, sample);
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
    /// can continue. Also watches the user's commands.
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
            self.scripts.watch();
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
        if !self.is_due(tokio::time::Instant::now() + event.at).await {
            return;
        }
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
            has_own_load: self.scripts.load.is_some(),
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

/// Waits until all nodes are ready. A program without the shop does not know the settings of the card gateway.
async fn wait_until_ready(cluster: &Cluster, needs_shop: bool) -> Result<(), Error> {
    for node in cluster.nodes() {
        if let Err(why) = node.ready_within(READY_WITHIN).await {
            let has_no_shop = needs_shop && why.contains("`gateway") && why.contains("unknown");
            return Err(Error::NotStarted(if has_no_shop { NO_SHOP.to_owned() } else { why }));
        }
    }
    if needs_shop && cluster.node(1).lacks("/v1/orders").await {
        return Err(Error::NotStarted(NO_SHOP.to_owned()));
    }
    Ok(())
}
