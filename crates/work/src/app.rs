//! Registers this app with a cluster.

use crate::{
    api::{self, keys::RequestKey},
    console,
    dispatcher::{Dispatcher, notes::OwnerNote, runs::Runs},
    documents::{Document, collections},
    jobs::{effects, occurrences, told},
    queues::{Queue, sweep::Sweeps},
    runs::{RETELL_HANDLER, Run},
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
        .entity::<OwnerNote>()
        .entity::<RequestKey>()
        .entity::<Schedule>()
        .publish::<Document>();
    collections::register(builder).extend(|node| {
        let handle = node.node();
        node.owner_service(move |shard| Dispatcher::open(shard, handle.clone()));
        // RELEASED-IS-FOREVER: a program may have stored entities of its own type `run`.
        if node.publish_unless_taken::<Run>() {
            let handle = node.node();
            node.owner_service(move |shard| Runs::open(shard, handle.clone()));
            let handle = node.node();
            node.task_handler(RETELL_HANDLER, move |context, command| told::run(handle.clone(), context, command));
        }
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
