//! `quorate grow`: begins a resharding and follows it. The cluster finishes the resharding without this command.

mod members;
mod progress;

use super::{
    Failure,
    args::Operator,
    operator::{ask, list, text},
    output,
    signals::Signals,
    table::Table,
};
use bytesize::ByteSize;
use hyper::Method;
use members::Members;
use progress::Progress;
use quorate_telemetry::__private::program;
use serde_json::{Value, json};
use std::time::Duration;

/// Pause between two checks of the resharding.
const LOOK_PAUSE: Duration = Duration::from_millis(250);
/// Time for which the first request is retried.
const FIRST_TIMEOUT: Duration = Duration::from_secs(15);
/// Time without an answer after which the command stops following. All nodes can restart within it.
const FOLLOW_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, clap::Args)]
#[command(
    group(clap::ArgGroup::new("what").required(true)),
    after_help = "\
  quorate grow --shards 48 --dry-run   show the disk space and memory that each node needs
  quorate grow --shards 48             copy in the background, then switch with a short pause
  quorate grow --cancel                keep the old shards; possible until the switch
Add the nodes first. Waits until the switch; --timeout limits each request, not this wait. Resharding goes on if the
command ends: run it again to see the progress. At the switch, consumers of the feed get new cursors."
)]
pub(super) struct Grow {
    /// Number of shards after resharding: a multiple of the present number, up to 1024
    #[arg(long, group = "what", value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    shards: Option<u16>,
    /// Only check the resharding, and show what it needs
    #[arg(long, conflicts_with = "cancel")]
    dry_run: bool,
    /// Cancel the resharding in progress
    #[arg(long, group = "what")]
    cancel: bool,
    #[command(flatten)]
    operator: Operator,
}

pub(super) async fn run(args: &Grow) -> Result<(), Failure> {
    let operator = &args.operator;
    let mut members = Members::find(&operator.target).await?;
    let (answer, shown) = match args.shards {
        Some(shards) if args.dry_run => {
            let body = json!({"shards": shards, "dry_run": true});
            let answer = members.request(Method::PUT, Some(&body), FIRST_TIMEOUT).await?;
            if answer["shards"] != shards {
                warn_of_feed(operator).await;
            }
            let shown = render_plan(&answer);
            (answer, shown)
        }
        Some(shards) => (grow(&mut members, shards, operator).await?, format!("the cluster has {shards} shards")),
        None => {
            let answer = members.request(Method::DELETE, None, FIRST_TIMEOUT).await?;
            let shown = format!("resharding is cancelled; the cluster keeps its {} shards", answer["shards"]);
            (answer, shown)
        }
    };
    output::answer(&if operator.json { answer.to_string() } else { shown })
}

/// The line of `quorate status`.
pub(super) fn render_status(growing_to: &Value) -> String {
    match growing_to.as_u64() {
        None => "none".into(),
        Some(shards) => format!("to {shards} shards: `{} grow --shards {shards}` shows its progress", program::name()),
    }
}

/// Returns the first answer after the switch.
async fn grow(members: &mut Members, shards: u16, operator: &Operator) -> Result<Value, Failure> {
    let mut signals = Signals::listen()?;
    let ended = tokio::select! {
        ended = Box::pin(begin_and_follow(members, shards, operator)) => ended,
        signal = signals.next() => Err(Failure::operation(format!("stopped by {signal}; {}", goes_on(shards)))),
    };
    output::redraw("");
    ended
}

async fn begin_and_follow(members: &mut Members, shards: u16, operator: &Operator) -> Result<Value, Failure> {
    let begun = members.request(Method::PUT, Some(&json!({"shards": shards})), FIRST_TIMEOUT).await;
    let mut growth = match begun {
        Err(Failure::Unavailable(why)) if members.may_have_acted() => return Err(gave_up(&why, shards)),
        begun => begun?,
    };
    if growth["move"]["shards"] == shards {
        output::note(&format!("resharding from {} to {shards} shards", growth["shards"]));
        warn_of_feed(operator).await;
    }
    let mut progress = Progress::default();
    while !has_switched(&growth, shards)? {
        progress.show(&growth["move"]);
        tokio::time::sleep(LOOK_PAUSE).await;
        let read = members.request(Method::GET, None, FOLLOW_TIMEOUT).await;
        growth = read.map_err(|failure| gave_up(&failure.to_string(), shards))?;
    }
    Ok(growth)
}

