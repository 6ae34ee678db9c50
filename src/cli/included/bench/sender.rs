//! One connection of the load.

use super::{
    args::{Bench, Workload},
    receipts::Receipts,
    stats::Live,
    trace::Trace,
    workload::{Kind, Requests},
};
use quorate_client::node::{self, Client, Response};
use serde::Deserialize;
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// An answer may take this much longer than `Prefer: wait`.
const ANSWER_MARGIN: Duration = Duration::from_secs(10);

/// The parts of a run that all its connections share.
pub(super) struct Load<'a> {
    pub args: &'a Bench,
    pub nodes: Vec<Client>,
    pub run: String,
    /// The ids for the workload `read`.
    pub orders: Vec<String>,
    pub live: Arc<Live>,
    pub receipts: Option<Receipts>,
    pub trace: Option<Trace>,
}

/// Sends one request at a time to one node. It connects when it has no open connection.
pub(super) struct Sender {
    node: usize,
    client: Client,
    workload: Workload,
    requests: Requests,
    live: Arc<Live>,
    receipts: Option<Receipts>,
    trace: Option<Trace>,
}

/// The times and the outcome of one request.
pub(super) struct Sample {
    pub due: Instant,
    pub sent: Instant,
    pub ended: Instant,
    /// The position of the node in [`Load::nodes`].
    pub node: usize,
    /// `None` if no answer came.
    pub status: Option<u16>,
    /// The error is a problem code.
    pub outcome: Result<(), String>,
}

#[derive(Deserialize)]
struct Order<'a> {
    status: &'a str,
}

impl Sender {
    /// No two senders of a run may have the same `number`, because it is part of their idempotency keys.
    pub fn new(load: &Load<'_>, node: usize, number: u32) -> Self {
        let Load { args, run, orders, .. } = load;
        let kind = Kind::of(args.workload, args.skus, args.lines, orders);
        Self {
            node,
            client: load.nodes[node].clone().with_timeout(Duration::from_secs(args.wait) + ANSWER_MARGIN),
            workload: args.workload,
            requests: Requests::new(kind, run, number, is_checkout(args.workload).then_some(args.wait)),
            live: load.live.clone(),
            receipts: load.receipts.clone(),
            trace: load.trace.clone(),
        }
    }

    /// Sends the next request, and waits for its answer or the timeout.
    pub async fn send(&mut self, due: Instant) -> Sample {
        let sent = Instant::now();
        let (status, outcome) = match self.requests.send_next(&self.client).await {
            Ok(answer) => {
                if let Some(receipts) = &self.receipts
                    && let Some(receipt) = answer.header("x-receipt")
                {
                    receipts.keep(receipt, answer.json()["id"].as_str().unwrap_or_default());
                }
                (Some(answer.status), judge(self.workload, &answer))
            }
            Err(error) => (None, Err(error_code(&error))),
        };
        let sample = Sample { due, sent, ended: Instant::now(), node: self.node, status, outcome };
        self.live.count(sample.outcome.is_ok());
        if let Some(trace) = &self.trace {
            trace.request(&sample);
        }
        sample
    }

    pub fn disconnect(&mut self) {
        // A clone has no connection yet.
        self.client = self.client.clone();
    }
}

pub(super) fn judge(workload: Workload, answer: &Response) -> Result<(), String> {
    if !answer.is_success() {
        let code = answer.json()["code"].as_str().map(str::to_owned);
        return Err(code.unwrap_or_else(|| format!("status {}", answer.status)));
    }
    if !is_checkout(workload) {
        return Ok(());
    }
    match serde_json::from_slice::<Order<'_>>(&answer.body).map_or("no status", |order| order.status) {
        "confirmed" => Ok(()),
        other => Err(format!("not confirmed: {other}")),
    }
}

/// The name under which the report counts a request without an answer.
pub(super) fn error_code(error: &node::Error) -> String {
    match error {
        node::Error::TimedOut { .. } => "no answer in time".into(),
        node::Error::Broken { reason, .. } => format!("connection: {reason}"),
        not_sent => format!("connect: {not_sent}"),
    }
}

/// True if a request waits until its order is confirmed.
fn is_checkout(workload: Workload) -> bool {
    matches!(workload, Workload::Checkout | Workload::HotSku | Workload::Basket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_confirmed_order_is_a_checkout() {
        assert!(!is_checkout(Workload::Place), "placing does not wait");
        let answer =
            |status, body: &'static [u8]| Response { status, headers: hyper::HeaderMap::new(), body: body.into() };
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
