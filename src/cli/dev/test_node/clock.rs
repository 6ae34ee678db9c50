//! `POST /admin/v1/test/clock`: moves the clock, and answers when all that is due has been woken.

use crate::Cluster;
use axum::{Json, Router, body::Bytes, extract::State, routing::post};
use quorate_http::{
    problem::{FieldError, Problem},
    time::{duration_ms, rfc3339},
};
use quorate_runtime::cluster::{ClockHand, Unavailable};
use serde::Deserialize;
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};
use tokio::sync::Mutex;

/// The longest step of the clock.
const ADVANCE_MS_MAX: u64 = 3660 * 24 * 3_600_000;

#[derive(Clone)]
struct TestClock {
    cluster: Cluster,
    /// Locked during a step, so that two requests for the next time do not both add the distance to it.
    hand: Arc<Mutex<ClockHand>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Advance {
    /// A duration, or `next`.
    advance: String,
}

pub(super) fn route(cluster: Cluster, hand: ClockHand) -> Router {
    let clock = TestClock { cluster, hand: Arc::new(Mutex::new(hand)) };
    Router::new().route("/admin/v1/test/clock", post(advance)).with_state(clock)
}

async fn advance(State(TestClock { cluster, hand }): State<TestClock>, body: Bytes) -> Result<Json<Value>, Problem> {
    let Advance { advance } = serde_json::from_slice(&body).map_err(|_| invalid())?;
    let hand = hand.lock().await;
    let by_ms = match advance.as_str() {
        "next" => settle(&cluster).await?.map_or(0, |next_ms| next_ms.saturating_sub(cluster.now_ms())),
        text => duration_ms(text).filter(|by_ms| *by_ms <= ADVANCE_MS_MAX).ok_or_else(invalid)?,
    };
    hand.advance(Duration::from_millis(by_ms));
    settle(&cluster).await?;
    Ok(Json(json!({ "now": rfc3339(cluster.now_ms()) })))
}

/// Returns the next time at which something is due. Timers come first, because they can create tasks.
async fn settle(cluster: &Cluster) -> Result<Option<u64>, Unavailable> {
    let mut next_ms = None;
    // A task or a run that is woken can tell its parent or its children.
    for _ in 0..2 {
        next_ms = cluster.settle().await?;
        #[cfg(feature = "work")]
        if cluster.has_work_app() {
            next_ms = next_ms.into_iter().chain(settle_work(&cluster.clone().into()).await?).min();
        }
    }
    Ok(next_ms)
}

#[cfg(feature = "work")]
async fn settle_work(cluster: &quorate_runtime::Cluster) -> Result<Option<u64>, Unavailable> {
    /// Maximum time to wake the tasks that are due.
    const WAKE_TIMEOUT: Duration = Duration::from_secs(30);
    let task_ms = quorate_work::settle_tasks(cluster, WAKE_TIMEOUT).await?;
    let run_ms = quorate_work::settle_runs(cluster, WAKE_TIMEOUT).await?;
    Ok(task_ms.into_iter().chain(run_ms).min())
}

fn invalid() -> Problem {
    let detail = "must be \"next\", or a duration of up to 10 years such as \"2d\"".into();
    Problem::validation(vec![FieldError { field: "advance".into(), detail }])
}

#[cfg(all(test, feature = "work"))]
mod tests {
    use super::*;
    use crate::{cluster::Clock, work::Work};
    use axum::{
        body::{Body, to_bytes},
        http::Request,
    };
    use tower::ServiceExt;

    async fn send(router: &Router, route: &str, body: Value) -> Value {
        let (method, path) = route.split_once(' ').expect("a method and a path");
        let request = Request::builder().method(method).uri(path).header("content-type", "application/json");
        let body = if body.is_null() { Body::empty() } else { Body::from(body.to_string()) };
        let response = router.clone().oneshot(request.body(body).expect("a request")).await.expect("a response");
        serde_json::from_slice(&to_bytes(response.into_body(), usize::MAX).await.expect("a body")).expect("JSON")
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn next_stops_at_each_due_time_with_its_work_woken() {
        let (clock, hand) = Clock::movable();
        let cluster = crate::Cluster::in_memory(1).app(Work::new()).clock(clock).start().await.expect("a node");
        let node = cluster.node_router(&quorate_http::Options::default());
        let router = route(cluster.clone(), hand).fallback_service(node);
        let began_ms = cluster.now_ms();
        let step = async |advance: &str| {
            let moved = send(&router, "POST /admin/v1/test/clock", json!({"advance": advance})).await;
            assert!(moved["now"].is_string(), "{moved}");
            let queued = send(&router, "GET /v1/queues/mail", Value::Null).await["counts"]["queued"].as_u64();
            ((cluster.now_ms() - began_ms) / 3_600_000, queued.expect("a count"))
        };
        let task = |delay: &str| json!({"queue": "mail", "payload": 1, "delay": delay});
        let ended = send(&router, "POST /v1/tasks", task("1h")).await;
        send(&router, &format!("POST /v1/tasks/{}/cancel", ended["id"].as_str().expect("an id")), json!({})).await;
        assert_eq!(step("next").await, (0, 0), "the deletion of an ended task is no reason to move");

        for delay in ["2h", "30h", "40h"] {
            send(&router, "POST /v1/tasks", task(delay)).await;
        }
        let schedule = json!({"every": "35h", "task": {"queue": "mail", "payload": 2}});
        send(&router, "PUT /v1/schedules/report", schedule).await;
        for expected in [(2, 1), (30, 2), (35, 3)] {
            assert_eq!(step("next").await, expected);
        }
        assert_eq!(step("6h").await, (41, 4));
        send(&router, "PUT /v1/workflows/fulfil/1", json!({"delay": "2h"})).await;
        assert_eq!(step("next").await, (43, 4));
        let leased = send(&router, "POST /v1/runs/lease", json!({"kind": "fulfil"})).await;
        assert_eq!(leased["runs"][0]["id"], "w:fulfil:1");
        let refused = send(&router, "POST /admin/v1/test/clock", json!({"advance": "soon"})).await;
        assert_eq!(refused["code"], "validation-failed");
        cluster.shutdown().await;
    }
}
