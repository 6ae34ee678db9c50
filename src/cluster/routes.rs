//! The HTTP routes of a node: its own, and those of the registered apps.

use super::{AppBuilder, Cluster, overlay::overlay};
use crate::config::Config;
use axum::{Router, extract::FromRef};
use quorate_http::{
    __private::{OwnApp, ScopedRoute},
    Api, App, Interface, RouteGroup,
};
#[cfg(feature = "shop")]
use quorate_shop::library::Hooks;
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::LazyLock,
};

/// The parts of the HTTP interface that a node gets from its builder.
#[derive(Default)]
pub(super) struct Mounted {
    pub config: Config,
    /// The routes of the program's own apps.
    own: Vec<OwnApp>,
    #[cfg(feature = "shop")]
    has_shop: bool,
    #[cfg(feature = "shop")]
    order_hooks: Hooks,
    #[cfg(feature = "work")]
    has_work: bool,
    /// Absent if nothing can be erased.
    erasures: Option<App>,
}

impl Mounted {
    /// The routes of an included app follow its entities, so it does not matter which function has registered them.
    pub fn new(runtime: &AppBuilder, config: Config, own: Vec<OwnApp>) -> Self {
        Self {
            erasures: crate::erasure::app(runtime, &config),
            config,
            own,
            #[cfg(feature = "shop")]
            has_shop: crate::shop::is_registered(runtime),
            #[cfg(feature = "shop")]
            order_hooks: Hooks::default(),
            #[cfg(feature = "work")]
            has_work: crate::work::is_registered(runtime),
        }
    }

    #[cfg(feature = "shop")]
    pub fn with_order_hooks(self, order_hooks: Hooks) -> Self {
        Self { order_hooks, ..self }
    }

    /// Refuses own routes that the router could not be built with.
    pub fn check(&self) -> Result<(), String> {
        for scope in self.own.iter().filter_map(|own| own.scope.as_deref()) {
            if scope.ends_with('*') || quorate_http::__private::check_scope(&format!("app:{scope}")).is_err() {
                return Err(format!("the scope {scope:?} must have 1 to 64 letters, digits, `_`, `.` or `-`"));
            }
        }
        if self.own.is_empty() {
            return Ok(());
        }
        // axum has no other way to compare the routes of two routers.
        let as_mounted = |app: App| App { routes: app.routes.method_not_allowed_fallback(async || ()), ..app };
        let merge = || self.own.iter().map(|own| own.app.clone()).chain(self.apps().map(as_mounted)).reduce(App::and);
        catch_unwind(AssertUnwindSafe(merge)).map(drop).map_err(|panic| {
            let why = panic.downcast_ref::<String>().map_or("two routes overlap", String::as_str);
            format!("`Builder::routes`: {why}. To replace a route of the node, pass yours to `Cluster::serve` or `Program::routes`")
        })
    }

    fn scoped_routes(&self) -> Vec<ScopedRoute> {
        let of_apps: &[Option<&[ScopedRoute]>] = &[
            #[cfg(feature = "shop")]
            self.has_shop.then_some(crate::shop::SCOPED_ROUTES),
            #[cfg(feature = "work")]
            self.has_work.then_some(quorate_work::__private::SCOPED_ROUTES),
        ];
        of_apps.iter().copied().flatten().flatten().copied().collect()
    }

    fn apps(&self) -> impl Iterator<Item = App> {
        let apps = [
            #[cfg(feature = "shop")]
            self.has_shop.then(|| quorate_shop::app_with(&self.config.gateway, &self.order_hooks)),
            #[cfg(feature = "work")]
            self.has_work.then(quorate_work::app),
            self.erasures.clone(),
        ];
        apps.into_iter().flatten()
    }
}

