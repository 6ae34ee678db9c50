//! The HTTP routes of a node: its own, and those of the registered apps.

use super::{AppBuilder, Cluster};
use crate::config::Config;
use axum::{Router, extract::FromRef};
use quorate_http::{__private::ScopedRoute, Api, App, Interface, RouteGroup};
use std::sync::LazyLock;

/// The parts of the HTTP interface that a node gets from its builder.
#[derive(Default)]
pub(super) struct Mounted {
    pub config: Config,
    /// The routes of the program's own apps.
    own: App,
    #[cfg(feature = "shop")]
    has_shop: bool,
    #[cfg(feature = "work")]
    has_work: bool,
    /// Absent if nothing can be erased.
    erasures: Option<App>,
}

impl Mounted {
    /// The routes of an included app follow its entities, so it does not matter which function has registered them.
    pub fn new(runtime: &AppBuilder, config: Config, own: App) -> Self {
        Self {
            erasures: crate::erasure::app(runtime, &config),
            config,
            own,
            #[cfg(feature = "shop")]
            has_shop: crate::shop::is_registered(runtime),
            #[cfg(feature = "work")]
            has_work: crate::work::is_registered(runtime),
        }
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
            Some(self.own.clone()),
            #[cfg(feature = "shop")]
            self.has_shop.then(|| quorate_shop::app(&self.config.gateway)),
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
    pub fn http_router(&self) -> Router {
        self.http_router_with(&[RouteGroup::App, RouteGroup::Probes, RouteGroup::Docs])
    }

    /// The routes of these groups, for mounting in your own app. Without `http.tokens`, administration answers only
    /// requests from this machine. To recognise them, it needs an app that is served with
    /// `into_make_service_with_connect_info::<SocketAddr>()`.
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

    /// The program's own routes first, then those of the node, then the program's fallback.
    pub(crate) fn router_around(&self, own: Router) -> Router {
        let interface = self.interface(&self.mounted().config.http);
        #[cfg(feature = "grpc")]
        let limits = interface.body_limits();
        let node = interface.routes(&RouteGroup::ALL);
        #[cfg(feature = "grpc")]
        let node = quorate_grpc::add_to(node, limits);
        own.clone().fallback_service(node.fallback_service(own))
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

#[cfg(test)]
mod tests {
    use super::*;
    use axum::{
        body::Body,
        extract::Path,
        http::{Request, StatusCode},
        routing::get,
    };
    use tower::ServiceExt;

    #[tokio::test]
    async fn own_routes_come_first_and_the_own_fallback_last() {
        let cluster = Cluster::in_memory(1).start().await.expect("it starts");
        let own = Router::new()
            .route("/metrics", get(|| async { StatusCode::ACCEPTED }))
            .route(
                "/status/{code}",
                get(|Path(code): Path<u16>| async move { StatusCode::from_u16(code).expect("valid") }),
            )
            .fallback(|| async { StatusCode::IM_A_TEAPOT });
        let router = cluster.router_around(own);
        let expected =
            [("/metrics", 202), ("/status/402", 402), ("/readyz", 200), ("/problems/conflict", 200), ("/", 418)];
        for (path, status) in expected {
            let request = Request::get(path).body(Body::empty()).expect("a request");
            assert_eq!(router.clone().oneshot(request).await.expect("infallible").status(), status, "{path}");
        }
        cluster.shutdown().await;
    }
}
