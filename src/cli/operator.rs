//! Commands that send requests to a running node.

pub(super) mod endpoints;
mod rollout;
mod schedules;
mod upkeep;

pub(super) use self::upkeep::blocked_work;
pub(super) use super::target::client;
use super::{
    Failure,
    args::{Operator, Target},
    grow, hold, output, replicas,
    table::Table,
};
use quorate_client::{
    node as http,
    node::{Client, Response},
};
use serde_json::Value;
use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

/// The beginning of the addresses that `quorate dev` prints.
const DEV_URL_PREFIX: &str = "http://127.0.0.1:";

/// `quorate status`: after its output, fails if a replica is wrong, if a shard lacks a quorum or replicas, if the disk
/// is full, if a link is cut, if a member's settings differ, if an invariant is broken, if the node is not ready, if a
/// replica lags, if work waits after a restore, or if a certificate has expired.
pub(super) async fn status(args: &Operator) -> Result<(), Failure> {
    let client = client(&args.target).await?;
    let mut answer = get(&client, "/admin/v1/status?lag=true").await?;
    let wrong = replicas::wrong(&client).await?;
    let wrong_replicas = replicas::problem(&wrong);
    let mut warnings = list(&answer["warnings"]).to_vec();
    let mut suspended = Vec::new();
    if list(&answer["shards_without_quorum"]).is_empty() {
        match endpoints::suspended_for_status(&client).await {
            Ok(found) => suspended = found,
            Err(warning) => warnings.push(warning.into()),
        }
        warnings.extend(schedules::warnings(&client).await.into_iter().map(Value::from));
    }
    if let Some(fields) = answer.as_object_mut() {
        fields.insert("warnings".into(), warnings.into());
        fields.insert("wrong_replicas".into(), wrong.into());
        fields.insert("suspended_webhook_endpoints".into(), suspended.into());
    }
    output::answer(&if args.json { answer.to_string() } else { render_status(&answer) })?;
    if let Some((finding, advice)) = wrong_replicas {
        return Err(Failure::operation(format!("replicas {finding}; {advice}")));
    }
    let count = |field: &str| answer[field].as_array().map_or(0, Vec::len);
    let problem = match (count("shards_without_quorum"), count("shards_under_replicated")) {
        (0, 0) if answer["disk_full"] == true => {
            return Err(Failure::operation(
                "the disk of this node is full, so it accepts no writes: free some space, or enlarge the disk",
            ));
        }
        (0, 0) if count("cut_links") > 0 => {
            let cut = render_cut_links(&answer["cut_links"]);
            return Err(Failure::operation(format!("cut links: {cut}; requests are served, but repair the network")));
        }
        (0, 0) if count("differing_settings") > 0 => {
            return Err(Failure::operation(format!(
                "settings differ from the cluster's: {}; such a node serves nothing that depends on them, so give all \
                 nodes the same values (docs/operate/settings.md)",
                render_settings(&answer["differing_settings"]).join("; ")
            )));
        }
        (0, 0) if answer["violations"].as_u64() > Some(0) => {
            return Err(Failure::operation("invariants are broken: see /admin/v1/violations and the log"));
        }
        (0, 0) if count("unreadable") > 0 => {
            return Err(Failure::operation(
                "owners cannot read some stored events, timers or tells: finish the rollout, or deploy a build that \
                 reads them (docs/rust/versions.md)",
            ));
        }
        (0, 0) if answer["phase"] != "ready" => {
            let phase = text(&answer["phase"]);
            return Err(Failure::operation(format!(
                "this node is not ready: its phase is `{phase}`, and its log says why"
            )));
        }
        (0, 0) if count("lagging_replicas") > 0 => {
            return Err(Failure::operation(format!(
                "replicas lag: {}; stop no other node until they have caught up, or their shards may lose the quorum",
                render_lagging(&answer["lagging_replicas"])
            )));
        }
        (0, 0) => return upkeep::check(&answer),
        (0, missing) => format!("{missing} shards are under-replicated"),
        (stopped, _) => format!("{stopped} shards have no quorum and accept no writes"),
    };
    let members = get(&client, "/admin/v1/members").await?;
    Err(Failure::operation(format!("{problem}: {}", advice(&members))))
}

