//! Commands that remove members permanently.

use super::{
    Failure,
    args::{Leave, Operator, Remove, Target},
    operator::{ask, client, list, text},
    output,
    write::Key,
};
use quorate_client::node as http;
use serde_json::Value;
use std::time::Duration;

const MEMBERS: &str = "/admin/v1/members";
/// Pause between two checks of the member list.
const LOOK_PAUSE: Duration = Duration::from_millis(250);
/// Consecutive checks without any answer after which the command gives up.
const SILENT_ROUNDS_MAX: u32 = 20;

/// `quorate leave`
pub(super) async fn leave(args: &Leave) -> Result<(), Failure> {
    if args.operator.target.urls().len() > 1 {
        return Err(Failure::usage(
            "several nodes are named; give the one that leaves with --url, or use `quorate remove NAME`",
        ));
    }
    let status = ask(&args.operator.target, "/admin/v1/status").await?;
    go(&text(&status["name"]), &args.key, &args.operator).await
}

/// `quorate remove NODE`
pub(super) async fn remove(args: &Remove) -> Result<(), Failure> {
    go(&args.name, &args.key, &args.operator).await
}

/// Requests the removal, then waits until no member that answers lists the node any more. The node that got the
/// request may be the one that leaves, so a missing answer from it means nothing.
async fn go(name: &str, key: &Key, operator: &Operator) -> Result<(), Failure> {
    let target = &Target { url: client(&operator.target).await?.url(), ..operator.target.clone() };
    let mut asked = vec![target.clone()];
    let members = ask(target, MEMBERS).await?;
    asked.extend(list(&members).iter().filter(|member| member["is_self"] != true).filter_map(|member| {
        let url = http::member_url(&target.url, member["http"].as_str()?).ok()?;
        Some(Target { url, ..target.clone() })
    }));
    key.post(&client(target).await?, &format!("{MEMBERS}/{}/leave", http::segment(name)), None).await?;
    output::note(&format!("{name} is leaving; waiting until its replicas are on other nodes"));
    let mut silent = 0;
    while silent < SILENT_ROUNDS_MAX {
        match look(name, &asked).await {
            Seen::Listed => silent = 0,
            Seen::Nobody => silent += 1,
            Seen::Gone => return told(name, operator),
        }
        tokio::time::sleep(LOOK_PAUSE).await;
    }
    Err(Failure::unavailable(format!(
        "{name} was asked to leave, but no other member confirms that it has; check with `quorate members`"
    )))
}

fn told(name: &str, operator: &Operator) -> Result<(), Failure> {
    match operator.json {
        true => output::answer(&serde_json::json!({"name": name, "left": true}).to_string()),
        false => output::answer(&format!("{name} has left the cluster; its data directory cannot be used again")),
    }
}

/// The combined answer of the members.
enum Seen {
    Listed,
    Gone,
    /// No member answered.
    Nobody,
}

/// Ignores errors: a member may be down, or refuse requests from other machines because it has no access tokens.
async fn look(name: &str, members: &[Target]) -> Seen {
    let mut seen = Seen::Nobody;
    for member in members {
        match ask(member, MEMBERS).await {
            Ok(members) if list(&members).iter().any(|member: &Value| member["name"] == name) => {
                return Seen::Listed;
            }
            Ok(_) => seen = Seen::Gone,
            Err(_) => {}
        }
    }
    seen
}
