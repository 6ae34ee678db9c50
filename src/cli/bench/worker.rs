//! One connection of the load.

use super::{
    receipts::Receipts,
    schedule::Schedule,
    stats::{Live, Stats},
    wire::{Answer, Connection, find, string_field},
    workload::Requests,
};
use crate::cli::args::Workload;
use quorate_client::node::Client;
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// Longest wait for one answer. It exceeds the longest `Prefer: wait`.
const ANSWER_MAX: Duration = Duration::from_secs(40);
/// Pause after an error, so that a node that is down or overloaded does not get a flood of requests.
const ERROR_PAUSE: Duration = Duration::from_millis(20);
/// Overdue requests are still sent for this long after the measurement.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);

/// The time of the measurement.
#[derive(Debug, Clone, Copy)]
pub(super) struct Window {
    pub begin: Instant,
    pub end: Instant,
}

pub(super) struct Worker {
    pub node: Client,
    pub workload: Workload,
    pub requests: Requests,
    pub window: Window,
    /// `None` in a closed loop.
    pub schedule: Option<Arc<Schedule>>,
    pub live: Arc<Live>,
    pub receipts: Option<Receipts>,
}

impl Worker {
    /// Runs until the end of the window. A request that began within the window counts even if it ends later;
    /// otherwise slow requests would be missing from the result.
    pub async fn run(mut self) -> Stats {
        let mut stats = Stats::new();
        let mut connection = None;
        while let Some(began) = self.next_due() {
            if began > Instant::now() {
                tokio::time::sleep_until(began).await;
            }
            let outcome = self.once(&mut connection).await;
            let ended = Instant::now();
            self.live.count(outcome.is_ok());
            let failed = outcome.is_err();
            if began >= self.window.begin {
                stats.record(outcome, ended - began, ended <= self.window.end);
            }
            if failed {
                tokio::time::sleep(ERROR_PAUSE).await;
            }
        }
        stats
    }

    /// Returns the time from which the next request's latency counts, or `None` at the end of the run.
    fn next_due(&self) -> Option<Instant> {
        let now = Instant::now();
        if now >= self.window.end + CATCH_UP_MAX {
            return None;
        }
        let due = self.schedule.as_deref().map_or(now, Schedule::next_due);
        (due < self.window.end).then_some(due)
    }

    /// Sends one request. The error is a problem code.
    async fn once(&mut self, connection: &mut Option<Connection>) -> Result<(), String> {
        let mut open = match connection.take() {
            Some(open) => open,
            None => Connection::open(&self.node).await.map_err(|error| format!("connect: {error}"))?,
        };
        let answer = match tokio::time::timeout(ANSWER_MAX, open.exchange(self.requests.next())).await {
            Err(_) => return Err("no answer in time".into()),
            Ok(Err(error)) => return Err(format!("connection: {}", error.kind())),
            Ok(Ok(answer)) => answer,
        };
        let outcome = judge(self.workload, &answer);
        if let (Some(receipts), Some(receipt)) = (&self.receipts, &answer.receipt) {
            receipts.keep(receipt, string_field(answer.body, "id").unwrap_or_default());
        }
        if !answer.last {
            *connection = Some(open);
        }
        outcome
    }
}

fn judge(workload: Workload, answer: &Answer<'_>) -> Result<(), String> {
    if !(200..300).contains(&answer.status) {
        let code = string_field(answer.body, "code").map(str::to_owned);
        return Err(code.unwrap_or_else(|| format!("status {}", answer.status)));
    }
    let wants_confirmed = matches!(workload, Workload::Checkout | Workload::HotSku | Workload::Basket);
    if wants_confirmed && find(answer.body, b"\"status\":\"confirmed\"").is_none() {
        return Err(format!("not confirmed: {}", string_field(answer.body, "status").unwrap_or("no status")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_confirmed_order_is_a_checkout() {
        let answer = |status, body| Answer { status, body, last: false, receipt: None };
        let confirmed = br#"{"id":"ord_1","status":"confirmed"}"#;
        assert_eq!(judge(Workload::Checkout, &answer(201, confirmed)), Ok(()));
        let pending = br#"{"id":"ord_1","status":"pending"}"#;
        assert_eq!(judge(Workload::Place, &answer(201, pending)), Ok(()));
        assert_eq!(judge(Workload::HotSku, &answer(201, pending)), Err("not confirmed: pending".into()));
        assert_eq!(judge(Workload::Basket, &answer(201, pending)), Err("not confirmed: pending".into()));
        assert_eq!(judge(Workload::Place, &answer(429, br#"{"code":"overloaded"}"#)), Err("overloaded".into()));
        assert_eq!(judge(Workload::Read, &answer(502, b"<html>")), Err("status 502".into()));
    }
}
