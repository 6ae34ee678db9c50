//! Registers this app with a cluster, and lists its routes.

use crate::{
    dispatcher::Dispatcher,
    documents::{self, Document},
    effects,
    keys::RequestKey,
    openapi,
    queues::{self, Queue},
    schedules::{self, Schedule},
    tasks::{self, Task},
};
use axum::{
    Router,
    routing::{get, post, put},
};
use quorate_http::{Api, App};
use quorate_runtime::Builder;

/// Registers the entities and the dispatcher. Do the same on every node.
pub fn register(builder: Builder) -> Builder {
    let builder =
        builder.entity::<Task>().entity::<Queue>().entity::<RequestKey>().entity::<Schedule>().entity::<Document>();
    builder.extend(|node| {
        let handle = node.node();
        node.owner_service(move |shard| Dispatcher::open(shard, handle.clone()));
        let handle = node.node();
        node.task_fallback(move |context, task| effects::run(handle.clone(), context, task));
        let handle = node.node();
        node.task_handler(schedules::HANDLER, move |_, occurrence| schedules::run(handle.clone(), occurrence));
    })
}

/// This app's part of the HTTP interface.
pub fn app() -> App {
    App { routes: routes(), description: Some(openapi::description()), ..App::default() }
}

fn routes() -> Router<Api> {
    Router::new()
        .route("/v1/tasks", post(tasks::routes::enqueue).get(tasks::lists::list))
        .route("/v1/tasks/batch", post(tasks::batch_routes::enqueue))
        .route("/v1/tasks/{id}", get(tasks::routes::read))
        .route("/v1/tasks/{id}/cancel", post(tasks::routes::cancel))
        .route("/v1/tasks/{id}/complete", post(tasks::worker_routes::complete))
        .route("/v1/tasks/{id}/fail", post(tasks::worker_routes::fail))
        .route("/v1/tasks/{id}/extend", post(tasks::worker_routes::extend))
        .route("/v1/tasks/{id}/release", post(tasks::worker_routes::release))
        .route("/v1/queues/{queue}", put(queues::routes::put).get(queues::routes::read))
        .route("/v1/queues/{queue}/lease", post(tasks::worker_routes::lease))
        .route("/v1/queues/{queue}/complete", post(tasks::batch_routes::complete))
        .route("/v1/schedules", get(schedules::routes::list))
        .route(
            "/v1/schedules/{name}",
            put(schedules::routes::put).get(schedules::routes::read).delete(schedules::routes::delete),
        )
        .route("/v1/schedules/{name}/pause", post(schedules::routes::pause))
        .route("/v1/schedules/{name}/resume", post(schedules::routes::resume))
        .route("/v1/schedules/{name}/trigger", post(schedules::routes::trigger))
        .route("/v1/documents/{collection}", get(documents::routes::list))
        .route(
            "/v1/documents/{collection}/{id}",
            put(documents::routes::put)
                .get(documents::routes::read)
                .patch(documents::routes::patch)
                .delete(documents::routes::delete),
        )
}
