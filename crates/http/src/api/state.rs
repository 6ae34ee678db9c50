//! [`Api`]: the state of every handler.

use super::{body, table};
use crate::options::Options;
use axum::extract::FromRef;
use quorate_runtime::Cluster;
use serde_json::Value;
use std::sync::{Arc, LazyLock};
use tokio::sync::Semaphore;

/// The state that every handler can access. Cheap to clone.
#[derive(Clone)]
pub struct Api {
    /// The handle through which handlers reach entities.
    pub cluster: Cluster,
    /// The configuration section `[http]`.
    pub options: Arc<Options>,
    /// One permit per event stream that may still be opened.
    pub streams: Arc<Semaphore>,
    /// The memory that the request bodies of this node share.
    pub body_memory: body::Memory,
    pub(crate) imports: table::Imports,
    pub(crate) texts: Arc<Texts>,
}

/// Responses that do not change while the node runs.
pub(crate) struct Texts {
    /// The configuration in effect, without secrets.
    pub config: Value,
    /// `/openapi.json`. The first request for it builds it, because that takes longer than the rest of a start.
    pub description: LazyLock<String, Box<dyn FnOnce() -> String + Send>>,
    /// `/console`, except for its nonce.
    pub console: String,
}

impl Api {
    pub(crate) fn new(cluster: Cluster, options: Options, body_memory: body::Memory, texts: Texts) -> Self {
        Self {
            // The middleware decides which requests need admission.
            cluster: cluster.past_admission(),
            streams: Arc::new(Semaphore::new(options.event_streams_max.min(Semaphore::MAX_PERMITS))),
            body_memory,
            imports: table::Imports::of(&options),
            options: Arc::new(options),
            texts: Arc::new(texts),
        }
    }
}

impl FromRef<Api> for body::Limits {
    fn from_ref(api: &Api) -> Self {
        Self::of(&api.options, api.body_memory.clone())
    }
}
