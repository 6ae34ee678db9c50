//! `quorate entity`: the inspector of entities.

use super::{
    Failure,
    args::List,
    jobs::{show_page, with_more},
    operator::{client, get, list, text},
    output,
    table::Table,
    write::{self, Key, REPEAT},
};
use hyper::Method;
use quorate_client::node::segment;
use serde_json::Value;

#[derive(Debug, clap::Args)]
#[command(
    group(clap::ArgGroup::new("action").requires("id")),
    after_help = "\
  quorate entity TYPE                  the ids of a type, page by page
  quorate entity TYPE ID               its state, from the owner of its shard
  quorate entity TYPE ID --local       this node's replica: may lag, works without a quorum
  quorate entity TYPE ID --history     its events, page by page
  quorate entity TYPE ID --pending     its timers, tells and jobs, and the tells that it has rejected
  quorate entity TYPE ID --send JSON   it decides this command
  quorate entity TYPE ID --stop        it accepts no commands until --resume"
)]
pub(super) struct Entity {
    /// Its type, as in `order`
    #[arg(value_name = "TYPE")]
    entity_type: String,
    /// Its id; without it, the entities of the type are listed
    id: Option<String>,
    /// Read the local replica of the node at --url
    #[arg(long, group = "action")]
    local: bool,
    /// List its events, oldest first
    #[arg(long, group = "action")]
    history: bool,
    /// Show its timers, waiting tells and jobs, and the last tells that it has rejected
    #[arg(long, group = "action")]
    pending: bool,
    /// Send it a command, in the form that its Rust type has in serde
    #[arg(long, group = "action", value_name = "JSON", value_parser = checked_json, allow_negative_numbers = true)]
    send: Option<String>,
    /// Reject all commands to the entity until it is resumed
    #[arg(long, group = "action", conflicts_with = "given_key")]
    stop: bool,
    /// Accept commands again after `--stop`
    #[arg(long, group = "action", conflicts_with = "given_key")]
    resume: bool,
    #[command(flatten)]
    key: Key,
    #[command(flatten)]
    list: List,
}

pub(super) async fn run(args: &Entity) -> Result<(), Failure> {
    let of_type = format!("/admin/v1/entities/{}", segment(&args.entity_type));
    let Some(id) = &args.id else { return show_page(&args.list, &of_type, "", render_ids).await };
    let path = format!("{of_type}/{}", segment(id));
    if args.history {
        return show_page(&args.list, &format!("{path}/events"), "", render_events).await;
    }
    let operator = &args.list.operator;
    let client = client(&operator.target).await?;
    let answer = match &args.send {
        Some(command) => args.key.post(&client, &format!("{path}/commands"), Some(command.clone())).await?,
        None if args.stop => write::send(&client, Method::POST, &format!("{path}/stop"), None, REPEAT).await?,
        None if args.resume => write::send(&client, Method::POST, &format!("{path}/resume"), None, REPEAT).await?,
        None if args.pending => get(&client, &format!("{path}/pending")).await?,
        None if args.local => get(&client, &format!("{path}?consistency=local")).await?,
        None => get(&client, &path).await?,
    };
    if operator.json {
        output::answer(&answer.to_string())
    } else if args.pending {
        output::answer(&render_pending(&answer))
    } else {
        output::answer(&format!("{answer:#}"))
    }
}

fn checked_json(json: &str) -> Result<String, String> {
    match serde_json::from_str::<serde::de::IgnoredAny>(json) {
        Ok(_) => Ok(json.to_owned()),
        Err(error) => Err(format!("it is no JSON ({error}); a command without data needs quotes, as in '\"close\"'")),
    }
}

fn render_ids(page: &Value) -> String {
    let mut table = Table::new(&["ID", "VERSION"]);
    for entity in list(page) {
        table.row(vec![text(&entity["id"]), text(&entity["version"])]);
    }
    with_more(table, page, "id")
}

fn render_events(page: &Value) -> String {
    let mut table = Table::new(&["NUMBER", "TIME", "EVENT"]);
    for event in list(page) {
        let shown = event.get("error").map_or_else(|| event["event"].to_string(), |error| format!("({})", text(error)));
        table.row(vec![text(&event["sequence"]), text(&event["at"]), printable(&shown)]);
    }
    with_more(table, page, "sequence")
}

fn render_pending(pending: &Value) -> String {
    let notes = [
        ("frozen", "it is frozen, because its state violates an invariant\n"),
        ("stopped", "an operator has stopped it\n"),
        ("has_more", "it has more timers, tells or jobs than are shown\n"),
    ];
    let lists: [(&str, &[&str], &[&str]); 4] = [
        ("timers", &["TIMER", "DUE", "COMMAND"], &["name", "due_at", "command"]),
        ("tells", &["TELL FROM", "TO", "COMMAND"], &["from", "to", "command"]),
        (
            "jobs",
            &["JOB", "HANDLER", "STATE", "ATTEMPTS", "NEXT ATTEMPT", "LAST ERROR"],
            &["id", "handler", "state", "attempts", "next_attempt_at", "last_error"],
        ),
        ("rejected_tells", &["REJECTED TELL", "TIME", "REASON"], &["command", "at", "reason"]),
    ];
    let mut parts: Vec<String> =
        notes.iter().filter(|(flag, _)| pending[*flag] == true).map(|(_, note)| (*note).to_owned()).collect();
    for (name, header, fields) in lists {
        let entries = list(&pending[name]);
        let mut table = Table::new(header);
        for entry in entries {
            table.row(fields.iter().map(|field| printable(&cell(field, &entry[*field]))).collect());
        }
        parts.push(if entries.is_empty() { format!("no {}\n", name.replace('_', " ")) } else { table.render() });
    }
    parts.join("\n")
}

fn cell(field: &str, value: &Value) -> String {
    match field {
        "from" | "to" => format!("{}/{}", text(&value["entity_type"]), text(&value["id"])),
        "command" if value.is_object() || value.is_array() => value.to_string(),
        _ => text(value),
    }
}

/// Events and reasons may quote a user's text, which must not steer the terminal.
fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}
