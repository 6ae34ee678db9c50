//! A worker for the workload `task`. It leases tasks in batches, and completes them at once.

use super::args::Workload;
use super::{
    sender::{Load, Sample, Target, judge},
    trace::Trace,
    wire::Connection,
    worker::ERROR_PAUSE,
};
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
    nodes: Vec<Target>,
    node: usize,
    connection: Option<Connection>,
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
            nodes: load.nodes.clone(),
            node: number % load.nodes.len(),
            connection: None,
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
            let failed = match tokio::time::timeout(TIMEOUT, self.post(verb, body)).await {
                Ok(Ok(tasks)) => return tasks,
                Ok(Err(failed)) => failed,
                Err(_) => Failed::unanswered("no answer in time"),
            };
            self.record(sent, failed.status, Err(format!("{verb}: {}", failed.code)));
            if failed.status.is_none() {
                self.node = (self.node + 1) % self.nodes.len();
            }
            tokio::time::sleep(ERROR_PAUSE).await;
        }
    }

    async fn post<T: DeserializeOwned>(&mut self, verb: &str, body: &str) -> Result<Vec<T>, Failed> {
        let Target { client, envelope } = &self.nodes[self.node];
        let mut open = match self.connection.take() {
            Some(open) => open,
            None => Connection::open(client).await.map_err(Failed::unanswered)?,
        };
        let request = envelope.request(&format!("POST /v1/queues/{}/{verb}", self.queue), body);
        let answer = open.exchange(request.as_bytes()).await.map_err(Failed::unanswered)?;
        let status = Some(answer.status);
        let parsed = judge(Workload::Task, &answer)
            .and_then(|()| serde_json::from_slice::<Tasks<T>>(answer.body).map_err(|error| error.to_string()));
        if !answer.last {
            self.connection = Some(open);
        }
        parsed.map(|list| list.tasks).map_err(|code| Failed { status, code })
    }

    fn record(&self, sent: Instant, status: Option<u16>, outcome: Result<(), String>) {
        if let Some(trace) = &self.trace {
            trace.worker(&Sample { due: sent, sent, ended: Instant::now(), node: self.node, status, outcome });
        }
    }
}

impl Failed {
    fn unanswered(reason: impl ToString) -> Self {
        Self { status: None, code: reason.to_string() }
    }
}
