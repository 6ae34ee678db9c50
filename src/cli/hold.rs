//! `quorate hold`

use super::{
    Failure,
    args::{Hold, Target},
    operator::{client, list, text},
    output,
    write::{self, REPEAT},
};
use hyper::Method;
use quorate_telemetry::__private::program;
use serde_json::{Value, json};

const HOLD: &str = "/admin/v1/hold";

pub(super) async fn run(args: &Hold) -> Result<(), Failure> {
    let target = &args.operator.target;
    let client = client(&Target { timeout: target.timeout.saturating_add(args.wait), ..target.clone() }).await?;
    let body = json!({"held": !args.off, "wait": format!("{}ms", args.wait.as_millis())});
    let response = client.send(Method::PUT, HOLD, &[], Some(body.to_string())).await;
    let answer = write::conclude_single(&client, HOLD, &response, REPEAT)?;
    output::answer(&if args.operator.json { answer.to_string() } else { render(&answer) })
}

fn render(hold: &Value) -> String {
    if hold["held"] != true {
        return "the cluster is not held: it takes writes".into();
    }
    let mut lines = vec![format!(
        "the cluster is held since {}: it refuses writes, and runs no timers, jobs or tells",
        text(&hold["since"])
    )];
    lines.push(match hold["interrupted_count"].as_u64() {
        Some(0) => "no job was interrupted".into(),
        _ => format!(
            "jobs that did not end in time: {}; they run again after the hold, with the same idempotency keys",
            hold["interrupted_count"]
        ),
    });
    for job in list(&hold["interrupted_jobs"]) {
        let [id, handler, entity_type, entity] =
            [&job["id"], &job["handler"], &job["entity"]["entity_type"], &job["entity"]["id"]].map(text);
        lines.push(format!("  {id}  {handler}  {entity_type}/{entity}"));
    }
    lines.push(program::named("end the hold with `quorate hold --off`"));
    lines.join("\n")
}

/// The line of `quorate status`.
pub(super) fn render_status(hold: &Value) -> String {
    let program = program::name();
    match (hold["since"].as_str(), hold["complete"] == true) {
        (None, _) => "none".into(),
        (Some(since), true) => format!("HELD since {since}: no writes until `{program} hold --off`"),
        (Some(since), false) => {
            format!("HELD IN PART since {since}: unless `{program} hold` is running, repeat it, or use --off")
        }
    }
}
