//! The sequence of a run: start, load, faults, recovery, idle cluster, checks.

mod apps;
mod built_in;
mod combined;
mod growth;
mod injector;
mod overloads;
mod own_load;
mod rollout;
mod scripts;
mod testbed;
mod under_load;
mod work_only;

use super::{
    combined::Combination,
    commands::Commands,
    growth::Move,
    history::History,
    load::Workload,
    network::Way,
    overload::Overload,
    plan::Plan,
    progress::News,
    report::{self, Report, System, Totals},
    rollout::Rollout,
    timeline,
    verdict::Verdict,
};
use std::{path::PathBuf, sync::Arc};
use testbed::Testbed;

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
    /// The cluster makes these reshardings in order, while the faults go on.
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
    let testbed = Arc::new(Testbed::start(settings, &extras).await?);
    let Testbed { settings, scripts, cluster, network, .. } = &*testbed;
    testbed.note(format!("network: {}", network.about));
    let (outcome, observations) = match &scripts.load {
        Some(load) => Box::pin(own_load::run(&testbed, &extras, load)).await?,
        None => Box::pin(built_in::run(&testbed, &extras)).await?,
    };
    let Observations { history, totals, verdicts: of_load } = observations;
    // The first violation is the reason that the run gives. A failed deploy or command often explains the others.
    let mut verdicts = Vec::from_iter(outcome.rollout);
    verdicts.extend(scripts.finish().await);
    verdicts.extend(outcome.own.verdicts(&settings.plan, &extras));
    verdicts.extend(of_load);
    verdicts.extend(outcome.moves.verdict);
    let writes = timeline::acknowledged_writes(&history);
    let mut records = Vec::new();
    // Overloads and reshardings overlap with other faults, so the start of one does not end the gap of the other.
    for mut group in [outcome.records, outcome.overloaded.records, outcome.moves.records] {
        report::measure_gaps(&mut group, &writes);
        records.append(&mut group);
    }
    let points = outcome.timeline.points();
    let mut report =
        Report::new(settings.command.clone(), settings.plan.clone(), System::this(), records, points, verdicts);
    report.network = testbed.described_network().await;
    report.totals = totals;
    if report.failure().is_some() && settings.keep_evidence {
        cluster.keep_dir();
        report.evidence = Some(cluster.dir().display().to_string());
    }
    Ok((report, history))
}

/// The results of a run that depend on its kind of load.
struct Observations {
    history: History,
    totals: Totals,
    verdicts: Vec<Verdict>,
}
