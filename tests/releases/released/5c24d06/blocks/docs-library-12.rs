use quorate::http::RouteGroup::{Admin, Metrics, Probes};

let app = my_routes.merge(cluster.http_router_with(&[Probes, Metrics, Admin]));
let app = app.into_make_service_with_connect_info::<SocketAddr>(); // gives administration the clients' addresses
axum::serve(listener, app).await?;
