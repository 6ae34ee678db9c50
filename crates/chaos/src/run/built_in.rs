//! A run with the built-in load of orders, tasks, workflows and documents, as far as the program has them.

use super::{
    Error, Extras, Observations,
    apps::Apps,
    testbed::{READY_WITHIN, Testbed},
    under_load::{self, Outcome},
    work_only::{self, WorkLoad},
};
use crate::{
    check,
    feed::Follower,
    final_round,
    load::{self, Workload},
    report::Totals,
};
use futures::future::OptionFuture;
use std::sync::Arc;

pub(super) async fn run(testbed: &Arc<Testbed>, extras: &Extras) -> Result<(Outcome, Observations), Error> {
    let apps = Apps::of(testbed.cluster.node(1)).await.map_err(|why| Error::NotStarted(why.to_owned()))?;
    if let Some(note) = apps.note() {
        testbed.note(note);
    }
    if apps.shop {
        Box::pin(with_shop(testbed, extras, apps.work)).await
    } else {
        Box::pin(work_only::run(testbed, extras)).await
    }
}

async fn with_shop(testbed: &Arc<Testbed>, extras: &Extras, has_work: bool) -> Result<(Outcome, Observations), Error> {
    let plan = &testbed.settings.plan;
    let urls = testbed.cluster.urls();
    let follower = Follower::start(&urls, READY_WITHIN).await.map_err(Error::NotStarted)?;
    testbed.scripts.start_worker();
    let started = testbed.begin_load();
    let workloads = testbed.settings.workloads.clone();
    let has_orders = workloads.iter().any(|one| matches!(one, Workload::Checkout | Workload::HotSku));
    let load =
        load::start(load::Options { urls: urls.clone(), clients: plan.clients, workloads, seed: plan.seed, started });
    let work = has_work.then(|| WorkLoad::start(testbed)).transpose()?;
    let first_order = async {
        // On a slow machine, the faults could otherwise keep the load from ever setting its stock.
        if has_orders {
            load.until_first_order().await;
        }
    };
    let mut outcome = under_load::run(testbed, extras, Box::pin(first_order), &|| load.sample(), started).await?;
    let (history, work) = tokio::join!(load.stop(), OptionFuture::from(work.map(WorkLoad::finish)));
    let (work_verdicts, mut refused) = work.unwrap_or_default();
    refused.extend(check::refused::paths(&history));
    let consumer = follower.stop().await.map_err(Error::Environment)?;
    testbed.wait_until_idle(&mut outcome.own.heals).await;
    // 1.5 times the recovery limit: 90 s by default.
    let seen = check::observe::observe(&history, &urls, plan.recover_within.mul_f64(1.5)).await;
    // Read the ledger and the feed last: until the cluster is idle, orders still change.
    let ledger = testbed.gateway.as_ref().map(|gateway| gateway.ledger().clone());
    let readings = consumer.finish(plan.recover_within).await.map_err(Error::Environment)?;
    let mut verdicts = check::judge(&history, &seen, ledger.as_ref());
    verdicts.push(check::feed::judge(&history, &seen, &readings));
    verdicts.extend(work_verdicts);
    verdicts.extend(testbed.judge_refused(refused).await);
    verdicts.extend(outcome.overloaded.judge(testbed).await);
    testbed.note("reading through each node as the owner of its shards");
    let turns = final_round::run(&testbed.cluster, &seen, plan.recover_within).await;
    verdicts.push(check::owned_reads::judge(&seen, &turns));
    testbed.scripts.run_check(&*testbed.settings.news).await;
    verdicts.push(check::repairs::judge(&testbed.evidence().await));
    let mut totals = Totals::default();
    totals.add(&history);
    Ok((outcome, Observations { history, totals, verdicts }))
}