/// Fails if the resharding has ended without a switch.
fn has_switched(growth: &Value, shards: u16) -> Result<bool, Failure> {
    if growth["shards"] == shards {
        return Ok(true);
    }
    if growth["move"]["shards"] == shards {
        return Ok(false);
    }
    // The cluster forgets the reason when the next resharding begins.
    let reason = growth["cancelled"].as_str().unwrap_or("another resharding has begun since");
    Err(Failure::operation(format!(
        "resharding to {shards} shards was cancelled: {reason}; the cluster has {} shards",
        growth["shards"]
    )))
}

fn gave_up(why: &str, shards: u16) -> Failure {
    Failure::unavailable(format!("{why}; {}", goes_on(shards)))
}

fn goes_on(shards: u16) -> String {
    format!(
        "a resharding that has begun goes on: follow it with `quorate grow --shards {shards}`, or end it with \
         `quorate grow --cancel`"
    )
}

/// Ignores errors: an app without a feed lacks the route, and resharding does not depend on the answer.
async fn warn_of_feed(operator: &Operator) {
    if ask(&operator.target, "/v1/feed").await.is_ok_and(|feed| !list(&feed["types"]).is_empty()) {
        output::note(
            "warning: the feed is on; at the switch its consumers get 410, and miss changes unless they go on with its \
             `successors`, as the Python client does (docs/operate/growing.md)",
        );
    }
}

fn render_plan(growth: &Value) -> String {
    let plan = &growth["plan"];
    let (from, to) = (&plan["from"], &plan["to"]);
    if from == to {
        return format!("the cluster has {to} shards already");
    }
    if !growth["move"].is_null() {
        return format!("resharding from {from} to {to} shards is in progress");
    }
    let size = |bytes: &Value| bytes.as_u64().map(|bytes| ByteSize::b(bytes).to_string());
    let mut table = Table::new(&["NAME", "NEW REPLICAS", "DISK NEEDED", "DISK FREE", "MEMORY NEEDED", "MEMORY MAX"]);
    for member in list(&plan["members"]) {
        let absent = if member["checked"] == true { "-" } else { "NOT CHECKED" };
        let sizes = ["disk_needed_bytes", "disk_free_bytes", "memory_needed_bytes", "memory_max_bytes"];
        let mut cells = vec![text(&member["name"]), text(&member["replicas"])];
        cells.extend(sizes.map(|field| size(&member[field]).unwrap_or_else(|| absent.into())));
        table.row(cells);
    }
    format!("{}the cluster can reshard from {from} to {to} shards; nothing was changed", table.render())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_ends_at_the_switch_and_fails_after_a_cancel() {
        let growth = |shards: u16, moving: Value, cancelled: Value| {
            has_switched(&json!({"shards": shards, "move": moving, "cancelled": cancelled}), 12)
        };
        assert_eq!(growth(6, json!({"shards": 12}), Value::Null), Ok(false));
        assert_eq!(growth(12, Value::Null, Value::Null), Ok(true));
        assert_eq!(growth(12, json!({"shards": 24}), Value::Null), Ok(true));
        for (ended, reason) in [
            (growth(6, Value::Null, json!("a replica is barred")), "a replica is barred"),
            (growth(6, json!({"shards": 18}), Value::Null), "another resharding"),
        ] {
            assert!(matches!(&ended, Err(Failure::Operation(text)) if text.contains(reason)), "{ended:?}");
        }
    }

    #[test]
    fn plan_marks_a_member_that_did_not_answer() {
        let member = |name: &str, free: Option<u64>| {
            json!({"name": name, "replicas": 12, "checked": free.is_some(), "disk_needed_bytes": 1 << 20,
                   "disk_free_bytes": free, "memory_needed_bytes": 256 << 20, "memory_max_bytes": null})
        };
        let members = [member("n1", Some(1 << 30)), member("n2", None)];
        let shown = render_plan(&json!({"shards": 6, "move": null, "plan": {"from": 6, "to": 12, "members": members}}));
        let rows: Vec<String> = shown.lines().map(|row| row.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
        assert_eq!(rows[1], "n1 12 1.0 MiB 1.0 GiB 256.0 MiB -");
        assert_eq!(rows[2], "n2 12 1.0 MiB NOT CHECKED 256.0 MiB NOT CHECKED");
    }
}
