//! `quorate actors`.

use super::{
    Failure,
    args::Actors,
    jobs::{shortened, show_page, with_more},
    operator::{list, text},
    table::Table,
};
use serde_json::Value;

pub(super) async fn run(args: &Actors) -> Result<(), Failure> {
    show_page(&args.list, "/admin/v1/actors", if args.failed { "&failed=true" } else { "" }, render).await
}

fn render(actors: &Value) -> String {
    let mut table = Table::new(&["ACTOR", "KIND", "STATE", "NODE", "FENCE", "RESTARTS", "FAILED", "LAST ERROR"]);
    for actor in list(actors) {
        let fields = ["key", "kind", "state", "node", "fence", "restarts", "failed_at"];
        let mut row = fields.map(|field| text(&actor[field])).to_vec();
        // An error may quote a user's text, which must not steer the terminal.
        row.push(shortened(&actor["last_error"]).replace(char::is_control, " "));
        table.row(row);
    }
    with_more(table, actors, "key")
}