/// The advice for missing replicas.
fn advice(members: &Value) -> String {
    let down = list(members).iter().filter(|member| member["linked"] == false);
    let down: Vec<String> = down.map(|member| text(&member["name"])).collect();
    match down.is_empty() {
        true => {
            "all nodes are up, so wait a few seconds and ask again; if this lasts, a node may be receiving copies of \
                 shards, or the network or the disks are slow; `quorate shards` has the details"
                .into()
        }
        false => format!(
            "this node cannot reach {}; start the nodes that are down, or repair the network",
            down.join(" and ")
        ),
    }
}

/// `quorate members`
pub(super) async fn members(args: &Operator) -> Result<(), Failure> {
    let answer = ask(&args.target, "/admin/v1/members").await?;
    if args.json {
        return output::answer(&answer.to_string());
    }
    output::answer(&render_members(&answer))
}

/// `quorate shards`
pub(super) async fn shards(args: &Operator) -> Result<(), Failure> {
    let client = client(&args.target).await?;
    let answer = get(&client, "/admin/v1/shards").await?;
    if args.json {
        return output::answer(&answer.to_string());
    }
    let members = get(&client, "/admin/v1/members").await?;
    output::answer(&render_shards(&answer, &names(&members)))
}

pub(super) async fn ask(target: &Target, path: &str) -> Result<Value, Failure> {
    get(&client(target).await?, path).await
}

pub(super) async fn get(client: &Client, path: &str) -> Result<Value, Failure> {
    let response = client.get(path).await.map_err(|error| failure(&error))?;
    accept(&client.url(), path, &response)
}

/// A new random idempotency key.
pub(super) fn new_key() -> String {
    format!("cli-{:032x}", rand::random::<u128>())
}

/// Converts an error of the HTTP client.
pub(super) fn failure(error: &http::Error) -> Failure {
    match error {
        http::Error::BadUrl { .. } | http::Error::BadRequest(_) => Failure::usage(error.to_string()),
        http::Error::Unreachable { url, .. } if url.starts_with(DEV_URL_PREFIX) => Failure::unavailable(format!(
            "{error}; is a node running there? Start one with `quorate dev`, or name one with --url"
        )),
        http::Error::Unreachable { .. } => {
            Failure::unavailable(format!("{error}; is a node running there? Start it, or name another one with --url"))
        }
        http::Error::TimedOut { .. } => {
            Failure::unavailable(format!("{error}; ask another node with --url, or wait longer with --timeout"))
        }
        http::Error::Broken { .. } => {
            Failure::unavailable(format!("{error}; try again, or ask another node with --url"))
        }
    }
}

/// The JSON of a successful answer, or the node's error.
pub(super) fn accept(url: &str, path: &str, response: &Response) -> Result<Value, Failure> {
    let is_json = || serde_json::from_slice::<serde::de::IgnoredAny>(&response.body).is_ok();
    match serde_json::from_slice::<Value>(&response.body) {
        Ok(body) if response.is_success() && !body.is_null() => Ok(body),
        Err(error) if response.is_success() && is_json() => Err(Failure::operation(format!(
            "this command cannot read the JSON of {url}{path}: {error}; request it with another HTTP client"
        ))),
        _ => Err(refusal(url, path, response)),
    }
}

/// Converts the node's error answer.
pub(super) fn refusal(url: &str, path: &str, response: &Response) -> Failure {
    let body = response.json();
    let code = body["code"].as_str();
    let detail = body["detail"].as_str().or(body["title"].as_str());
    let Some(code) = code else {
        return Failure::operation(format!(
            "{url}{path} answered {} without valid JSON; is this a Quorate node of the same version?",
            response.status
        ));
    };
    let text = format!("{code}: {}", detail.unwrap_or("no detail given"));
    match response.status {
        401 | 403 if ["unauthorized", "forbidden"].contains(&code) => Failure::refused(format!(
            "{text}; use a token with the required rights: --token-file, --token or QUORATE_TOKEN"
        )),
        503 | 504 => Failure::unavailable(text),
        _ => Failure::operation(text),
    }
}

