//! `quorate replicas` and `quorate refill`, and the part of `quorate status` about wrong replicas.

use super::{
    Failure,
    args::{Operator, Refill},
    operator::{client, get, list, text},
    output,
    table::Table,
    write,
};
use hyper::Method;
use quorate_client::node::Client;
use quorate_telemetry::__private::program;
use serde_json::{Value, json};

const REPLICAS: &str = "/admin/v1/replicas";
/// The number under which the list has the catalog.
const CATALOG: u64 = 65535;

/// `quorate replicas`
pub(super) async fn show(args: &Operator) -> Result<(), Failure> {
    let answer = super::operator::ask(&args.target, REPLICAS).await?;
    output::answer(&if args.json { answer.to_string() } else { render(&answer) })
}

/// `quorate refill`
pub(super) async fn refill(args: &Refill) -> Result<(), Failure> {
    let (client, path) = (client(&args.operator.target).await?, format!("{REPLICAS}/{}/refill", args.shard));
    let response = client.send(Method::PUT, &path, &[], Some(json!({"node": args.node}).to_string())).await;
    let advice = format!("`{} replicas` shows whether the replica is barred", program::name());
    let answer = write::conclude_single(&client, &path, &response, &advice)?;
    output::answer(&match args.operator.json {
        true => answer.to_string(),
        false => format!(
            "the replica on {} is barred until it is refilled; `{} replicas` shows that",
            args.node,
            program::name()
        ),
    })
}

/// The replicas that are barred or differ from another one.
pub(super) async fn wrong(client: &Client) -> Result<Vec<Value>, Failure> {
    let replicas = get(client, REPLICAS).await?;
    let is_wrong = |replica: &&Value| replica["state"] != "sound" || !list(&replica["differs_from"]).is_empty();
    Ok(list(&replicas).iter().filter(is_wrong).cloned().collect())
}

/// The worst finding among the wrong replicas, and the advice for it.
pub(super) fn problem(wrong: &[Value]) -> Option<(String, &'static str)> {
    let named = |state: &str| {
        let of_state = wrong.iter().filter(|replica| replica["state"] == state);
        let names: Vec<String> = match state {
            "sound" => of_state.flat_map(differing).collect(),
            _ => of_state.map(|replica| place(replica, &replica["node"])).collect(),
        };
        let names: std::collections::BTreeSet<String> = names.into_iter().collect();
        (!names.is_empty()).then(|| names.into_iter().collect::<Vec<_>>().join(", "))
    };
    let findings = [
        (
            "disputed",
            "differ without a majority",
            "nothing is deleted, and backups are refused; choose as docs/operate/operations.md#wrong-replicas says",
        ),
        ("barred", "are barred", "they serve nothing, and are being refilled; `quorate replicas` has the details"),
        ("sound", "differ from their majority", "each is barred and refilled once its node runs this release"),
    ];
    findings.into_iter().find_map(|(state, what, advice)| Some((format!("{what}: {}", named(state)?), advice)))
}

/// The replicas that differ from a sound one.
fn differing(replica: &Value) -> Vec<String> {
    list(&replica["differs_from"]).iter().map(|node| place(replica, node)).collect()
}

pub(super) fn place(replica: &Value, node: &Value) -> String {
    match replica["shard"].as_u64() {
        Some(CATALOG) => format!("the catalog on {}", text(node)),
        _ => format!("shard {} on {}", replica["shard"], text(node)),
    }
}

fn render(replicas: &Value) -> String {
    let mut table = Table::new(&["SHARD", "NODE", "STATE", "ROWS", "CHECKSUM", "AT ENTRY", "COMPARED", "NOTE"]);
    for replica in list(replicas) {
        let (compared, refill) = (&replica["compared"], &replica["last_refill"]);
        let note = match (replica["reason"].as_str(), list(&replica["differs_from"])) {
            (Some(reason), _) => reason.to_owned(),
            (None, []) if refill.is_null() => String::new(),
            (None, []) => format!(
                "refilled at {}: {} rows replaced {}",
                text(&refill["at"]),
                refill["new_rows"]["rows"],
                refill["old_rows"]["rows"]
            ),
            (None, others) => format!("differs from {}", others.iter().map(text).collect::<Vec<_>>().join(", ")),
        };
        let shard = if replica["shard"] == CATALOG { format!("{CATALOG} (catalog)") } else { text(&replica["shard"]) };
        let state = if replica["state"] == "sound" { "sound".into() } else { text(&replica["state"]).to_uppercase() };
        let [rows, checksum, index, at] = ["rows", "checksum", "index", "at"].map(|field| text(&compared[field]));
        table.row(vec![shard, text(&replica["node"]), state, rows, checksum, index, at, note]);
    }
    table.render()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_names_the_wrong_replica_and_the_worst_finding_first() {
        let replica = |shard: u64, node, state, others: &[&str]| json!({"shard": shard, "node": node, "state": state, "differs_from": others});
        let mut wrong = vec![replica(2, "n1", "sound", &["n3"]), replica(2, "n2", "sound", &["n3"])];
        let finding = |wrong: &[Value]| problem(wrong).map(|(finding, _)| finding);
        assert_eq!(finding(&[]), None);
        assert_eq!(finding(&wrong).unwrap(), "differ from their majority: shard 2 on n3");
        wrong.push(replica(CATALOG, "n1", "barred", &[]));
        assert_eq!(finding(&wrong).unwrap(), "are barred: the catalog on n1");
        wrong.extend([replica(4, "n1", "disputed", &["n2"]), replica(4, "n2", "disputed", &["n1"])]);
        assert_eq!(finding(&wrong).unwrap(), "differ without a majority: shard 4 on n1, shard 4 on n2");
    }
}
