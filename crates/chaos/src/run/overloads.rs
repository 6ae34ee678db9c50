//! Runs the overloads one after the other, beside the other faults, and checks their documents at the end.

use super::{
    injector::{Injector, Planned},
    testbed::Testbed,
};
use crate::{
    check::flood::{Flood, INVARIANT},
    cluster::list,
    faults::flood,
    overload::Overload,
    report::FaultRecord,
    verdict::Verdict,
    work::client::{Client, text},
};
use std::{
    collections::HashSet,
    sync::{Arc, OnceLock},
};
use tokio_util::sync::CancellationToken;

const EXPECTATION: &str = "the node serves what it can, and refuses the rest; a refused request changes nothing";

/// The results of the overloads that have ended.
#[derive(Default)]
pub(super) struct Overloaded {
    pub records: Vec<FaultRecord>,
    floods: Vec<Flood>,
    /// True if the run has overloads, also if none has begun.
    is_planned: bool,
}

/// Runs each overload at its time from now.
pub(super) async fn run(injector: &Injector, overloads: &[Overload], first_number: u64) -> Overloaded {
    let now = tokio::time::Instant::now();
    let mut overloaded = Overloaded { is_planned: !overloads.is_empty(), ..Overloaded::default() };
    for (number, overload) in (first_number..).zip(overloads) {
        if !injector.testbed.is_due(now + overload.at).await {
            break;
        }
        let _with_others = injector.alone.read().await;
        overloaded.add(injector, number, *overload).await;
    }
    overloaded
}

impl Overloaded {
    /// Reads the documents of each flood. Returns `None` if the run has no overload.
    pub async fn judge(&mut self, testbed: &Testbed) -> Option<Verdict> {
        if !self.is_planned {
            return None;
        }
        let mut verdict = Verdict::new(INVARIANT);
        for flood in std::mem::take(&mut self.floods) {
            match stored_ids(testbed, &flood.collection).await {
                Ok(stored) => flood.judge(&stored, &mut verdict),
                Err(reason) => verdict.violated(format!("{} cannot be read: {reason}", flood.collection), Vec::new()),
            }
        }
        Some(verdict)
    }

    async fn add(&mut self, injector: &Injector, number: u64, overload: Overload) {
        let Overload { at, lasts, node } = overload;
        let name = overload.to_string();
        let planned = Planned { number, name: name.clone(), expectation: EXPECTATION, at, lasts };
        let result = Arc::new(OnceLock::new());
        let keep = {
            let result = result.clone();
            move |flood: Flood| _ = result.set(flood)
        };
        let (outcome, mut record) =
            injector.perform(planned, move |stage| Box::pin(flood::overload(stage, node, keep))).await;
        injector.own.lock().count(&name, outcome);
        if let Some(flood) = Arc::into_inner(result).and_then(OnceLock::into_inner) {
            record.name = format!("{name}: {flood}");
            self.floods.push(flood);
        }
        self.records.push(record);
    }
}

/// Lists a collection. Each page may take as long as a recovery.
async fn stored_ids(testbed: &Testbed, collection: &str) -> Result<HashSet<String>, String> {
    let mut client = Client::new(0, &testbed.cluster.urls(), CancellationToken::new())?;
    let first_page = format!("/v1/documents/{collection}?limit=100");
    let mut path = first_page.clone();
    let mut ids = HashSet::new();
    loop {
        let page = tokio::time::timeout(testbed.settings.plan.recover_within, client.read(&path)).await;
        let page = page.map_err(|_| format!("no page in time; last attempt: {}", client.last_attempt))??;
        for entry in list(&page) {
            let id = text(&entry["id"]);
            path = format!("{first_page}&starting_after={id}");
            ids.insert(id.to_owned());
        }
        if page["has_more"] != true {
            return Ok(ids);
        }
    }
}
