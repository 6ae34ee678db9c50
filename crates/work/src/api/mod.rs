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

use quorate_http::Routes;

pub fn routes() -> Routes {
    tasks::routes()
        .and(task_lists::routes())
        .and(batches::routes())
        .and(workers::routes())
        .and(queues::routes())
        .and(schedules::routes())
        .and(documents::routes())
}
