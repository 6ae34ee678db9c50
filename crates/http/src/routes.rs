//! Declares a route once: its method and its path come from the `#[utoipa::path]` that describes it.
//!
//! utoipa-axum does the same. Its version for utoipa 5 needs the unmaintained crate `paste`, and the types of
//! utoipa 5 are part of this crate's interface.

use crate::api::Api;
use axum::{
    Extension, Router,
    handler::Handler,
    routing::{MethodFilter, MethodRouter, on},
};
use std::sync::Arc;
use utoipa::openapi::{OpenApi, PathItem};

/// Makes [`Routes`] of handlers that have `#[utoipa::path]`.
///
/// ```
/// use quorate_http::{Routes, routes};
///
/// /// Greet the caller.
/// #[utoipa::path(get, path = "/v1/hello", responses((status = 200, body = String)))]
/// async fn hello() -> &'static str {
///     "hello"
/// }
///
/// fn routes() -> Routes {
///     routes![hello]
/// }
/// # fn main() { assert!(routes().describe(Default::default()).paths.paths.contains_key("/v1/hello")); }
/// ```
#[macro_export]
macro_rules! routes {
    ($($handler:ident),+ $(,)?) => {
        $crate::routes::Routes::default()$(.route($handler, {
            #[derive(utoipa::OpenApi)]
            #[openapi(paths($handler))]
            struct Declaration;
            <Declaration as utoipa::OpenApi>::openapi
        }))+
    };
}

/// Routes with their description. [`routes!`](crate::routes!) makes them.
#[derive(Default)]
#[must_use]
pub struct Routes {
    handlers: Vec<(String, MethodRouter<Api>)>,
    description: OpenApi,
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
    /// Scripts that add pages to `/console`: see [`crate::console`].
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

/// An app of the program that embeds the node. Its errors stay as they are, and its handlers can learn their caller.
#[doc(hidden)]
#[derive(Clone)]
pub struct OwnApp {
    pub app: App,
    /// The name in the scope `app:NAME` that allows its routes.
    pub scope: Option<Arc<str>>,
}

impl Routes {
    /// Adds a handler for each operation that `declaration` returns.
    #[doc(hidden)]
    pub fn route<H: Handler<T, Api>, T: 'static>(self, handler: H, declaration: fn() -> OpenApi) -> Self {
        self.add(&|method| on(method, handler.clone()), declaration())
    }

    fn add(mut self, handler: &dyn Fn(MethodFilter) -> MethodRouter<Api>, declared: OpenApi) -> Self {
        for (path, item) in &declared.paths.paths {
            self.handlers.extend(methods(item).map(|method| (path.clone(), handler(method))));
        }
        self.description.merge(declared);
        self
    }

    /// These routes and the other ones.
    pub fn and(mut self, other: Self) -> Self {
        self.handlers.extend(other.handlers);
        self.description.merge(other.description);
        self
    }

    /// Gives the handlers of these routes an [`Extension`].
    pub fn extension<T: Clone + Send + Sync + 'static>(self, value: T) -> Self {
        let layer = Extension(value);
        let handlers = self.handlers.into_iter().map(|(path, handler)| (path, handler.layer(layer.clone()))).collect();
        Self { handlers, description: self.description }
    }

    /// Adds the operations and their schemas to `front`, which has the title and the tags.
    #[must_use]
    pub fn describe(self, front: OpenApi) -> OpenApi {
        front.merge_from(self.description)
    }

    /// An app with these routes. Those below `/admin/` become its [`App::admin_routes`].
    #[must_use]
    pub fn into_app(self, front: OpenApi) -> App {
        let (admin, other) = self.handlers.into_iter().partition(|(path, _)| path.starts_with("/admin/"));
        let description = Some(front.merge_from(self.description));
        App { routes: router(other), admin_routes: router(admin), description, console: Vec::new() }
    }

    pub(crate) fn into_router(self) -> Router<Api> {
        router(self.handlers)
    }
}

fn router(handlers: Vec<(String, MethodRouter<Api>)>) -> Router<Api> {
    handlers.into_iter().fold(Router::new(), |router, (path, handler)| router.route(&path, handler))
}

fn methods(item: &PathItem) -> impl Iterator<Item = MethodFilter> {
    let all = [
        (&item.get, MethodFilter::GET),
        (&item.head, MethodFilter::HEAD),
        (&item.post, MethodFilter::POST),
        (&item.put, MethodFilter::PUT),
        (&item.patch, MethodFilter::PATCH),
        (&item.delete, MethodFilter::DELETE),
        (&item.options, MethodFilter::OPTIONS),
        (&item.trace, MethodFilter::TRACE),
    ];
    all.into_iter().filter_map(|(operation, method)| operation.is_some().then_some(method))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[utoipa::path(get, path = "/v1/things")]
    async fn list() {}

    #[utoipa::path(post, path = "/v1/things")]
    async fn create() {}

    #[utoipa::path(delete, path = "/admin/v1/things")]
    async fn purge() {}

    #[test]
    fn an_app_describes_each_declared_route() {
        let app = routes![list, purge].and(routes![create]).into_app(OpenApi::default());
        let paths = app.description.expect("a description").paths.paths;
        let methods_of = |path: &str| methods(&paths[path]).collect::<Vec<_>>();
        assert_eq!(methods_of("/v1/things"), [MethodFilter::GET, MethodFilter::POST]);
        assert_eq!(methods_of("/admin/v1/things"), [MethodFilter::DELETE]);
    }

    #[test]
    fn the_path_decides_whether_a_route_is_for_administration() {
        let has_routes = |routes: Routes| {
            let app = routes.into_app(OpenApi::default());
            (app.routes.has_routes(), app.admin_routes.has_routes())
        };
        assert_eq!(has_routes(routes![list, create]), (true, false));
        assert_eq!(has_routes(routes![purge]), (false, true));
    }
}
