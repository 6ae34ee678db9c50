//! Runs the overloads one after the other, beside the other faults, and checks their documents at the end.

use super::{Planned, Run};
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
    time::Instant,
};
use tokio_util::sync::CancellationToken;

const EXPECTATION: &str = "the node serves what it can, and refuses the rest; a refused request changes nothing";

/// The results of the overloads that have ended.
#[derive(Default)]
pub(super) struct Overloaded {
    pub records: Vec<FaultRecord>,
    floods: Vec<Flood>,
}

impl Run {
    /// Runs each overload at its time from now.
    pub(super) async fn run_overloads(&self, started: Instant) {
        let now = tokio::time::Instant::now();
        let first_number = (self.settings.plan.events.len() + self.combined.len()) as u64 + 1;
        for (number, overload) in (first_number..).zip(&self.overloads) {
            if !self.is_due(now + overload.at).await {
                return;
            }
            let _with_others = self.alone.read().await;
            self.one_overload(number, *overload, started).await;
        }
    }

    /// Reads the documents of each flood. Returns `None` if the run has no overload.
    pub(super) async fn judge_overloads(&self) -> Option<Verdict> {
        if self.overloads.is_empty() {
            return None;
        }
        let mut verdict = Verdict::new(INVARIANT);
        let floods = std::mem::take(&mut self.overloaded.lock().floods);
        for flood in floods {
            match self.stored_ids(&flood.collection).await {
                Ok(stored) => flood.judge(&stored, &mut verdict),
                Err(reason) => verdict.violated(format!("{} cannot be read: {reason}", flood.collection), Vec::new()),
            }
        }
        Some(verdict)
    }

    async fn one_overload(&self, number: u64, overload: Overload, started: Instant) {
        let Overload { at, lasts, node } = overload;
        let name = overload.to_string();
        let planned = Planned { number, name: name.clone(), expectation: EXPECTATION, at, lasts };
        let result = Arc::new(OnceLock::new());
        let keep = {
            let result = result.clone();
            move |flood: Flood| _ = result.set(flood)
        };
        let (outcome, mut record) =
            self.perform(planned, started, move |stage| Box::pin(flood::overload(stage, node, keep))).await;
        self.own.lock().count(&name, outcome);
        let mut overloaded = self.overloaded.lock();
        if let Some(flood) = Arc::into_inner(result).and_then(OnceLock::into_inner) {
            record.name = format!("{name}: {flood}");
            overloaded.floods.push(flood);
        }
        overloaded.records.push(record);
    }

    /// Lists a collection. Each page may take as long as a recovery.
    async fn stored_ids(&self, collection: &str) -> Result<HashSet<String>, String> {
        let mut client = Client::new(0, &self.cluster.urls(), CancellationToken::new())?;
        let first_page = format!("/v1/documents/{collection}?limit=100");
        let mut path = first_page.clone();
        let mut ids = HashSet::new();
        loop {
            let page = tokio::time::timeout(self.settings.plan.recover_within, client.read(&path)).await;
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
}
