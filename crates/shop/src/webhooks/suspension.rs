//! The suspension of endpoints after a restore.
//!
//! A restore suspends the job handlers of all slots, because it cannot read the endpoints before their shard opens. An
//! endpoint is suspended while the handler of its slot is. So a free slot is resumed before a new endpoint takes it.
//!
//! The catalog has the suspension among the settings that wait for an operator, so one gate stops both kinds of jobs.

use super::{ALL, ENDPOINTS_MAX, Endpoint, EndpointView, Endpoints, delivery::handler};
use futures::future::try_join_all;
use quorate_runtime::{
    Cluster,
    cluster::{Consistency, Unavailable},
};

/// The slots whose handlers are suspended.
pub struct Suspended(Vec<u8>);

impl Suspended {
    pub async fn read(cluster: &Cluster, consistency: Consistency) -> Self {
        let handlers = cluster.suspended_handlers(consistency).await;
        Self((0..ENDPOINTS_MAX).filter(|slot| handlers.contains(&handler(*slot))).collect())
    }

    pub fn has(&self, endpoint: &Endpoint) -> bool {
        self.0.contains(&endpoint.slot)
    }

    /// The endpoint without its secret.
    pub fn view(&self, endpoint: &Endpoint) -> EndpointView {
        EndpointView { suspended: self.has(endpoint), ..EndpointView::of(endpoint) }
    }
}

/// Resumes the slots without an endpoint. The jobs of a deleted endpoint then end, and send nothing.
pub async fn resume_free_slots(cluster: &Cluster) -> Result<(), Unavailable> {
    // In this order: endpoints that were read before a restore would make every slot seem free.
    let Suspended(mut slots) = Suspended::read(cluster, Consistency::Linearizable).await;
    if slots.is_empty() {
        return Ok(());
    }
    let endpoints = cluster.entity::<Endpoints>(ALL).state(Consistency::Linearizable).await?.state.endpoints;
    slots.retain(|slot| endpoints.iter().all(|endpoint| endpoint.slot != *slot));
    let handlers: Vec<String> = slots.into_iter().map(handler).collect();
    let resuming: Vec<_> = handlers.iter().map(|name| cluster.resume_handler(name)).collect();
    try_join_all(resuming).await.map(drop)
}
