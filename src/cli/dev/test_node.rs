//! `quorate dev --test`: one node in memory, for the tests of programs that use Quorate.
//!
//! It is the real server. Only its clock differs: `POST /admin/v1/test/clock` moves it forward. No other node has that
//! route, and this one listens only on loopback.

use crate::{
    Cluster,
    cli::{Failure, args, output, signals::Signals},
    cluster::{Clock, ClockHand},
    shop, work,
};
use axum::{
    Json, Router,
    body::Bytes,
    extract::State,
    http::{StatusCode, header::CONTENT_TYPE},
    response::{IntoResponse, Response},
    routing::post,
};
use quorate_http::time::rfc3339;
use serde::Deserialize;
use serde_json::json;
use std::{sync::Arc, time::Duration};
use tokio::net::{TcpListener, lookup_host};

/// The longest step of the clock.
const ADVANCE_MAX: Duration = Duration::from_secs(3660 * 24 * 3600);

#[derive(Clone)]
struct TestClock {
    cluster: Cluster,
    hand: Arc<ClockHand>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Advance {
    #[serde(with = "humantime_serde")]
    advance: Duration,
}

/// Serves until a signal. The node has nothing to save, so it then ends at once.
pub(super) async fn run(args: &args::Dev) -> Result<(), Failure> {
    let mut signals = Signals::listen()?;
    if args.stop_on_stdin_eof {
        signals = signals.and_stdin();
    }
    let listener = listen(&args.http).await?;
    let address = listener.local_addr().map_err(|error| Failure::operation(format!("--http: {error}")))?;
    let (clock, hand) = Clock::movable();
    let builder = work::register(shop::register(Cluster::in_memory(1))).clock(clock);
    let cluster = builder.start().await.map_err(|error| Failure::operation(error.to_string()))?;
    let options = quorate_http::Options::default();
    let router = Router::new()
        .route("/admin/v1/test/clock", post(advance))
        .with_state(TestClock { cluster: cluster.clone(), hand: Arc::new(hand) })
        .fallback_service(cluster.node_router(&options));
    output::answer(&format!("1 node ready in memory, for tests: http://{address}\n"))?;
    tokio::select! {
        _ = signals.next() => Ok(()),
        served = quorate_http::serve(listener, router, &options, std::future::pending()) => {
            served.map_err(|error| Failure::operation(format!("serving HTTP failed: {error}")))
        }
    }
}

async fn listen(http: &str) -> Result<TcpListener, Failure> {
    let address = lookup_host(http).await.ok().and_then(|mut found| found.find(|address| address.ip().is_loopback()));
    let address = address.ok_or_else(|| {
        Failure::usage(format!("--http {http}: a node for tests listens only on loopback, as in 127.0.0.1:8080"))
    })?;
    TcpListener::bind(address)
        .await
        .map_err(|error| Failure::operation(format!("--http {http}: {error}; port 0 takes any free port")))
}

/// Moves the clock. Timers and tasks that are due begin to wake, but the answer does not wait for them.
async fn advance(State(clock): State<TestClock>, body: Bytes) -> Response {
    match serde_json::from_slice(&body) {
        Ok(Advance { advance }) if advance <= ADVANCE_MAX => {
            clock.hand.advance(advance);
            Json(json!({ "now": rfc3339(clock.cluster.now_ms()) })).into_response()
        }
        _ => {
            let detail = "advance: must be a duration of up to 10 years, such as \"2d\"";
            let problem = Json(json!({ "status": 422, "code": "validation-failed", "detail": detail }));
            (StatusCode::UNPROCESSABLE_ENTITY, [(CONTENT_TYPE, "application/problem+json")], problem).into_response()
        }
    }
}
