//! A run with the built-in load of orders, tasks, workflows and documents.

use super::{Error, Observations, READY_WITHIN, Run};
use crate::{
    check,
    feed::Follower,
    final_round,
    load::{self, Workload},
    refused,
    report::Totals,
    work,
};
use std::sync::Arc;

impl Run {
    pub(super) async fn with_built_in_load(self: &Arc<Self>) -> Result<Observations, Error> {
        let plan = &self.settings.plan;
        let urls = self.cluster.urls();
        let follower = Follower::start(&urls, READY_WITHIN).await.map_err(Error::NotStarted)?;
        self.scripts.start_worker();
        let started = self.begin_load();
        let workloads = self.settings.workloads.clone();
        let has_orders = workloads.iter().any(|one| matches!(one, Workload::Checkout | Workload::HotSku));
        let load = load::start(load::Options {
            urls: urls.clone(),
            clients: plan.clients,
            workloads,
            seed: plan.seed,
            started,
        });
        let work = work::Clients::start(&urls, plan.recover_within).map_err(Error::Environment)?;
        let writers = refused::Writers::start(&urls).map_err(|error| Error::Environment(error.to_string()))?;
        let first_order = async {
            // On a slow machine, the faults could otherwise keep the load from ever setting its stock.
            if has_orders {
                load.until_first_order().await;
            }
        };
        let (timeline, moves) = self.under_load(Box::pin(first_order), &|| load.sample(), started).await?;
        let (history, work_verdicts, mut refused) = tokio::join!(load.stop(), work.finish(), writers.finish());
        refused.extend(check::refused::paths(&history));
        let consumer = follower.stop().await.map_err(Error::Environment)?;
        self.wait_until_idle().await;
        // 1.5 times the recovery limit: 90 s by default.
        let seen = check::observe::observe(&history, &urls, plan.recover_within.mul_f64(1.5)).await;
        // Read the ledger and the feed last: until the cluster is idle, orders still change.
        let ledger = self.gateway.as_ref().map(|gateway| gateway.ledger().clone());
        let readings = consumer.finish(plan.recover_within).await.map_err(Error::Environment)?;
        let mut verdicts = check::judge(&history, &seen, ledger.as_ref());
        verdicts.push(check::feed::judge(&history, &seen, &readings));
        verdicts.extend(work_verdicts);
        verdicts.extend(self.judge_refused(refused).await);
        verdicts.extend(self.judge_overloads().await);
        self.note("reading through each node as the owner of its shards");
        let turns = final_round::run(&self.cluster, &seen, plan.recover_within).await;
        verdicts.push(check::owned_reads::judge(&seen, &turns));
        self.run_check().await;
        verdicts.push(check::repairs::judge(&self.evidence().await));
        let mut totals = Totals::default();
        totals.add(&history);
        Ok(Observations { history, totals, timeline, moves, verdicts })
    }
}
