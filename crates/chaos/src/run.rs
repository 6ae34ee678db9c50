//! The sequence of a run: start, load, faults, recovery, idle cluster, checks.

use super::{
    check,
    cluster::Cluster,
    fault::{Fault, Kind},
    faults::{self, Moment, Stage, Times, Trouble},
    feed::{self, Follower},
    load::{self, Load, Workload},
    local::describe,
    network::{Network, Place, Way},
    plan::Plan,
    progress::{News, Progress},
    quiet,
    report::{self, FaultRecord, Report, System},
    schedule::Event,
    timeline::{self, Timeline},
    verdict::Verdict,
};
use parking_lot::Mutex;
use quorate_test_gateway::{Gateway, by_card};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    sync::{RwLock, Semaphore},
    task::JoinSet,
};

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
    let run = Arc::new(Run::start(settings).await?);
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
    let timeline = run.clone().under_load(&load, started).await;
    run.network.restore_all().await.map_err(Error::Environment)?;
    run.note("all faults have ended; waiting until the cluster is quiet");
    let history = load.stop().await;
    let readers = follower.stop().await.map_err(Error::Environment)?;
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
    let parts = feed::finish(readers, run.settings.plan.recover_within).await;
    let mut verdicts = check::judge(&history, &seen, Some(&ledger));
    verdicts.push(check::feed::judge(&history, &seen, &parts));
    verdicts.splice(0..0, run.own.lock().clone().verdicts(&run.settings.plan));
    let mut records = run.records.lock().clone();
    report::measure_gaps(&mut records, &timeline::acknowledged_writes(&history));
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

/// Verdicts of the runner itself.
#[derive(Debug, Clone)]
struct Own {
    heals: Verdict,
    as_expected: Verdict,
    stays_up: Verdict,
}

impl Own {
    /// A plan without faults has no verdict on their effects.
    fn verdicts(self, plan: &Plan) -> Vec<Verdict> {
        match plan.events.is_empty() && self.as_expected.violations.is_empty() {
            true => vec![self.heals, self.stays_up],
            false => vec![self.heals, self.as_expected, self.stays_up],
        }
    }
}

impl Run {
    async fn start(settings: Settings) -> Result<Self, Error> {
        let environment = |error: std::io::Error| Error::Environment(error.to_string());
        let gateway = Gateway::open(by_card).await.map_err(environment)?;
        let by_proxy = settings.way.needs_proxies(&settings.plan);
        let cluster = Cluster::prepare(&settings.plan, by_proxy, &gateway.settings()).map_err(environment)?;
        cluster.certify().map_err(environment)?;
        let mut places: Vec<Place> = cluster.nodes().iter().map(|node| node.place).collect();
        if settings.plan.events.iter().any(|event| event.fault.kind() == Kind::NewAddresses) {
            places.extend(cluster.nodes().iter().map(|node| node.other_place));
        }
        let network = Network::start(&settings.way, &settings.plan, &places).await.map_err(Error::Environment)?;
        for node in cluster.nodes() {
            node.start(&[]).map_err(environment)?;
        }
        for node in cluster.nodes() {
            node.ready_within(READY_WITHIN).await.map_err(Error::NotStarted)?;
        }
        let spare = Semaphore::new(usize::from(settings.plan.ground().minority()));
        let mut stays_up = Verdict::new("nodes-stay-up");
        stays_up.checked = u64::from(settings.plan.nodes);
        let own = Own { heals: Verdict::new("heals"), as_expected: Verdict::new("faults-do-what-they-must"), stays_up };
        let (own, records, in_force) = (Mutex::new(own), Mutex::default(), Mutex::default());
        Ok(Self { settings, cluster, network, gateway, spare, alone: RwLock::default(), own, records, in_force })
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
    /// recovered from every fault.
    async fn under_load(self: Arc<Self>, load: &Load, started: Instant) -> Timeline {
        let mut faults = JoinSet::new();
        for (number, event) in (1..).zip(self.settings.plan.events.clone()) {
            faults.spawn(self.clone().one_fault(number, event, started));
        }
        let mut watch = JoinSet::new();
        watch.spawn(self.clone().watch_processes());
        let mut timeline = Timeline::default();
        let mut tick = tokio::time::interval(timeline::EVERY);
        tick.tick().await;
        let ends = started + self.settings.plan.duration;
        while Instant::now() < ends || !faults.is_empty() {
            tokio::select! {
                _ = tick.tick() => self.sample(load, started, &mut timeline),
                Some(ended) = faults.join_next(), if !faults.is_empty() => {
                    if let Err(error) = ended {
                        self.own.lock().as_expected.violated(format!("a fault was not carried out: {error}"), Vec::new());
                    }
                }
            }
        }
        watch.shutdown().await;
        timeline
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

    async fn one_fault(self: Arc<Self>, number: u64, event: Event, started: Instant) {
        tokio::time::sleep_until((started + event.at).into()).await;
        let ground = self.settings.plan.ground();
        let away = u32::from(event.fault.away(ground).min(ground.minority()));
        let (_alone, _with_others) = match event.fault.runs_alone() {
            true => (Some(self.alone.write().await), None),
            false => (None, Some(self.alone.read().await)),
        };
        // The previous fault may take longer to recover than planned.
        let Ok(_spare) = self.spare.acquire_many(away).await else { return };
        let times = Mutex::new(Times::default());
        let name = event.fault.to_string();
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
            lasts: event.lasts,
            recover_within: self.settings.plan.recover_within,
            times: &times,
            news: &news,
        };
        let outcome = Box::pin(faults::carry_out(&stage, &event.fault)).await;
        self.in_force.lock().retain(|(other, _)| *other != number);
        if let Err(error) = self.network.restore(number).await {
            self.note(format!("{name} cannot be healed: {error}"));
        }
        let trouble = self.judge(&event.fault, outcome);
        let record = FaultRecord::new(&event, *times.lock(), started, trouble);
        self.records.lock().push(record);
    }

    /// Counts the outcome of a fault. Returns a description of the problem, if there was one.
    fn judge(&self, fault: &Fault, outcome: Result<(), Trouble>) -> Option<String> {
        let mut own = self.own.lock();
        match outcome {
            Ok(()) => {
                own.heals.checked += 1;
                own.as_expected.checked += 1;
                None
            }
            Err(Trouble::NotHealed(why)) => {
                own.heals.expect(false, || format!("{fault}: {why}"), Vec::new);
                Some(why)
            }
            Err(Trouble::Unexpected(why)) => {
                own.as_expected.expect(false, || format!("{fault}: {why}"), Vec::new);
                Some(why)
            }
            Err(Trouble::NotDone(why)) => {
                let before = own.as_expected.skipped.take().map_or(String::new(), |before| before + "; ");
                own.as_expected.skipped = Some(format!("{before}{fault} was not done: {why}"));
                Some(why)
            }
        }
    }
}
