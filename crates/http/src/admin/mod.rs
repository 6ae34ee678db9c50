//! The routes for operators: `/admin/v1/…`, the probes and the metrics.

mod actors;
mod audit;
mod backup;
mod cluster;
pub mod events;
mod faults;
mod growth;
mod hold;
mod inspector;
mod jobs;
pub mod probes;
mod readiness;
mod replicas;
mod tokens;
mod upkeep;

pub use readiness::Readiness;

use crate::routes::Routes;

/// The routes below `/admin/v1/`.
pub fn routes() -> Routes {
    cluster::routes()
        .and(inspector::routes())
        .and(backup::routes())
        .and(hold::routes())
        .and(growth::routes())
        .and(events::routes())
        .and(actors::routes())
        .and(jobs::routes())
        .and(audit::routes())
        .and(replicas::routes())
        .and(tokens::routes())
        .and(faults::routes())
}
