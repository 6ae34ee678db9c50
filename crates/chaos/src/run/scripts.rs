//! Starts, watches and stops the user's commands, and runs the fault `kill-worker` beside the other faults.

use super::injector::{Injector, Planned};
use crate::{
    cluster::Cluster,
    commands::{Commands, KILL_WORKER, WorkerKill},
    faults::{Stage, Trouble},
    progress::News,
    script::{self, Script},
    verdict::Verdict,
};
use std::{path::PathBuf, sync::Arc, time::Duration};
use tokio_util::sync::CancellationToken;

const EXPECTATION: &str = "the worker starts again, and repeats the work that it had not finished";
/// Time for the worker to end after the check. Then it is killed.
const WORKER_ENDS_WITHIN: Duration = Duration::from_secs(5);
const MORE_TIME: &str = "`recover_within` in a plan sets this limit";

/// The user's commands in one run.
pub(super) struct Scripts {
    pub load: Option<Script>,
    pub worker: Option<Arc<Script>>,
    check: Option<Script>,
    /// The commands list their refused writes here.
    pub refused_file: PathBuf,
    /// Time for the load to end, and for the check.
    timeout: Duration,
    /// Cancelled when the load or the worker has failed. No further fault begins then.
    pub failed: CancellationToken,
}

impl Scripts {
    pub fn new(commands: &Commands, cluster: &Cluster, timeout: Duration) -> Self {
        let urls = cluster.urls();
        let refused_file = cluster.dir().join("refused.txt");
        let script = |role, command: &Option<String>| {
            command.clone().map(|command| Script::new(role, command, &urls, refused_file.clone()))
        };
        Self {
            load: script(script::LOAD, &commands.load),
            worker: script(script::WORKER, &commands.worker).map(Arc::new),
            check: script(script::CHECK, &commands.check),
            refused_file,
            timeout,
            failed: CancellationToken::new(),
        }
    }

    pub fn start_worker(&self) {
        if let Some(worker) = &self.worker {
            worker.start();
        }
    }

    /// Notices a load that has failed, and a worker that has ended. Call it only before the load gets SIGTERM.
    pub fn watch(&self) {
        if let Some(load) = &self.load
            && let Some(status) = load.status()
            && !status.success()
        {
            load.fail_with(status);
        }
        if self.has_worker_failed() || self.load.as_ref().is_some_and(Script::has_failed) {
            self.failed.cancel();
        }
    }

    /// Notices a worker that has ended by itself.
    pub fn has_worker_failed(&self) -> bool {
        self.worker.as_deref().is_some_and(has_ended)
    }

    /// Sends SIGTERM to the load, and waits until all its processes have ended.
    pub async fn stop_load(&self, load: &Script) {
        self.watch();
        load.terminate();
        let within = self.timeout;
        if !load.wait(within, Script::is_gone).await {
            load.fail(&format!("hangs: it was still running {within:?} after SIGTERM; {MORE_TIME}"));
        } else if let Some(status) = load.status()
            && !status.success()
            && !script::is_terminated(status)
        {
            load.fail_with(status);
        }
    }

    /// Runs the check, if there is one.
    pub async fn run_check(&self, news: &(dyn Fn(News) + Send + Sync)) {
        let Some(check) = &self.check else { return };
        news(News::Note("running your check".into()));
        check.start();
        let within = self.timeout;
        check.wait(within, |check| check.status().is_some() || check.has_failed()).await;
        match check.status() {
            Some(status) if status.success() => check.kill(),
            Some(status) => check.fail_with(status),
            None => check.fail(&format!("hangs: it was still running after {within:?}; {MORE_TIME}")),
        }
    }

    /// Stops the worker, and returns the verdict on each command.
    pub async fn finish(&self) -> Vec<Verdict> {
        if let Some(worker) = &self.worker
            && !has_ended(worker)
        {
            worker.terminate();
            worker.wait(WORKER_ENDS_WITHIN, Script::is_gone).await;
        }
        [self.load.as_ref(), self.worker.as_deref(), self.check.as_ref()]
            .into_iter()
            .flatten()
            .map(Script::finish)
            .collect()
    }
}

/// Runs each kill at its time from now.
pub(super) async fn kill_workers(injector: &Injector, kills: &[WorkerKill], first_number: u64) {
    let Some(worker) = &injector.testbed.scripts.worker else { return };
    let now = tokio::time::Instant::now();
    for (number, &WorkerKill { at, lasts }) in (first_number..).zip(kills) {
        if !injector.testbed.is_due(now + at).await || has_ended(worker) {
            return;
        }
        let planned = Planned { number, name: KILL_WORKER.to_owned(), expectation: EXPECTATION, at, lasts };
        let worker = worker.clone();
        let outcome = injector.stage(planned, move |stage| Box::pin(kill_worker(stage, worker))).await;
        injector.own.lock().count(KILL_WORKER, outcome);
    }
}

async fn kill_worker(stage: &Stage<'_>, worker: Arc<Script>) -> Result<(), Trouble> {
    worker.kill();
    stage.begun();
    stage.last().await;
    worker.start();
    stage.healed();
    Ok(())
}

/// Any end of a worker is its failure.
fn has_ended(worker: &Script) -> bool {
    if let Some(status) = worker.ended() {
        worker.fail_with(status);
    }
    worker.has_failed()
}
