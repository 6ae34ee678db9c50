//! [`Injector`]: runs single faults, keeps those apart that must not overlap, and records their outcomes.

use super::{Extras, testbed::Testbed};
use crate::{
    faults::{self, Moment, Stage, Times, Trouble},
    plan::Plan,
    report::FaultRecord,
    schedule::Event,
    verdict::Verdict,
};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use std::{
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};
use tokio::{
    sync::{RwLock, Semaphore},
    task::JoinSet,
};

pub(super) struct Injector {
    pub testbed: Arc<Testbed>,
    /// The times of the run count from here.
    pub started: Instant,
    /// Held for writing by a deploy or a fault that runs alone, and for reading by all other faults.
    pub alone: RwLock<()>,
    pub own: Mutex<Own>,
    pub records: Mutex<Vec<FaultRecord>>,
    /// One permit for each node that may be down while every shard keeps a majority.
    spare: Semaphore,
    in_force: Mutex<Vec<(u64, String)>>,
}

/// A fault before it begins.
pub(super) struct Planned {
    /// From 1.
    pub number: u64,
    pub name: String,
    pub expectation: &'static str,
    pub at: Duration,
    pub lasts: Duration,
}

/// Verdicts of the runner itself.
#[derive(Debug, Clone)]
pub(super) struct Own {
    pub heals: Verdict,
    as_expected: Verdict,
    pub stays_up: Verdict,
    /// The combined faults have hit their phases.
    hit: Verdict,
}

impl Own {
    fn new(plan: &Plan) -> Self {
        let mut stays_up = Verdict::new("nodes-stay-up");
        stays_up.checked = u64::from(plan.nodes);
        Self {
            heals: Verdict::new("heals"),
            as_expected: Verdict::new("faults-do-what-they-must"),
            stays_up,
            hit: Verdict::new("faults-hit-their-phase"),
        }
    }

    /// A run without faults has no verdict on their effects, and one without combined faults has none on phases.
    pub fn verdicts(self, plan: &Plan, extras: &Extras) -> Vec<Verdict> {
        let Self { heals, as_expected, stays_up, hit } = self;
        let has_phases = !extras.combined.is_empty();
        let has_timed_faults =
            !plan.events.is_empty() || !extras.overloads.is_empty() || !extras.commands.worker_kills.is_empty();
        let has_faults = has_phases || has_timed_faults || !as_expected.violations.is_empty();
        [Some(heals), has_phases.then_some(hit), has_faults.then_some(as_expected), Some(stays_up)]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Counts the outcome of a fault.
    pub fn count(&mut self, fault: &str, outcome: Result<(), Trouble>) {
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

impl Injector {
    pub fn new(testbed: Arc<Testbed>, started: Instant) -> Self {
        let plan = &testbed.settings.plan;
        Self {
            started,
            alone: RwLock::default(),
            own: Mutex::new(Own::new(plan)),
            records: Mutex::default(),
            spare: Semaphore::new(usize::from(plan.ground().minority())),
            in_force: Mutex::default(),
            testbed,
        }
    }

    /// The names of the faults that have begun and are not healed.
    pub fn in_force(&self) -> Vec<String> {
        self.in_force.lock().iter().map(|(_, name)| name.clone()).collect()
    }

    pub fn note_with_time(&self, text: &str) {
        self.testbed.note(format!("{:>6.1} s  {text}", self.started.elapsed().as_secs_f64()));
    }

    /// Runs the faults of the plan, each at its time from now.
    pub async fn timed_faults(self: Arc<Self>) {
        let mut faults = JoinSet::new();
        for (number, event) in (1..).zip(self.testbed.settings.plan.events.clone()) {
            faults.spawn(self.clone().one_fault(number, event));
        }
        while let Some(ended) = faults.join_next().await {
            if let Err(error) = ended {
                self.own.lock().as_expected.violated(format!("a fault was not carried out: {error}"), Vec::new());
            }
        }
    }

    async fn one_fault(self: Arc<Self>, number: u64, event: Event) {
        if !self.testbed.is_due(tokio::time::Instant::now() + event.at).await {
            return;
        }
        let ground = self.testbed.settings.plan.ground();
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
            self.stage(planned, |stage| Box::pin(async move { faults::carry_out(stage, &fault).await })).await;
        self.own.lock().count(&name, outcome);
    }

    /// Runs one fault, and adds its record to those of the run.
    pub async fn stage(
        &self,
        planned: Planned,
        fault: impl for<'a> FnOnce(&'a Stage<'a>) -> BoxFuture<'a, Result<(), Trouble>>,
    ) -> Result<(), Trouble> {
        let (outcome, record) = self.perform(planned, fault).await;
        self.records.lock().push(record);
        outcome
    }

    /// Runs one fault, announces its beginning and its end, and restores the network.
    pub async fn perform(
        &self,
        Planned { number, name, expectation, at, lasts }: Planned,
        fault: impl for<'a> FnOnce(&'a Stage<'a>) -> BoxFuture<'a, Result<(), Trouble>>,
    ) -> (Result<(), Trouble>, FaultRecord) {
        let (times, hits) = (Mutex::new(Times::default()), OnceLock::new());
        let news = |moment| match moment {
            Moment::Begun => {
                self.in_force.lock().push((number, name.clone()));
                self.note_with_time(&name);
            }
            Moment::Healed => {
                self.in_force.lock().retain(|(other, _)| *other != number);
                self.note_with_time(&format!("healed: {name}"));
            }
        };
        let stage = Stage {
            cluster: &self.testbed.cluster,
            network: &self.testbed.network,
            number,
            lasts,
            recover_within: self.testbed.settings.plan.recover_within,
            has_own_load: self.testbed.scripts.load.is_some(),
            times: &times,
            hits: &hits,
            news: &news,
        };
        let outcome = fault(&stage).await;
        self.in_force.lock().retain(|(other, _)| *other != number);
        if let Err(error) = self.testbed.network.restore(number).await {
            self.testbed.note(format!("{name} cannot be healed: {error}"));
        }
        let name = match (hits.get(), &outcome) {
            (Some(hits), _) => format!("{name} hit its phase; {hits}"),
            (None, Err(Trouble::Missed(_))) => format!("{name} missed its phase"),
            (None, _) => name,
        };
        self.own.lock().hit.checked += u64::from(hits.get().is_some());
        let trouble = outcome.as_ref().err().map(|trouble| trouble.reason().to_owned());
        let record = FaultRecord::named(name, expectation, at, *times.lock(), self.started, trouble);
        (outcome, record)
    }
}
