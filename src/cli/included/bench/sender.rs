//! One connection of the load.

use super::{
    args::{Bench, Workload},
    receipts::Receipts,
    stats::Live,
    trace::Trace,
    wire::{Answer, Connection, find, string_field},
    workload::{Envelope, Requests},
};
use crate::cli::Failure;
use quorate_client::node::Client;
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// An answer may take this much longer than `Prefer: wait`.
const ANSWER_MARGIN: Duration = Duration::from_secs(10);

/// The parts of a run that all its connections share.
pub(super) struct Load<'a> {
    pub args: &'a Bench,
    pub nodes: Vec<Target>,
    pub run: String,
    /// The ids for the workload `read`.
    pub orders: Vec<String>,
    pub live: Arc<Live>,
    pub receipts: Option<Receipts>,
    pub trace: Option<Trace>,
}

/// A node that gets requests.
#[derive(Clone)]
pub(super) struct Target {
    pub client: Arc<Client>,
    pub envelope: Envelope,
}

/// Sends one request at a time to one node. It connects when it has no open connection.
pub(super) struct Sender {
    node: usize,
    client: Arc<Client>,
    connection: Option<Connection>,
    workload: Workload,
    requests: Requests,
    timeout: Duration,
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

impl Target {
    pub fn new(url: &str, args: &Bench) -> Result<Self, Failure> {
        let client = super::prepare::client(url, args)?;
        let envelope = Envelope { host: client.host(), token: args.credentials.token()?, wait_seconds: args.wait };
        Ok(Self { client: Arc::new(client), envelope })
    }
}

impl Sender {
    /// No two senders of a run may have the same `number`, because it is part of their idempotency keys.
    pub fn new(load: &Load<'_>, node: usize, number: u32) -> Self {
        let Load { args, run, .. } = load;
        let Target { client, envelope } = &load.nodes[node];
        let requests = match args.workload {
            Workload::Read => Requests::reads(envelope, &load.orders, number),
            Workload::Basket => Requests::baskets(envelope, run, number, args.skus, args.lines),
            Workload::Task => Requests::tasks(envelope, run, number),
            Workload::Document => Requests::documents(envelope),
            order => Requests::orders(envelope, order, run, number, args.skus),
        };
        Self {
            node,
            client: client.clone(),
            connection: None,
            workload: args.workload,
            requests,
            timeout: Duration::from_secs(args.wait) + ANSWER_MARGIN,
            live: load.live.clone(),
            receipts: load.receipts.clone(),
            trace: load.trace.clone(),
        }
    }

    /// Sends the next request, and waits for its answer or the timeout.
    pub async fn send(&mut self, due: Instant) -> Sample {
        let sent = Instant::now();
        let (status, outcome) = match tokio::time::timeout(self.timeout, self.exchange()).await {
            Ok(Ok((status, outcome))) => (Some(status), outcome),
            Ok(Err(error)) => (None, Err(error)),
            Err(_) => (None, Err("no answer in time".into())),
        };
        let sample = Sample { due, sent, ended: Instant::now(), node: self.node, status, outcome };
        self.live.count(sample.outcome.is_ok());
        if let Some(trace) = &self.trace {
            trace.request(&sample);
        }
        sample
    }

    pub fn disconnect(&mut self) {
        self.connection = None;
    }

    /// Returns the status and the outcome of the answer, or the reason why none came.
    async fn exchange(&mut self) -> Result<(u16, Result<(), String>), String> {
        let mut open = match self.connection.take() {
            Some(open) => open,
            None => Connection::open(&self.client).await.map_err(|error| format!("connect: {error}"))?,
        };
        let answer =
            open.exchange(self.requests.next()).await.map_err(|error| format!("connection: {}", error.kind()))?;
        let status = answer.status;
        let outcome = judge(self.workload, &answer);
        if let (Some(receipts), Some(receipt)) = (&self.receipts, &answer.receipt) {
            receipts.keep(receipt, string_field(answer.body, "id").unwrap_or_default());
        }
        if !answer.last {
            self.connection = Some(open);
        }
        Ok((status, outcome))
    }
}

pub(super) fn judge(workload: Workload, answer: &Answer<'_>) -> Result<(), String> {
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
