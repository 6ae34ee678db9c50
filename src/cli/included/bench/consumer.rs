//! A worker for the workload `task`. It leases tasks in batches, and completes them at once.

use super::args::Workload;
use super::{
    sender::{Load, Sample, error_code, judge},
    trace::Trace,
    worker::ERROR_PAUSE,
};
use hyper::Method;
use quorate_client::node::Client;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::json;
use std::time::Duration;
use tokio::time::Instant;

/// The number of workers in a run.
pub(super) const COUNT: usize = 6;
/// The lease is short, so that a late completion costs an attempt within a short run.
const LEASE: &str = r#"{"worker":"bench","max":200,"wait":"1s","lease":"5s"}"#;
const TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Consumer {
    nodes: Vec<Client>,
    node: usize,
    queue: String,
    trace: Option<Trace>,
}

#[derive(Deserialize)]
struct Tasks<T> {
    tasks: Vec<T>,
}

#[derive(Deserialize, Serialize)]
struct Leased {
    id: String,
    lease_token: String,
    #[serde(skip_serializing)]
    attempt: u32,
}

#[derive(Deserialize)]
struct Completed {
    /// The reason why the cluster refused the completion.
    code: Option<String>,
}

/// A request that did not succeed.
struct Failed {
    status: Option<u16>,
    code: String,
}

impl Consumer {
    pub fn new(load: &Load<'_>, number: usize) -> Self {
        Self {
            nodes: load.nodes.iter().map(|node| node.clone().with_timeout(TIMEOUT)).collect(),
            node: number % load.nodes.len(),
            queue: load.run.clone(),
            trace: load.trace.clone(),
        }
    }

    /// Runs until it is dropped.
    pub async fn run(mut self) {
        loop {
            let leased: Vec<Leased> = self.post_until_success("lease", LEASE).await;
            if leased.is_empty() {
                continue;
            }
            let sent = Instant::now();
            let body = json!({ "tasks": leased }).to_string();
            let completed: Vec<Completed> = self.post_until_success("complete", &body).await;
            for (task, completed) in leased.iter().zip(completed) {
                let outcome = match completed.code {
                    Some(code) => Err(code),
                    None if task.attempt > 1 => Err("repeated attempt".to_owned()),
                    None => Ok(()),
                };
                self.record(sent, Some(200), outcome);
            }
        }
    }

    /// Goes on to the next node whenever no answer comes.
    async fn post_until_success<T: DeserializeOwned>(&mut self, verb: &str, body: &str) -> Vec<T> {
        loop {
            let sent = Instant::now();
            let failed = match self.post(verb, body).await {
                Ok(tasks) => return tasks,
                Err(failed) => failed,
            };
            self.record(sent, failed.status, Err(format!("{verb}: {}", failed.code)));
            if failed.status.is_none() {
                self.node = (self.node + 1) % self.nodes.len();
            }
            tokio::time::sleep(ERROR_PAUSE).await;
        }
    }

    async fn post<T: DeserializeOwned>(&self, verb: &str, body: &str) -> Result<Vec<T>, Failed> {
        let path = format!("/v1/queues/{}/{verb}", self.queue);
        let sent = self.nodes[self.node].send(Method::POST, &path, &[], Some(body.to_owned())).await;
        let answer = sent.map_err(|error| Failed { status: None, code: error_code(&error) })?;
        let parsed = judge(Workload::Task, &answer)
            .and_then(|()| serde_json::from_slice::<Tasks<T>>(&answer.body).map_err(|error| error.to_string()));
        parsed.map(|list| list.tasks).map_err(|code| Failed { status: Some(answer.status), code })
    }

    fn record(&self, sent: Instant, status: Option<u16>, outcome: Result<(), String>) {
        if let Some(trace) = &self.trace {
            trace.worker(&Sample { due: sent, sent, ended: Instant::now(), node: self.node, status, outcome });
        }
    }
}