impl Cluster {
    /// The routes of the registered apps, the probes and the documentation, for mounting in your own
    /// server. If `http.tokens` are configured, these routes require one; your own app's routes do not. For
    /// administration, metrics or fewer routes, see [`Cluster::http_router_with`].
    ///
    /// ```
    /// # use quorate::prelude::*;
    /// use axum::{Router, routing::get};
    ///
    /// fn all_routes(cluster: &Cluster) -> Router {
    ///     Router::new().route("/hello", get("Hello!")).merge(cluster.http_router())
    /// }
    /// ```
    pub fn http_router(&self) -> Router {
        self.http_router_with(&[RouteGroup::App, RouteGroup::Probes, RouteGroup::Docs])
    }

    /// The routes of these groups, for mounting in your own app. Without `http.tokens`, the routes with data answer
    /// only requests from this machine. To recognise those, they need an app that is served with
    /// `into_make_service_with_connect_info::<SocketAddr>()`.
    ///
    /// ```
    /// # use quorate::prelude::*;
    /// use quorate::http::RouteGroup::{Metrics, Probes};
    ///
    /// fn monitoring(cluster: &Cluster) -> axum::Router {
    ///     cluster.http_router_with(&[Probes, Metrics])
    /// }
    /// ```
    pub fn http_router_with(&self, groups: &[RouteGroup]) -> Router {
        self.interface(&self.mounted().config.http).routes(groups)
    }

    /// Every route of a node, and a 404 problem for all other paths. With the feature `grpc`, also its gRPC services:
    /// they need a server that accepts HTTP/2.
    pub fn node_router(&self, options: &quorate_http::Options) -> Router {
        let interface = self.interface(options);
        #[cfg(feature = "grpc")]
        let limits = interface.body_limits();
        let router = interface.router();
        #[cfg(feature = "grpc")]
        let router = quorate_grpc::add_to(router, limits);
        router
    }

    /// [`Cluster::node_router`] with the node's own options.
    #[cfg(feature = "program")]
    pub(crate) fn whole_router(&self) -> Router {
        self.node_router(&self.mounted().config.http)
    }

    #[cfg(all(feature = "program", feature = "work"))]
    pub(crate) fn has_work_app(&self) -> bool {
        self.mounted().has_work
    }

    #[cfg(feature = "shop")]
    pub(crate) fn order_hooks(&self) -> &Hooks {
        &self.mounted().order_hooks
    }

    /// The program's own routes first, then those of the node, then the program's fallback.
    pub(crate) fn router_around(&self, own: Router) -> Router {
        let interface = self.interface(&self.mounted().config.http);
        #[cfg(feature = "grpc")]
        let limits = interface.body_limits();
        let node = interface.routes(&RouteGroup::ALL);
        #[cfg(feature = "grpc")]
        let node = quorate_grpc::add_to(node, limits);
        overlay(own, node)
    }

    fn interface(&self, options: &quorate_http::Options) -> Interface {
        let mounted = self.mounted();
        let shown = mounted.config.shown();
        let mut interface = Interface::new(self.0.clone(), options.clone()).config(shown);
        // A program may serve a further port with tokens of its own.
        let own = &mounted.config.http;
        if options.tokens == own.tokens && options.trusted_origins == own.trusted_origins {
            interface = interface.sharing_access();
        }
        if options.tokens == own.tokens {
            interface = interface.with_stored_tokens(mounted.scoped_routes());
        }
        let interface = mounted.own.iter().cloned().fold(interface, Interface::own_app);
        mounted.apps().fold(interface, Interface::app)
    }

    pub(super) fn mounted(&self) -> &Mounted {
        // For a node that the runtime's own builder has started.
        static NOTHING: LazyLock<Mounted> = LazyLock::new(Mounted::default);
        self.0.attachment::<Mounted>().unwrap_or_else(|| &NOTHING)
    }
}

/// Lets the handlers of an app's routes take `State<Cluster>`.
impl FromRef<Api> for Cluster {
    fn from_ref(api: &Api) -> Self {
        Self(api.cluster.clone())
    }
}
