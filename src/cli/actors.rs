//! `quorate actors`.

use super::{
    Failure,
    args::List,
    jobs::{shortened, show_page, with_more},
    operator::{client, list, text},
    output,
    table::Table,
    write::Key,
};
use quorate_client::node::segment;
use serde_json::Value;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
  quorate actors --failed             those that have failed or hang, with their errors
  quorate actors restart market main  kills that instance, and lets the next one start
  --starting-after ID                 the page after this entry")]
pub(super) struct Actors {
    /// Change one hosted actor; without it, all are listed
    #[arg(value_enum, requires_all = ["name", "id"], conflicts_with = "failed")]
    action: Option<Action>,
    /// Name of the actor's type
    #[arg(value_name = "TYPE")]
    name: Option<String>,
    /// Id of the actor
    id: Option<String>,
    /// List only those that have failed in the last hour
    #[arg(long)]
    failed: bool,
    #[command(flatten)]
    key: Key,
    #[command(flatten)]
    list: List,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Action {
    /// Kill its instance, and let the next one start
    Restart,
}

pub(super) async fn run(args: &Actors) -> Result<(), Failure> {
    let (Some(Action::Restart), Some(name), Some(id)) = (args.action, &args.name, &args.id) else {
        return show_page(&args.list, "/admin/v1/actors", if args.failed { "&failed=true" } else { "" }, render).await;
    };
    let operator = &args.list.operator;
    let path = format!("/admin/v1/actors/{}/{}/restart", segment(name), segment(id));
    let answer = args.key.post(&client(&operator.target).await?, &path, None).await?;
    if operator.json {
        output::answer(&answer.to_string())
    } else {
        output::answer(&format!("{name}/{id} is killed; its next instance may start"))
    }
}

fn render(actors: &Value) -> String {
    let mut table =
        Table::new(&["ACTOR", "KIND", "STATE", "NODE", "FENCE", "RESTARTS", "BEHIND", "FAILED", "LAST ERROR"]);
    for actor in list(actors) {
        let mut row = ["key", "kind", "state", "node", "fence", "restarts"].map(|field| text(&actor[field])).to_vec();
        let behind_ms = actor["oldest_request_ms"].as_f64().or(actor["lag_ms"].as_f64());
        row.push(behind_ms.map_or_else(|| "-".into(), |ms| format!("{:.1}s", ms / 1000.0)));
        row.push(text(&actor["failed_at"]));
        // An error may quote a user's text, which must not steer the terminal.
        row.push(shortened(&actor["last_error"]).replace(char::is_control, " "));
        table.row(row);
    }
    with_more(table, actors, "key")
}
