//! The HTTP routes of this app, a file for each resource.

mod batches;
mod documents;
mod ended_tasks;
pub mod erased;
mod expiry;
mod forwarded;
pub mod keys;
mod long_poll;
pub mod openapi;
mod queue_view;
mod queues;
mod runs;
mod schedules;
pub mod scopes;
mod sweeps;
mod task_lists;
mod tasks;
mod workers;

use crate::tasks::id::check_queue;
use quorate_http::{
    Routes,
    extract::{Params, invalid},
    problem::Problem,
};

pub fn routes() -> Routes {
    tasks::routes()
        .and(task_lists::routes())
        .and(batches::routes())
        .and(ended_tasks::routes())
        .and(workers::routes())
        .and(queues::routes())
        .and(sweeps::routes())
        .and(runs::routes())
        .and(schedules::routes())
        .and(documents::routes())
}

/// Takes a query parameter that names a queue or a kind.
fn name_in(params: &mut Params, parameter: &'static str) -> Result<Option<String>, Problem> {
    let name = params.take(parameter)?;
    match name.as_ref().and_then(|name| check_queue(parameter, name)) {
        Some(error) => Err(invalid(parameter, error.detail)),
        None => Ok(name),
    }
}