/// The list in an answer: the answer itself, or its field `data`.
pub(super) fn list(answer: &Value) -> &[Value] {
    answer.as_array().or_else(|| answer["data"].as_array()).map_or(&[], Vec::as_slice)
}

pub(super) fn names(members: &Value) -> BTreeMap<u64, String> {
    list(members)
        .iter()
        .filter_map(|member| Some((member["node"].as_u64()?, member["name"].as_str()?.to_owned())))
        .collect()
}

fn render_status(status: &Value) -> String {
    let unowned: Vec<String> = status["shards_without_owner"].as_array().into_iter().flatten().map(text).collect();
    let unowned = if unowned.is_empty() { "none".into() } else { unowned.join(", ") };
    let uptime = Duration::from_secs(status["uptime_ms"].as_u64().unwrap_or(0) / 1000);
    let violations = match status["violations"].as_u64() {
        Some(0) | None => "none found".into(),
        Some(found) => format!("{found} FOUND: see /admin/v1/violations and the log"),
    };
    let wrong_replicas = replicas::problem(list(&status["wrong_replicas"]));
    let wrong_replicas = wrong_replicas.map_or_else(|| "none found".into(), |(finding, _)| format!("SOME {finding}"));
    let others: Vec<String> = status["members_of_other_versions"].as_array().into_iter().flatten().map(text).collect();
    let version = match others.is_empty() {
        true => text(&status["version"]),
        false => format!("{}; ANOTHER BUILD on {}", text(&status["version"]), others.join(", ")),
    };
    let rows = [
        ("node", format!("{} ({})", text(&status["name"]), text(&status["node"]))),
        ("cluster", text(&status["cluster_id"].as_str().map_or_else(|| status["cluster"].clone(), Value::from))),
        ("phase", text(&status["phase"])),
        ("version", version),
        ("data format", text(&status["format"])),
        ("uptime", format!("{uptime:?}")),
        ("shards owned", text(&status["shards_owned"])),
        ("without an owner", unowned),
        ("without a quorum", render_problems(&status["shards_without_quorum"])),
        ("under-replicated", render_problems(&status["shards_under_replicated"])),
        ("lagging replicas", render_lagging(&status["lagging_replicas"])),
        ("cut links", render_cut_links(&status["cut_links"])),
        ("wrong replicas", wrong_replicas),
        ("violations", violations),
        ("clock", render_clock(&status["clock_ahead_ms"])),
        ("disk", if status["disk_full"] == true { "FULL: no writes" } else { "ok" }.into()),
        ("hold", hold::render_status(&status["hold"])),
        ("resharding", grow::render_status(&status["growing_to"])),
        ("last good backup", upkeep::render_backups(status)),
        ("certificates", upkeep::render_certificates(status)),
    ];
    let warnings = list(&status["warnings"]).iter().map(|warning| ("warning", text(warning)));
    let settings = render_settings(&status["differing_settings"]).into_iter().map(|line| ("OTHER SETTINGS", line));
    let unaccepted = upkeep::render_unaccepted(status).map(|line| ("NOT AS IN BACKUP", line));
    let suspended = list(&status["suspended_webhook_endpoints"]).iter();
    let suspended = suspended.map(|endpoint| ("SUSPENDED WEBHOOK", endpoints::render(endpoint)));
    rows.into_iter()
        .chain(rollout::rows(status))
        .chain(settings)
        .chain(unaccepted)
        .chain(suspended)
        .chain(warnings)
        .map(|(label, value)| format!("{label:<18}{value}\n"))
        .collect()
}

/// One line for each member whose settings differ: `gateway.api_key, gateway.kind on n4`.
fn render_settings(differing: &Value) -> Vec<String> {
    let mut by_node: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for setting in list(differing) {
        by_node.entry(text(&setting["node"])).or_default().push(text(&setting["key"]));
    }
    by_node.into_iter().map(|(node, keys)| format!("{} on {node}", keys.join(", "))).collect()
}

