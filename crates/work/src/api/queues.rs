//! `/v1/queues/{queue}`.

use super::openapi::{ConsistencyParam, ProblemResponse, WriteHeaders};
use crate::{
    duration::HumanDuration,
    queues::{Command, Queue, Reply, RetrySettings, Settings},
    tasks::{id::checked, request::lease_error},
};
use axum::{extract::Path, http::StatusCode, response::Response};
use quorate_http::{
    Routes,
    change::Change,
    problem::{FieldError, Problem},
    resource::{self, Get, Shown},
    routes,
};
use serde::Serialize;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![put, read]
}

/// A queue and its settings.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Queue)]
pub struct QueueView {
    #[schema(example = "mail")]
    pub name: String,
    pub paused: bool,
    pub concurrency: Option<u32>,
    pub rate_per_second: Option<f64>,
    pub lease: Option<HumanDuration>,
    pub retry: RetrySettings,
    pub retention: Option<HumanDuration>,
    pub version: u64,
}

impl Shown for Queue {
    type View = QueueView;
    const NAMED: &'static str = "queue";

    /// A queue exists without settings, with the defaults.
    fn view(name: &str, settings: &Settings, version: u64) -> Option<QueueView> {
        let Settings { paused, concurrency, rate_per_second, lease, retry, retention } = *settings;
        let name = name.to_owned();
        Some(QueueView { name, paused, concurrency, rate_per_second, lease, retry, retention, version })
    }
}

/// Configure a queue.
///
/// Settings that are left out get their defaults. A queue needs no configuration: it exists with the defaults.
#[utoipa::path(
    put, operation_id = "put_queue", path = "/v1/queues/{queue}", tag = "tasks",
    params(("queue" = String, Path, example = "mail"), WriteHeaders),
    request_body = Settings,
    responses((status = 200, description = "The queue", body = QueueView)),
)]
pub async fn put(Path(name): Path<String>, change: Change<Settings>) -> Result<Response, Problem> {
    let name = checked("queue", name)?;
    let configure = |settings: Settings| match settings.errors() {
        errors if errors.is_empty() => Ok(Command::Configure(settings)),
        errors => Err(Problem::validation(errors)),
    };
    let shown = |reply| match reply {
        Reply::Settings(settings) => Some((StatusCode::OK, settings)),
        Reply::Leases(_) => None,
    };
    resource::write::<Queue>(&name, change.try_map(configure)?, shown, |_, never| match *never {}).await
}

/// Read the settings of a queue.
#[utoipa::path(
    get, operation_id = "read_queue", path = "/v1/queues/{queue}", tag = "tasks",
    params(("queue" = String, Path, example = "mail"), ConsistencyParam),
    responses(
        (status = 200, description = "The queue", body = QueueView),
        (status = 304, description = "The client has this version"),
        (status = 422, response = ProblemResponse),
    )
)]
pub async fn read(Path(name): Path<String>, get: Get) -> Result<Response, Problem> {
    get.entity::<Queue>(checked("queue", name)?).await
}

impl Settings {
    fn errors(&self) -> Vec<FieldError> {
        let mut errors = self.retry.errors("retry.");
        let mut wrong =
            |field: &str, detail: &str| errors.push(FieldError { field: field.into(), detail: detail.into() });
        if self.concurrency.is_some_and(|concurrency| !(1..=100_000).contains(&concurrency)) {
            wrong("concurrency", "must be from 1 to 100000; to stop a queue, use `paused`");
        }
        if self.rate_per_second.is_some_and(|rate| !(0.001..=1_000_000.0).contains(&rate)) {
            wrong("rate_per_second", "must be from 0.001 to 1000000; to stop a queue, use `paused`");
        }
        if self.retention.is_some_and(|retention| retention.ms > 366 * 24 * 3_600_000) {
            wrong("retention", "must be at most 366 days");
        }
        errors.extend(lease_error("lease", self.lease));
        errors
    }
}
