//! The HTTP interface of a node: probes, administration, documentation, and the routes of an [`App`].
//!
//! ```text
//! connection ── serve ── envelope ─── (auth) ─── extract ── route ──▶ Cluster ──▶ reply or error
//!               bounds    ids, panics  401, 403   400…422               │
//!                         problems ◀── problem::of_ask ◀────────────────┘
//! ```
//!
//! - [`serve`] manages connections, of HTTP/1 and HTTP/2: their number, slow clients, and the orderly shutdown.
//!   [`tls`] adds HTTPS. [`body`] reads request bodies within limits.
//! - `envelope` is the middleware around everything: request and trace ids, problems, panics, metrics.
//! - [`auth`] checks access tokens. Without configured tokens it is absent.
//! - [`problem`] defines every error code, and is the only place that chooses the status of a runtime error.
//! - [`resource`], [`lists`] and [`table`] answer reads, writes, exports and imports of entities for the apps.
//! - [`identity`] derives ids and fingerprints, so that the entity itself decides whether a request is a replay.
//! - `ops` and `admin` show the state of the node, `tasks` the waiting tasks and dead letters,
//!   `events` what happens in the cluster, and `evidence` the proofs that no write is lost.
//!   `faults` injects faults. `backup` takes and restores backups. [`sse`] is the common part of
//!   event streams. [`console`] shows all this to people.
//!
//! This crate keeps no state except counters and limits: any node answers any request.

mod admin;
pub mod auth;
mod backup;
pub mod body;
pub mod change;
pub mod conditions;
mod connection;
pub mod console;
mod cross_site;
mod envelope;
mod events;
mod evidence;
pub mod extract;
mod fallback;
mod faults;
pub mod headers;
pub mod identity;
pub mod lists;
pub mod openapi;
mod ops;
mod places;
pub mod problem;
mod readiness;
mod refuse;
pub mod reply;
pub mod resource;
mod serve;
pub mod sse;
pub mod table;
mod tasks;
pub mod time;
pub mod tls;

pub use readiness::Readiness;
pub use serve::{Draining, serve};

use axum::{Router, extract::FromRef, routing::get};
use bytesize::ByteSize;
use quorate_runtime::{Cluster, config::Invalid};
use serde_json::Value;
use std::{
    sync::{Arc, LazyLock},
    time::Duration,
};
use tokio::sync::Semaphore;
use utoipa::openapi::OpenApi;

/// Limits of a node's HTTP interface.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// Maximum size of a request body.
    pub body_bytes_max: ByteSize,
    /// Memory for the bodies of all requests in progress, at least twice `body_bytes_max`. A body that
    /// does not fit is refused with 503 `body-memory-full`.
    pub body_memory_max: ByteSize,
    /// Maximum time between the head of a request and the end of its body.
    #[serde(with = "humantime_serde")]
    pub body_read_timeout: Duration,
    /// Maximum size of a file to import. Imports share twice this much memory for their bodies.
    pub import_bytes_max: ByteSize,
    /// Maximum time between the head of an import and the end of its body.
    #[serde(with = "humantime_serde")]
    pub import_read_timeout: Duration,
    /// Maximum time between the start of the connection (or the previous response) and the end of a
    /// request's head. An idle connection is closed after this time.
    #[serde(with = "humantime_serde")]
    pub header_read_timeout: Duration,
    /// Maximum time for which a client can accept nothing of a response that is ready. After it, the
    /// connection is closed.
    #[serde(with = "humantime_serde")]
    pub send_timeout: Duration,
    /// Maximum number of connections. One more replaces the connection that has been idle for longest. If
    /// all have a request in progress, the new one is refused with 503 `too-many-connections`.
    pub connections_max: usize,
    /// Maximum time for `Prefer: wait`. A longer wait is reduced to this.
    #[serde(with = "humantime_serde")]
    pub prefer_wait_max: Duration,
    /// Maximum time for a write. After it, the client is told that there is no quorum, or that the
    /// outcome is unknown. The time for `Prefer: wait` starts only when the write is acknowledged.
    #[serde(with = "humantime_serde")]
    pub write_timeout: Duration,
    /// Time after SIGTERM in which the node still serves requests while `/readyz` fails. Load balancers
    /// can then send new requests elsewhere before the port closes.
    #[serde(with = "humantime_serde")]
    pub drain_delay: Duration,
    /// Maximum time for requests in progress after the port is closed.
    #[serde(with = "humantime_serde")]
    pub drain_timeout: Duration,
    /// Maximum number of open event streams. One more is refused with 429 `overloaded`.
    pub event_streams_max: usize,
    /// Maximum silence of an event stream. After it, the stream sends a comment, so that no proxy
    /// considers the connection dead.
    #[serde(with = "humantime_serde")]
    pub event_silence_max: Duration,
    /// Access tokens. Each has a name, a role (`metrics`, `read`, `write`, `admin`) and one of `token`, `token_file`
    /// and `sha256`. Without tokens, everybody can use the shop, and administration accepts only requests
    /// from the node's own machine.
    #[serde(deserialize_with = "auth::read_list")]
    pub tokens: Vec<auth::TokenOptions>,
    /// Other web sites whose pages can use the API from a browser, each as `https://shop.example`.
    pub trusted_origins: Vec<String>,
    /// The certificate of the HTTP port. With it, the port accepts only HTTPS.
    pub tls: tls::Options,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            body_bytes_max: ByteSize::mib(1),
            body_memory_max: ByteSize::mib(64),
            body_read_timeout: Duration::from_secs(30),
            import_bytes_max: ByteSize::mib(64),
            import_read_timeout: Duration::from_secs(300),
            header_read_timeout: Duration::from_secs(30),
            send_timeout: Duration::from_secs(30),
            connections_max: 10_000,
            prefer_wait_max: Duration::from_secs(30),
            write_timeout: Duration::from_millis(2500),
            drain_delay: Duration::from_secs(5),
            drain_timeout: Duration::from_secs(30),
            event_streams_max: 1000,
            event_silence_max: Duration::from_secs(15),
            tokens: Vec::new(),
            trusted_origins: Vec::new(),
            tls: tls::Options::default(),
        }
    }
}