/// Shards and their ages; shards with the same age are grouped: `0, 1, 5 for 12s; 7 for 3s`.
fn render_problems(problems: &Value) -> String {
    let mut by_age: BTreeMap<Reverse<u64>, Vec<String>> = BTreeMap::new();
    for problem in problems.as_array().into_iter().flatten() {
        let seconds = problem["for_ms"].as_u64().unwrap_or(0) / 1000;
        by_age.entry(Reverse(seconds)).or_default().push(text(&problem["shard"]));
    }
    let group = |(Reverse(seconds), shards): (&Reverse<u64>, &Vec<String>)| {
        format!("{} for {:?}", shards.join(", "), Duration::from_secs(*seconds))
    };
    match by_age.is_empty() {
        true => "none".into(),
        false => by_age.iter().map(group).collect::<Vec<_>>().join("; "),
    }
}

/// `shard 2 on n3 (812 entries behind)`
fn render_lagging(lagging: &Value) -> String {
    let render = |replica: &Value| {
        let place = replicas::place(replica, &replica["node"]);
        match replica["entries_behind"].as_u64() {
            Some(1) => format!("{place} (1 entry behind)"),
            Some(entries) => format!("{place} ({entries} entries behind)"),
            None => format!("{place} (no answer)"),
        }
    };
    match list(lagging) {
        [] => "none".into(),
        lagging => lagging.iter().map(render).collect::<Vec<_>>().join(", "),
    }
}

/// `between n1 and n2 (n3 relays)`
fn render_cut_links(links: &Value) -> String {
    let render = |link: &Value| {
        format!(
            "between {} and {} ({} relays)",
            text(&link["between"][0]),
            text(&link["between"][1]),
            text(&link["via"])
        )
    };
    match list(links) {
        [] => "none".into(),
        links => links.iter().map(render).collect::<Vec<_>>().join(", "),
    }
}

/// The difference between a node's clock and those of the other nodes.
fn render_clock(ahead_ms: &Value) -> String {
    let Some(ahead_ms) = ahead_ms.as_i64() else { return "-".into() };
    let seconds = ahead_ms.unsigned_abs() as f64 / 1000.0;
    match ahead_ms {
        -1000..=1000 => "ok".into(),
        ..-1000 => format!("{seconds:.1}s BEHIND"),
        1001.. => format!("{seconds:.1}s AHEAD"),
    }
}

fn render_members(members: &Value) -> String {
    let has_app = list(members).iter().any(|member| member["app_version"].is_string());
    let mut titles = vec!["NODE", "NAME", "CLUSTER ADDRESS", "HTTP", "ZONE", "VERSION"];
    titles.extend(has_app.then_some("APP"));
    titles.extend(["GOSSIP", "CLOCK", "LINK"]);
    let mut table = Table::new(&titles);
    let newest = list(members).iter().filter_map(|member| member["protocol"].as_u64()).max();
    for member in list(members) {
        let is = |field: &str| member[field].as_bool() == Some(true);
        let link = match (is("leaving"), is("is_self"), is("linked"), is("away")) {
            (true, ..) => "leaving",
            (_, true, ..) => "self",
            (_, _, true, _) => "up",
            (.., true) => "DOWN, replaced",
            _ => "DOWN",
        };
        let columns = ["node", "name", "address", "http", "zone"];
        let mut cells: Vec<String> = columns.iter().map(|column| text(&member[*column])).collect();
        let is_older = member["protocol"].as_u64().is_some_and(|protocol| Some(protocol) < newest);
        cells.push(text(&member["version"]) + if is_older { ", OLDER" } else { "" });
        if has_app {
            cells.push(text(&member["app_version"]).replace(char::is_control, " "));
        }
        cells.push(text(&member["gossip"]));
        cells.extend([render_clock(&member["clock_ahead_ms"]), link.into()]);
        table.row(cells);
    }
    table.render()
}

