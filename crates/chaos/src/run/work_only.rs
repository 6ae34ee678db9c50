//! The built-in load of tasks, workflows and documents, and a run that has no other load.

use super::{
    Error, Extras, Observations,
    testbed::Testbed,
    under_load::{self, Outcome},
};
use crate::{check, load, meter::Meter, refused, verdict::Verdict, work};
use std::sync::Arc;

/// The clients that need the app `Work`.
pub(super) struct WorkLoad {
    clients: work::Clients,
    writers: refused::Writers,
}

impl WorkLoad {
    pub fn start(testbed: &Testbed) -> Result<Self, Error> {
        let urls = testbed.cluster.urls();
        let clients = work::Clients::start(&urls, testbed.settings.plan.recover_within).map_err(Error::Environment)?;
        let writers = refused::Writers::start(&urls).map_err(|error| Error::Environment(error.to_string()))?;
        Ok(Self { clients, writers })
    }

    /// Stops the clients. Returns their verdicts, and the paths of the refused writes.
    pub async fn finish(self) -> (Vec<Verdict>, Vec<String>) {
        tokio::join!(self.clients.finish(), self.writers.finish())
    }
}

/// The requests are not in the history, so the nodes' metrics count them.
pub(super) async fn run(testbed: &Arc<Testbed>, extras: &Extras) -> Result<(Outcome, Observations), Error> {
    let urls = testbed.cluster.urls();
    let meter = Meter::new(&testbed.cluster);
    testbed.scripts.start_worker();
    let started = testbed.begin_load();
    let watch = load::watch(urls.clone(), started);
    let work = WorkLoad::start(testbed)?;
    let sample = || meter.total().fill(watch.sample());
    let mut outcome = tokio::select! {
        ended = under_load::run(testbed, extras, Box::pin(async {}), &sample, started) => ended?,
        () = meter.follow(&testbed.cluster) => unreachable!("the meter never stops"),
    };
    let (mut verdicts, refused) = work.finish().await;
    let counts = meter.read(&testbed.cluster).await;
    testbed.wait_until_idle(&mut outcome.own.heals).await;
    let history = watch.stop().await;
    let seen = check::observe::observe(&history, &urls, testbed.settings.plan.recover_within).await;
    verdicts.extend(testbed.judge_refused(refused).await);
    verdicts.extend(check::judge_nodes(&history, &seen));
    verdicts.extend(outcome.overloaded.judge(testbed).await);
    testbed.scripts.run_check(&*testbed.settings.news).await;
    verdicts.push(check::repairs::judge(&testbed.evidence().await));
    Ok((outcome, Observations { history, totals: counts.totals(), verdicts }))
}
