//! The HTTP routes of this app, a file for each resource.

mod batches;
mod documents;
mod expiry;
pub mod keys;
pub mod openapi;
mod queues;
mod schedules;
mod task_lists;
mod tasks;
mod workers;

use axum::{
    Router,
    routing::{get, post, put},
};
use quorate_http::Api;

pub fn routes() -> Router<Api> {
    Router::new()
        .route("/v1/tasks", post(tasks::enqueue).get(task_lists::list))
        .route("/v1/tasks/batch", post(batches::enqueue))
        .route("/v1/tasks/{id}", get(tasks::read))
        .route("/v1/tasks/{id}/cancel", post(tasks::cancel))
        .route("/v1/tasks/{id}/complete", post(workers::complete))
        .route("/v1/tasks/{id}/fail", post(workers::fail))
        .route("/v1/tasks/{id}/extend", post(workers::extend))
        .route("/v1/tasks/{id}/release", post(workers::release))
        .route("/v1/queues/{queue}", put(queues::put).get(queues::read))
        .route("/v1/queues/{queue}/lease", post(workers::lease))
        .route("/v1/queues/{queue}/complete", post(batches::complete))
        .route("/v1/schedules", get(schedules::list))
        .route("/v1/schedules/{name}", put(schedules::put).get(schedules::read).delete(schedules::delete))
        .route("/v1/schedules/{name}/pause", post(schedules::pause))
        .route("/v1/schedules/{name}/resume", post(schedules::resume))
        .route("/v1/schedules/{name}/trigger", post(schedules::trigger))
        .route("/v1/documents/{collection}", get(documents::list))
        .route(
            "/v1/documents/{collection}/{id}",
            put(documents::put).get(documents::read).patch(documents::patch).delete(documents::delete),
        )
}