impl Options {
    /// All invalid settings that can be found without opening a file.
    #[must_use]
    pub fn problems(&self) -> Vec<Invalid> {
        let mut found: Vec<Invalid> = auth::problems(&self.tokens);
        found.extend(self.tls.problem());
        found.extend(cross_site::wrong_origins(&self.trusted_origins).map(|origin| {
            Invalid::new(
                &["http.trusted_origins"],
                format!("{origin:?} is not an origin as browsers send it"),
                "write each as https://HOST or https://HOST:PORT, in lower case",
            )
        }));
        if self.body_memory_max.as_u64() < self.body_bytes_max.as_u64().saturating_mul(2) {
            found.push(Invalid::new(
                &["http.body_bytes_max", "http.body_memory_max"],
                "a body of the maximum size would never fit",
                "make `body_memory_max` at least twice `body_bytes_max`",
            ));
        }
        found
    }

    /// Checks that the tokens and the certificate can be used, including those in files. If the tokens cannot be used,
    /// a router refuses every request that needs one.
    ///
    /// # Errors
    /// One sentence for the operator.
    pub fn check_files(&self) -> Result<(), String> {
        self.file_problems().into_iter().next().map_or(Ok(()), Err)
    }

    /// Like [`Options::check_files`], with a sentence for each file that cannot be used.
    #[must_use]
    pub fn file_problems(&self) -> Vec<String> {
        let alone = self.tokens.chunks(1).filter_map(|token| auth::Tokens::resolve(token).err());
        let mut found: Vec<Invalid> = alone.collect();
        if found.is_empty() {
            found.extend(auth::Tokens::resolve(&self.tokens).err());
        }
        found.iter().map(ToString::to_string).chain(tls::Tls::open(&self.tls).err()).collect()
    }
}

/// The state that every handler can access. Cheap to clone.
#[derive(Clone)]
pub struct Api {
    pub cluster: Cluster,
    pub options: Arc<Options>,
    /// One permit per event stream that may still be opened.
    pub streams: Arc<Semaphore>,
    pub body_memory: body::Memory,
    imports: table::Imports,
    /// The configuration in effect, without secrets.
    config: Arc<Value>,
    /// `/openapi.json`. The first request for it builds it, because that takes longer than the rest of a start.
    description: Arc<LazyLock<String, Box<dyn FnOnce() -> String + Send>>>,
    console: Arc<console::Document>,
}

impl FromRef<Api> for body::Limits {
    fn from_ref(api: &Api) -> Self {
        Self::of(&api.options, api.body_memory.clone())
    }
}

/// Routes that are mounted together: see [`Interface::routes`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RouteGroup {
    /// `/v1/…`: those of the app, for example the shop's orders, payments and inventory.
    App,
    /// `/livez`, `/readyz`, `/startupz` and `/healthz`.
    Probes,
    /// `/metrics`: those of the whole process.
    Metrics,
    /// `/admin/v1/…` and `/console`. Without `http.tokens`, `/admin/v1/…` answers requests from this machine only.
    Admin,
    /// `/openapi.json`, `/docs` and `/problems/…`.
    Docs,
}

impl RouteGroup {
    pub const ALL: [Self; 5] = [Self::App, Self::Probes, Self::Metrics, Self::Admin, Self::Docs];
}

/// Routes that an app adds to those of the node.
#[derive(Clone, Default)]
pub struct App {
    /// Below `/v1/`.
    pub routes: Router<Api>,
    /// Below `/admin/v1/`.
    pub admin_routes: Router<Api>,
    /// Describes both, and the API as a whole: its title and description are shown.
    pub description: Option<OpenApi>,
    /// Scripts that add pages to `/console`: see [`console`].
    pub console: Vec<&'static str>,
}

