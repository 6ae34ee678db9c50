//! The HTTP interface of a node: probes, administration, documentation, and the routes of an [`App`].
//!
//! ```text
//! connection ── server ── middleware ── (auth) ─── extract ── route ──▶ Cluster ──▶ reply or error
//!               limits    ids, panics   401, 403   400…422                │
//!                         problems ◀── problem::of_ask ◀──────────────────┘
//! ```
//!
//! Each folder imports only from those in later rows. This file puts the router together.
//!
//! | folder | contents |
//! |---|---|
//! | [`openapi`] | the description of all routes, and `/docs` |
//! | `admin`, [`console`], `feed` | the routes for operators, the pages for people, and the feed of changes |
//! | `server` | [`serve`]: connections, their limit, slow clients, TLS, and the orderly shutdown |
//! | `middleware` | request ids, panics, metrics, memory, CORS and unknown paths |
//! | [`auth`] | access tokens |
//! | [`mod@routes`] | declares routes with their description |
//! | `api` | [`Api`], and all that handlers use: [`problem`], [`extract`], [`reply`], `resource`, `lists`, `table`, `sse` |
//! | `options` | [`Options`] |
//!
//! This crate keeps no state except counters and limits: any node answers any request.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::disallowed_methods))]

mod admin;
mod api;
pub mod auth;
pub mod console;
mod feed;
mod middleware;
pub mod openapi;
mod options;
pub mod routes;
mod server;

pub use admin::Readiness;
pub use api::{Api, Draining, IdempotencyKey, change, extract, headers, identity, problem, reply, time};
// The included apps share these.
#[doc(hidden)]
pub use api::{body, conditions, lists, resource, sse, table};
pub use options::{Options, tls};
pub use routes::{App, Routes};
pub use server::serve;
pub use utoipa;

/// For Quorate's own crates. It is no API, and may change in any release.
#[doc(hidden)]
pub mod __private {
    pub use crate::{
        api::{
            peer::peer_of,
            rights::{Area, Rights, check_scope},
        },
        auth::scoped::{Scope, ScopedRoute, Target},
        middleware::{memory::hold_until_sent, request::counted},
        options::tokens::{check_name as check_token_name, hash as token_hash},
        routes::OwnApp,
    };
}

use auth::{
    Guard,
    scoped::{OwnRoute, ScopedRoute},
};
use axum::{Extension, Router, middleware::map_response};
use middleware::{fallback, request};
use quorate_runtime::Cluster;
use routes::OwnApp;
use serde_json::Value;
use std::sync::LazyLock;

/// Routes that are mounted together: see [`Interface::routes`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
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
    /// Every group of routes.
    pub const ALL: [Self; 5] = [Self::App, Self::Probes, Self::Metrics, Self::Admin, Self::Docs];
}

/// The HTTP interface of one node.
pub struct Interface {
    cluster: Cluster,
    options: Options,
    config: Value,
    app: App,
    own: Vec<OwnApp>,
    body_memory: body::Memory,
    shares_access: bool,
    /// `None` if the tokens that the cluster stores do not count.
    scoped_routes: Option<Vec<ScopedRoute>>,
}

impl Interface {
    /// An interface without the routes of an app.
    pub fn new(cluster: Cluster, options: Options) -> Self {
        let body_memory = body::Memory::new(options.body_memory_max.as_u64());
        Self {
            cluster,
            options,
            config: Value::Null,
            app: App::default(),
            own: Vec::new(),
            body_memory,
            shares_access: false,
            scoped_routes: None,
        }
    }

    /// The response of `/admin/v1/config`. It must not contain secrets.
    #[must_use]
    pub fn config(self, config: Value) -> Self {
        Self { config, ..self }
    }

    /// Makes the tokens and the trusted origins those that the node compares with its cluster's.
    #[doc(hidden)]
    #[must_use]
    pub fn sharing_access(self) -> Self {
        Self { shares_access: true, ..self }
    }

    /// Also accepts the tokens that the cluster stores. Those with scopes may use only these routes.
    #[doc(hidden)]
    #[must_use]
    pub fn with_stored_tokens(self, scoped_routes: Vec<ScopedRoute>) -> Self {
        Self { scoped_routes: Some(scoped_routes), ..self }
    }

    /// Adds the routes of an app.
    #[must_use]
    pub fn app(self, app: App) -> Self {
        Self { app: self.app.and(app), ..self }
    }

    /// Adds the routes of an app of the program that embeds the node.
    #[doc(hidden)]
    #[must_use]
    pub fn own_app(mut self, own: OwnApp) -> Self {
        self.own.push(own);
        self
    }

    /// The limits of request bodies, for services beside the routes. They share the memory.
    pub fn body_limits(&self) -> body::Limits {
        body::Limits::of(&self.options, self.body_memory.clone())
    }