fn render_shards(shards: &Value, names: &BTreeMap<u64, String>) -> String {
    let name = |node: &Value| node.as_u64().and_then(|node| names.get(&node).cloned()).unwrap_or_else(|| text(node));
    let titles =
        ["SHARD", "OWNER", "REPLICAS", "TERM", "APPLIED HERE", "LOG HERE", "OUTBOX", "ACTIVE HERE", "AVAILABILITY"];
    let mut table = Table::new(&titles);
    for shard in list(shards) {
        let owner = if shard["owner"].is_null() { "NONE".into() } else { name(&shard["owner"]) };
        let ids = |field: &str| shard[field].as_array().cloned().unwrap_or_default();
        let (replicas, voters) = (ids("replicas"), ids("voters"));
        // A new replica gets its data before it votes.
        let is_filling = |node: &Value| !voters.is_empty() && !voters.contains(node);
        let shown = |node: &Value| name(node) + if is_filling(node) { "(filling)" } else { "" };
        let replicas: Vec<String> = replicas.iter().map(shown).collect();
        let mut cells = vec![text(&shard["shard"]), owner, replicas.join(",")];
        cells.extend(
            ["term", "applied_index", "last_log_index", "outbox", "active_entities"]
                .iter()
                .map(|column| text(&shard[*column])),
        );
        let lacks = |field: &str| shard[field].as_u64().map(|ms| Duration::from_secs(ms / 1000));
        cells.push(match (lacks("without_quorum_ms"), lacks("under_replicated_ms")) {
            (Some(since), _) => format!("NO QUORUM for {since:?}"),
            (None, Some(since)) => format!("UNDER-REPLICATED for {since:?}"),
            (None, None) => "ok".into(),
        });
        table.row(cells);
    }
    table.render()
}

