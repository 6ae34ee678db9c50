//! Registers this app with a cluster.

use crate::{
    api::{self, keys::RequestKey},
    console,
    dispatcher::Dispatcher,
    documents::{Document, collections},
    jobs::{effects, occurrences},
    queues::{Queue, sweep::Sweeps},
    schedules::{self, Schedule},
    tasks::Task,
};
use quorate_http::App;
use quorate_runtime::Builder;
use utoipa::OpenApi;

/// Registers the entities and the dispatcher. Do the same on every node.
pub fn register(builder: Builder) -> Builder {
    let builder = builder
        .entity::<Task>()
        .entity::<Queue>()
        .entity::<Sweeps>()
        .entity::<RequestKey>()
        .entity::<Schedule>()
        .publish::<Document>();
    collections::register(builder).extend(|node| {
        let handle = node.node();
        node.owner_service(move |shard| Dispatcher::open(shard, handle.clone()));
        let handle = node.node();
        node.task_fallback(move |context, task| effects::run(handle.clone(), context, task));
        let handle = node.node();
        node.task_handler(schedules::HANDLER, move |_, occurrence| occurrences::run(handle.clone(), occurrence));
    })
}

/// This app's part of the HTTP interface.
pub fn app() -> App {
    App { console: console::scripts(), ..api::routes().into_app(api::openapi::Description::openapi()) }
}