    /// All routes of a node, and a 404 problem for all other paths.
    pub fn router(mut self) -> Router {
        for OwnApp { app, .. } in &mut self.own {
            app.routes = std::mem::take(&mut app.routes).reset_fallback();
            app.admin_routes = std::mem::take(&mut app.admin_routes).reset_fallback();
        }
        let home = console::redirect().into_router();
        let routes = self.merged(&RouteGroup::ALL).merge(home).fallback(fallback::route_not_found);
        self.finish(routes, &RouteGroup::ALL)
    }

    /// The routes of these groups without a fallback, for an app that answers all other paths itself.
    pub fn routes(mut self, groups: &[RouteGroup]) -> Router {
        // The other groups give no access to data.
        self.shares_access &= groups.contains(&RouteGroup::App) || groups.contains(&RouteGroup::Admin);
        let routes = self.merged(groups);
        self.finish(routes, groups)
    }

    fn merged(&self, groups: &[RouteGroup]) -> Router<Api> {
        // A group that is named twice is mounted once.
        let chosen = RouteGroup::ALL.into_iter().filter(|group| groups.contains(group));
        let all = chosen.fold(Router::new(), |all, group| all.merge(self.group(group)));
        all.method_not_allowed_fallback(fallback::method_not_allowed)
    }

    fn group(&self, group: RouteGroup) -> Router<Api> {
        match group {
            RouteGroup::App if self.has_feed() => self.app.routes.clone().merge(feed::routes().into_router()),
            RouteGroup::App => self.app.routes.clone(),
            RouteGroup::Probes => admin::probes::routes().into_router(),
            RouteGroup::Metrics => admin::probes::metrics().into_router(),
            RouteGroup::Admin => {
                let admin =
                    admin::routes().and(feed::admin_routes()).into_router().merge(self.app.admin_routes.clone());
                self.for_operators(admin).merge(console::routes())
            }
            RouteGroup::Docs => openapi::documentation().into_router(),
        }
    }

    /// Without tokens, these routes answer only this machine.
    fn for_operators(&self, routes: Router<Api>) -> Router<Api> {
        let is_local = self.options.tokens.is_empty() && routes.has_routes();
        if is_local { routes.route_layer(axum::middleware::from_fn(auth::local::check)) } else { routes }
    }

    /// The routes of the program's own apps in these groups. No scope allows administration.
    fn own_routes(&self, groups: &[RouteGroup]) -> Vec<(Router<Api>, OwnRoute)> {
        let parts = self.own.iter().flat_map(|OwnApp { app, scope }| {
            let admin = self.for_operators(app.admin_routes.clone());
            [(RouteGroup::App, app.routes.clone(), scope.clone()), (RouteGroup::Admin, admin, None)]
        });
        let mounted = parts.filter(|(group, routes, _)| groups.contains(group) && routes.has_routes());
        let keep_errors = map_response(middleware::own::keep_errors);
        mounted.map(|(_, routes, scope)| (routes.layer(keep_errors.clone()), OwnRoute(scope))).collect()
    }

    /// An app that publishes nothing may use `/v1/feed` for a route of its own.
    fn has_feed(&self) -> bool {
        !self.cluster.publishable_types().is_empty()
    }

    fn finish(self, router: Router<Api>, groups: &[RouteGroup]) -> Router {
        // Before the first request is counted.
        quorate_telemetry::metrics();
        let (has_feed, own_routes) = (self.has_feed(), self.own_routes(groups));
        let Self { cluster, options, config, app, own, body_memory, shares_access, scoped_routes } = self;
        server::watch_certificate(&cluster, &options.tls);
        let mut guard = Guard::of(&options.tokens);
        if let Some(routes) = scoped_routes {
            guard = guard.map(|guard| guard.with_stored(cluster.known_tokens(), routes));
        }
        let shared = shares_access.then(|| cluster.shared_settings().clone());
        let gate =
            request::Gate::new(cluster.phase(), &options, guard, shared, Some(cluster.clone()), body_memory.clone());
        let scripts: Vec<_> = own.iter().flat_map(|own| &own.app.console).chain(&app.console).copied().collect();
        let described = own.into_iter().filter_map(|own| own.app.description).collect();
        let texts = api::Texts {
            config,
            description: LazyLock::new(Box::new(move || openapi::document_of(app.description, described, has_feed))),
            console: console::Document::new(&scripts).0,
        };
        // The gate must see the mark, so each of these has a gate around it.
        let gated = own_routes.into_iter().map(|(routes, mark)| gate.clone().around(routes).layer(Extension(mark)));
        let own = gated.fold(Router::new(), Router::merge);
        own.merge(gate.around(router)).with_state(Api::new(cluster, options, body_memory, texts))
    }
}