pub(super) fn text(value: &Value) -> String {
    match value {
        Value::Null => "-".into(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::HeaderMap;
    use quorate_entity::{NodeId, ShardId};
    use quorate_runtime::cluster::{MemberStatus, ShardStatus};

    fn member(node: u64, linked: bool) -> MemberStatus {
        MemberStatus {
            node: NodeId(node),
            name: format!("n{node}"),
            address: format!("127.0.0.1:710{node}"),
            http: format!("127.0.0.1:808{node}"),
            zone: None,
            gossip: "alive".into(),
            linked,
            is_self: node == 1,
            leaving: node == 3,
            away: false,
            incarnation: 1,
            clock_ahead_ms: (node == 2).then_some(3_600_000),
            version: Some("0.1.0".into()),
            protocol: Some(if node == 2 { 1 } else { 2 }),
        }
    }

    #[test]
    fn members_are_a_table() {
        let members = serde_json::json!({ "data": [member(1, true), member(2, false)] });
        let shown = render_members(&members);
        assert!(shown.contains("n1") && shown.contains("self"), "{shown}");
        let second = shown.lines().nth(2).expect("two members");
        assert!(second.ends_with("DOWN") && second.contains("3600.0s AHEAD"), "{shown}");
        assert!(second.contains("0.1.0, OLDER") && !shown.lines().nth(1).is_some_and(|first| first.contains("OLDER")));
    }

    #[test]
    fn members_have_a_column_for_the_app_if_one_gives_its_version() {
        let mut members = serde_json::json!({ "data": [member(1, true), member(3, true)] });
        assert!(!render_members(&members).contains("APP"));
        members["data"][0]["app_version"] = "1.4.0\n".into();
        let shown = render_members(&members);
        let column = shown.find("APP").expect("a title");
        let cells: Vec<_> = shown.lines().map(|line| line[column..].split(' ').next()).collect();
        assert_eq!(cells, [Some("APP"), Some("1.4.0"), Some("-")], "{shown}");
    }

    #[test]
    fn shards_name_their_nodes_and_an_owner_that_is_missing() {
        let shard = ShardStatus {
            shard: ShardId(4),
            replicas: vec![NodeId(1), NodeId(2)],
            voters: vec![NodeId(1), NodeId(9)],
            owner: None,
            term: 3,
            applied_index: None,
            first_log_index: Some(0),
            last_log_index: Some(9),
            outbox: 0,
            active_entities: 2,
            without_quorum_ms: Some(12_400),
            under_replicated_ms: Some(12_400),
        };
        let names = names(&serde_json::json!([member(1, true), member(2, true)]));
        let shown = render_shards(&serde_json::json!([shard]), &names);
        let row: Vec<&str> = shown.lines().nth(1).expect("one shard").split_whitespace().collect();
        assert_eq!(row, ["4", "NONE", "n1,n2(filling)", "3", "-", "9", "0", "2", "NO", "QUORUM", "for", "12s"]);
    }

    #[test]
    fn a_failed_status_names_the_nodes_that_are_down() {
        let member = |name: &str, linked: bool| serde_json::json!({"name": name, "linked": linked});
        let two_down = advice(&serde_json::json!([member("n1", true), member("n2", false), member("n3", false)]));
        assert!(two_down.contains("cannot reach n2 and n3; start the nodes that are down"), "{two_down}");
        assert!(advice(&serde_json::json!([member("n1", true)])).contains("all nodes are up"));
    }

    #[test]
    fn a_status_names_the_shards_that_lack_something_and_for_how_long() {
        let lacking = |shard, for_ms| serde_json::json!({"shard": shard, "for_ms": for_ms});
        let problems = serde_json::json!([lacking(0, 3_100), lacking(1, 65_000), lacking(2, 3_900)]);
        assert_eq!(render_problems(&problems), "1 for 65s; 0, 2 for 3s");
        assert_eq!(render_problems(&serde_json::json!([])), "none");
    }

    #[test]
    fn status_names_the_replicas_that_lag() {
        let lagging = serde_json::json!([
            {"shard": 2, "node": "n3", "entries_behind": 812},
            {"shard": 65535, "node": "n2", "entries_behind": null},
        ]);
        assert_eq!(render_lagging(&lagging), "shard 2 on n3 (812 entries behind), the catalog on n2 (no answer)");
        assert_eq!(render_lagging(&serde_json::json!([])), "none");
    }

    #[test]
    fn dev_is_advised_only_for_its_own_addresses() {
        for (url, is_advised) in [("http://127.0.0.1:8080", true), ("https://10.0.0.1:8080", false)] {
            let text = failure(&http::Error::Unreachable { url: url.into(), reason: "refused".into() }).to_string();
            assert_eq!(text.contains("quorate dev"), is_advised, "{text}");
        }
    }

    #[test]
    fn a_problem_becomes_an_exit_code_and_its_text() {
        let answer = |status, body: &str| Response { status, headers: HeaderMap::new(), body: body.to_owned().into() };
        let problem = r#"{"code":"no-quorum","detail":"shard 3 has no owner"}"#;
        let refused = accept("u", "/p", &answer(503, problem));
        assert_eq!(refused, Err(Failure::Unavailable("no-quorum: shard 3 has no owner".into())));
        assert!(matches!(accept("u", "/p", &answer(404, r#"{"code":"not-found"}"#)), Err(Failure::Operation(_))));
        for (status, code) in [(401, "unauthorized"), (403, "forbidden")] {
            let refused = accept("u", "/p", &answer(status, &format!(r#"{{"code":"{code}","detail":"why"}}"#)));
            let Err(Failure::Refused(text)) = refused else { panic!("{refused:?}") };
            assert!(text.starts_with(&format!("{code}: why")) && text.contains("QUORATE_TOKEN"), "{text}");
        }
        let faults = accept("u", "/p", &answer(403, r#"{"code":"faults-not-allowed"}"#));
        assert!(matches!(faults, Err(Failure::Operation(_))), "no token would help");
        assert!(matches!(accept("u", "/p", &answer(200, "<html>")), Err(Failure::Operation(_))));
        let deep = accept("u", "/p", &answer(200, &format!("{}{}", "[".repeat(128), "]".repeat(128))));
        assert!(matches!(&deep, Err(Failure::Operation(text)) if text.contains("recursion limit")), "{deep:?}");
    }
}