impl App {
    /// Both apps as one. If both have a title and a description, this one's are shown.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        let description = match (self.description, other.description) {
            (Some(this), Some(other)) => Some(this.merge_from(other)),
            (this, other) => this.or(other),
        };
        let admin_routes = self.admin_routes.merge(other.admin_routes);
        let console = [self.console, other.console].concat();
        Self { routes: self.routes.merge(other.routes), admin_routes, description, console }
    }
}

/// The HTTP interface of one node.
pub struct Interface {
    cluster: Cluster,
    options: Options,
    config: Value,
    app: App,
    body_memory: body::Memory,
}

impl Interface {
    pub fn new(cluster: Cluster, options: Options) -> Self {
        let body_memory = body::Memory::new(options.body_memory_max.as_u64());
        Self { cluster, options, config: Value::Null, app: App::default(), body_memory }
    }

    /// The response of `/admin/v1/config`. It must not contain secrets.
    #[must_use]
    pub fn config(self, config: Value) -> Self {
        Self { config, ..self }
    }

    /// Adds the routes of an app.
    #[must_use]
    pub fn app(self, app: App) -> Self {
        Self { app: self.app.and(app), ..self }
    }

    /// The limits of request bodies, for services beside the routes. They share the memory.
    pub fn body_limits(&self) -> body::Limits {
        body::Limits::of(&self.options, self.body_memory.clone())
    }

    /// All routes of a node, and a 404 problem for all other paths.
    pub fn router(self) -> Router {
        // Not one of the groups: an app has a page of its own there.
        let home = Router::new().route("/", get(console::home));
        let routes = self.merged(&RouteGroup::ALL).merge(home).fallback(fallback::route_not_found);
        self.finish(routes)
    }

    /// The routes of these groups without a fallback, for an app that answers all other paths itself.
    pub fn routes(self, groups: &[RouteGroup]) -> Router {
        let routes = self.merged(groups);
        self.finish(routes)
    }

    fn merged(&self, groups: &[RouteGroup]) -> Router<Api> {
        // A group that is named twice is mounted once.
        let chosen = RouteGroup::ALL.into_iter().filter(|group| groups.contains(group));
        let all = chosen.fold(Router::new(), |all, group| all.merge(self.group(group)));
        all.method_not_allowed_fallback(fallback::method_not_allowed)
    }

    fn group(&self, group: RouteGroup) -> Router<Api> {
        match group {
            RouteGroup::App => self.app.routes.clone(),
            RouteGroup::Probes => ops::probes(),
            RouteGroup::Metrics => ops::metrics(),
            RouteGroup::Admin => {
                let admin = admin_routes().merge(self.app.admin_routes.clone());
                let local = axum::middleware::from_fn(auth::local::check);
                let admin = if self.options.tokens.is_empty() { admin.route_layer(local) } else { admin };
                admin.merge(console::routes())
            }
            RouteGroup::Docs => openapi::routes().route("/problems/{code}", get(fallback::explain)),
        }
    }

    fn finish(self, mut router: Router<Api>) -> Router {
        // Before the first request is counted.
        quorate_telemetry::metrics();
        let Self { cluster, options, config, app, body_memory } = self;
        let phase = cluster.phase();
        let trusted = cross_site::Trusted::of(&options.trusted_origins);
        router = router.layer(axum::middleware::from_fn_with_state(trusted.clone(), cross_site::check));
        if let Some(guard) = auth::Guard::of(&options.tokens) {
            router = router.layer(axum::middleware::from_fn_with_state(guard, auth::check));
        }
        if !options.trusted_origins.is_empty() {
            // Around the access check: a browser asks without a token whether it may send one.
            router = router.layer(axum::middleware::from_fn_with_state(trusted, cross_site::share));
        }
        let api = Api {
            cluster,
            streams: Arc::new(Semaphore::new(options.event_streams_max.min(Semaphore::MAX_PERMITS))),
            body_memory,
            imports: table::Imports::of(&options),
            options: Arc::new(options),
            config: Arc::new(config),
            description: Arc::new(LazyLock::new(Box::new(|| openapi::document(app.description)))),
            console: Arc::new(console::Document::new(&app.console)),
        };
        router.layer(axum::middleware::from_fn_with_state(phase, envelope::wrap)).with_state(api)
    }
}

fn admin_routes() -> Router<Api> {
    Router::new()
        .merge(admin::routes())
        .merge(backup::routes())
        .merge(tasks::routes())
        .merge(events::routes())
        .merge(evidence::routes())
        .merge(faults::routes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_written_by_people() {
        let written = "body_bytes_max = \"2MiB\"\nheader_read_timeout = \"500ms\"\n";
        let options: Options = toml::from_str(written).expect("valid options");
        assert_eq!(options.body_bytes_max, ByteSize::mib(2));
        assert_eq!(options.header_read_timeout, Duration::from_millis(500));
        assert_eq!(options.connections_max, Options::default().connections_max);
        assert!(toml::from_str::<Options>("conections_max = 1").is_err());
    }
}
