//! `quorate erase`

use crate::cli::{
    Failure,
    args::Operator,
    operator::{accept, client, failure, get, list, new_key, text},
    output,
    table::Table,
    write::{self, Key},
};
use hyper::Method;
use quorate_client::node::{Client, segment};
use serde_json::{Value, json};
use std::{collections::BTreeSet, time::Duration};

const ERASURES: &str = "/admin/v1/erasures";
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, clap::Args)]
#[command(
    group(clap::ArgGroup::new("what").required(true).multiple(true)),
    after_help = "Examples:
  quorate erase --customer alice --document carts/alice --dry-run    list what would go
  quorate erase --customer alice --document carts/alice              this cannot be undone
  quorate erase --email alice@example.org --dry-run                  the orders with this address, of any customer
  quorate erase --show era_…                                         the progress of an erasure
Waits until the erasure is done, or until only orders in progress or to ship are left. It finishes those by itself."
)]
pub(super) struct Erase {
    /// Redact the orders with this customer_id, and their payments
    #[arg(long, group = "what", value_name = "ID")]
    customer: Option<String>,
    /// Redact the orders with this e-mail address in any letter case, and their payments
    #[arg(long, group = "what", value_name = "ADDRESS")]
    email: Option<String>,
    /// Delete this document; can be repeated
    #[arg(long = "document", group = "what", value_parser = pair, value_name = "COLLECTION/ID")]
    documents: Vec<(String, String)>,
    /// Delete this task; can be repeated
    #[arg(long = "task", group = "what", value_name = "ID")]
    tasks: Vec<String>,
    /// Delete this workflow; can be repeated
    #[arg(long = "workflow", group = "what", value_parser = pair, value_name = "KIND/KEY")]
    workflows: Vec<(String, String)>,
    /// Delete this actor; can be repeated
    #[arg(long = "actor", group = "what", value_parser = pair, value_name = "KIND/KEY")]
    actors: Vec<(String, String)>,
    /// Redact or delete this entity, such as payment/pay_…; can be repeated
    #[arg(long = "entity", group = "what", value_parser = pair, value_name = "TYPE/ID")]
    entities: Vec<(String, String)>,
    /// Also redact orders with units left to ship, which lose their addresses; otherwise the erasure waits for them
    #[arg(long, conflicts_with = "show")]
    unshipped: bool,
    /// Change nothing, and list what would go
    #[arg(long)]
    dry_run: bool,
    /// Show an erasure that was requested before
    #[arg(long, group = "what", value_name = "ID")]
    #[arg(conflicts_with_all = ["customer", "email", "documents", "tasks", "workflows", "actors", "entities", "dry_run"])]
    show: Option<String>,
    #[command(flatten)]
    key: Key,
    #[command(flatten)]
    operator: Operator,
}

pub(super) async fn run(args: &Erase) -> Result<(), Failure> {
    let client = client(&args.operator.target).await?;
    let answer = match &args.show {
        Some(id) => read(&client, id).await?,
        None if args.dry_run => preview(&client, args).await?,
        None => {
            let id = text(&args.key.post(&client, ERASURES, Some(body(args))).await?["id"]);
            output::note(&format!("{id} has begun, and goes on without this command"));
            let advice = format!("the erasure goes on: `quorate erase --show {id}` shows its progress");
            while_running(&client, &id).await.map_err(|failure| write::after_effect(failure, &advice))?
        }
    };
    output::answer(&match (args.operator.json, args.dry_run) {
        (true, _) => answer.to_string(),
        (false, true) => render_dry_run(&answer),
        (false, false) => render(&answer),
    })
}

async fn preview(client: &Client, args: &Erase) -> Result<Value, Failure> {
    let sent = client.send(Method::POST, ERASURES, &[("idempotency-key", &new_key())], Some(body(args))).await;
    accept(&client.url(), ERASURES, &sent.map_err(|error| failure(&error))?)
}

async fn read(client: &Client, id: &str) -> Result<Value, Failure> {
    get(client, &format!("{ERASURES}/{}", segment(id))).await
}

async fn while_running(client: &Client, id: &str) -> Result<Value, Failure> {
    loop {
        let erasure = read(client, id).await?;
        if erasure["status"] != "running" {
            return Ok(erasure);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Leaves out empty lists: a node without documents and tasks does not know their fields.
fn body(args: &Erase) -> String {
    let objects = |pairs: &[(String, String)], first: &str, second: &str| -> Vec<Value> {
        pairs.iter().map(|(name, id)| json!({first: name, second: id})).collect()
    };
    let lists = [
        ("documents", objects(&args.documents, "collection", "id")),
        ("tasks", args.tasks.iter().map(|id| json!(id)).collect()),
        ("workflows", objects(&args.workflows, "kind", "key")),
        ("actors", objects(&args.actors, "kind", "key")),
        ("entities", objects(&args.entities, "type", "id")),
    ];
    let mut body = json!({"customer_id": args.customer, "dry_run": args.dry_run});
    for (name, items) in lists.into_iter().filter(|(_, items)| !items.is_empty()) {
        body[name] = Value::Array(items);
    }
    // Sent only if it is given, because an older node refuses a field that it does not know.
    if let Some(email) = &args.email {
        body["email"] = json!(email);
    }
    if args.unshipped {
        body["unshipped"] = json!(true);
    }
    body.to_string()
}

fn pair(given: &str) -> Result<(String, String), String> {
    let (first, id) = given.split_once('/').ok_or("write both parts, with a / between them")?;
    Ok((first.to_owned(), id.to_owned()))
}

fn render(erasure: &Value) -> String {
    let [id, status, redacted, erased] = ["id", "status", "redacted", "erased"].map(|field| text(&erasure[field]));
    let mut lines = vec![format!("{id} is {status}: {redacted} redacted, {erased} erased")];
    for waiting in list(&erasure["waiting_for"]) {
        let [entity_type, id, reason] = ["type", "id", "reason"].map(|field| text(&waiting[field]));
        lines.push(format!("  waits for {entity_type}/{id}: {reason}"));
    }
    if status == "done" {
        lines.push(format!("gone from the disks of running nodes by {}", text(&erasure["gone_from_disks_by"])));
        lines.push(match erasure["gone_from_backups_by"].as_str() {
            Some(time) => format!("gone from scheduled backups by {time}"),
            None => "it may STAY in scheduled backups, because they fail: see `quorate status`".into(),
        });
    } else {
        lines.push(format!("it goes on by itself: `quorate erase --show {id}`"));
    }
    lines.join("\n")
}

fn render_dry_run(answer: &Value) -> String {
    if list(answer).is_empty() {
        return "nothing would go".into();
    }
    let mut table = Table::new(&["ACTION", "TYPE", "ID", "WAITS BECAUSE"]);
    for entity in list(answer) {
        table.row(["action", "type", "id", "reason"].map(|field| text(&entity[field])).to_vec());
    }
    let customers: BTreeSet<&str> = list(answer).iter().filter_map(|entity| entity["customer_id"].as_str()).collect();
    let customers = match customers.is_empty() {
        true => String::new(),
        false => format!(
            "the address was found with the customers {}; --customer also reaches their orders without it\n",
            json!(customers)
        ),
    };
    let more = if answer["has_more"] == true { "the person has more orders; " } else { "" };
    format!("{}{customers}{more}nothing was changed", table.render())
}
