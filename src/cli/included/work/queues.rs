//! `quorate queues`.

use crate::cli::{
    Failure,
    args::List,
    jobs::{show_page, with_more},
    operator::{client, list, text},
    output,
    table::Table,
    write::Key,
};
use quorate_client::node as http;
use serde_json::Value;

#[derive(Debug, clap::Args)]
pub(super) struct Queues {
    /// Change the tasks of a queue; without it, the queues are listed
    #[arg(value_enum, requires = "queue")]
    pub action: Option<QueueAction>,
    /// Name of the queue
    pub queue: Option<String>,
    #[command(flatten)]
    pub key: Key,
    #[command(flatten)]
    pub list: List,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(super) enum QueueAction {
    /// Cancel its scheduled and queued tasks
    Purge,
    /// Run its failed tasks again
    RetryFailed,
}

pub(super) async fn run(args: &Queues) -> Result<(), Failure> {
    let (Some(action), Some(queue)) = (args.action, &args.queue) else {
        return show_page(&args.list, "/v1/queues", "", render).await;
    };
    let (route, begun) = match action {
        QueueAction::Purge => ("purge", "its waiting tasks are being cancelled"),
        QueueAction::RetryFailed => ("retry-failed", "its failed tasks are being retried"),
    };
    let operator = &args.list.operator;
    let path = format!("/v1/queues/{}/{route}", http::segment(queue));
    let answer = args.key.post(&client(&operator.target).await?, &path, None).await?;
    match operator.json {
        true => output::answer(&answer.to_string()),
        false => output::answer(&format!("{queue}: {begun}; `quorate queues` shows the progress")),
    }
}

fn render(queues: &Value) -> String {
    let mut table = Table::new(&["QUEUE", "SCHEDULED", "QUEUED", "RUNNING", "FAILED", "OLDEST", "WORKERS", "NOTES"]);
    for queue in list(queues) {
        let mut row = vec![text(&queue["name"])];
        row.extend(["scheduled", "queued", "running", "failed"].map(|status| text(&queue["counts"][status])));
        let workers = queue["workers"].as_array().map_or(0, Vec::len);
        row.extend([text(&queue["oldest_queued_at"]), workers.to_string(), notes(queue)]);
        table.row(row);
    }
    with_more(table, queues, "name")
}

fn notes(queue: &Value) -> String {
    let flags = ["paused", "purging", "retrying_failed"].into_iter().filter(|flag| queue[*flag] == true);
    let handed_back = queue["handed_back"].as_u64().filter(|count| *count > 0);
    let notes = flags.map(|flag| flag.replace('_', " ")).chain(handed_back.map(|count| format!("{count} handed back")));
    notes.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn queues_are_a_table() {
        let queue = json!({
            "name": "mail", "paused": true, "counts": {"scheduled": 1, "queued": 137, "running": 2, "failed": 3},
            "oldest_queued_at": null, "workers": [{"name": "w1"}], "handed_back": 4, "purging": false,
        });
        let shown = render(&json!({"data": [queue], "has_more": true}));
        let row: Vec<_> = shown.lines().nth(1).expect("a row").split_whitespace().collect();
        assert_eq!(row.join(" "), "mail 1 137 2 3 - 1 paused, 4 handed back");
        assert!(shown.ends_with("there are more: --starting-after mail\n"), "{shown}");
    }
}
