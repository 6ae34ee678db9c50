//! Commands for jobs and dead letters.

use super::{
    Failure,
    args::{DeadLettersCommand, Letters, List},
    operator::{ask, client, get, list, text},
    output,
    program::Program,
    table::Table,
};
use quorate_client::node as http;
use serde_json::Value;

const LETTERS: &str = "/admin/v1/dead-letters";
/// Maximum number of characters of an error in a table. `show` prints all of it.
const ERROR_SHOWN_MAX: usize = 60;

/// `quorate jobs`
pub(super) async fn jobs(args: &List, program: &Program) -> Result<(), Failure> {
    show_page(args, "/admin/v1/jobs", "", render_tasks).await?;
    let has_queues = program.commands.iter().any(|added| (added.has)("queues"));
    if has_queues && !args.operator.json {
        output::note("these are the jobs of entities; `quorate queues` shows the tasks of queues");
    }
    Ok(())
}

/// `quorate dead-letters …`
pub(super) async fn dead_letters(command: &DeadLettersCommand) -> Result<(), Failure> {
    match command {
        DeadLettersCommand::List(args) => show_page(args, LETTERS, "", render_letters).await,
        DeadLettersCommand::Show(args) => show(args).await,
        DeadLettersCommand::Retry(args) => resolve(args, "retry").await,
        DeadLettersCommand::Discard(args) => resolve(args, "discard").await,
    }
}

/// Prints one page of a list. `only` is an additional filter for the query and begins with `&`.
pub(super) async fn show_page(
    args: &List,
    path: &str,
    only: &str,
    render: fn(&Value) -> String,
) -> Result<(), Failure> {
    let after = args.starting_after.as_ref().map(|id| format!("&starting_after={}", http::segment(id)));
    let path = format!("{path}?limit={}{only}{}", args.limit, after.unwrap_or_default());
    let answer = ask(&args.operator.target, &path).await?;
    match args.operator.json {
        true => output::answer(&answer.to_string()),
        false => output::answer(&render(&answer)),
    }
}

async fn show(args: &Letters) -> Result<(), Failure> {
    let client = client(&args.operator.target).await?;
    for id in &args.ids {
        let letter = get(&client, &format!("{LETTERS}/{}", http::segment(id))).await?;
        match args.operator.json {
            true => output::answer(&letter.to_string())?,
            false => output::answer(&format!("{letter:#}"))?,
        }
    }
    Ok(())
}

/// Processes the letters one after the other. Stops at the first failure.
async fn resolve(args: &Letters, action: &str) -> Result<(), Failure> {
    let client = client(&args.operator.target).await?;
    for (number, id) in args.ids.iter().enumerate() {
        let answer = args.key.post_part(number, &client, &format!("{LETTERS}/{}/{action}", http::segment(id))).await?;
        match args.operator.json {
            true => output::answer(&answer.to_string())?,
            false => output::answer(&format!("{} {}", text(&answer["id"]), text(&answer["resolution"])))?,
        }
    }
    Ok(())
}

fn render_tasks(tasks: &Value) -> String {
    let mut table = Table::new(&["ID", "HANDLER", "ENTITY", "TAG", "STATE", "ATTEMPTS", "NEXT ATTEMPT", "LAST ERROR"]);
    for task in list(tasks) {
        table.row(vec![
            text(&task["id"]),
            text(&task["handler"]),
            entity(&task["entity"]),
            text(&task["tag"]),
            text(&task["state"]),
            format!("{}/{}", text(&task["attempts"]), text(&task["attempts_max"])),
            text(&task["next_attempt_at"]),
            shortened(&task["last_error"]),
        ]);
    }
    with_more(table, tasks, "id")
}

fn render_letters(letters: &Value) -> String {
    let mut table = Table::new(&["ID", "KIND", "OF", "TO", "TAG", "ATTEMPTS", "GIVEN UP", "ERROR"]);
    for letter in list(letters) {
        let to = match letter["kind"].as_str() {
            Some("tell") => entity(&letter["to"]),
            _ => text(&letter["handler"]),
        };
        table.row(vec![
            text(&letter["id"]),
            text(&letter["kind"]),
            entity(&letter["entity"]),
            to,
            text(&letter["tag"]),
            text(&letter["attempts"]),
            text(&letter["given_up_at"]),
            shortened(&letter["error"]),
        ]);
    }
    with_more(table, letters, "id")
}

/// The table, and the command for the next page. The member `id` names an entry.
pub(super) fn with_more(table: Table, answer: &Value, id: &str) -> String {
    let mut shown = table.render();
    if answer["has_more"] == true
        && let Some(last) = list(answer).last()
    {
        shown.push_str(&format!("there are more: --starting-after {}\n", text(&last[id])));
    }
    shown
}

fn entity(key: &Value) -> String {
    format!("{}/{}", text(&key["entity_type"]), text(&key["id"]))
}

/// The first line of an error, shortened to fit a table.
pub(super) fn shortened(error: &Value) -> String {
    let error = text(error);
    let line = error.lines().next().unwrap_or_default();
    match line.chars().count() > ERROR_SHOWN_MAX || line.len() < error.len() {
        true => line.chars().take(ERROR_SHOWN_MAX).chain(['…']).collect(),
        false => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::table::columns;
    use serde_json::json;

    #[test]
    fn tasks_and_letters_are_tables() {
        let task = json!({
            "id": "task_3_17", "handler": "send-email", "tag": "welcome", "state": "retrying",
            "entity": {"entity_type": "guest", "id": "ada"}, "attempts": 2, "attempts_max": 10,
            "next_attempt_at": "2026-11-25T12:00:00.000Z", "last_error": "451 try later",
        });
        let shown = render_tasks(&json!({"data": [task], "has_more": false}));
        let expected = [
            "task_3_17",
            "send-email",
            "guest/ada",
            "welcome",
            "retrying",
            "2/10",
            "2026-11-25T12:00:00.000Z",
            "451 try later",
        ];
        assert_eq!(columns(&shown, 1), expected);
        let tell = json!({
            "id": "dl_3_17", "kind": "tell", "entity": {"entity_type": "guest", "id": "ada"},
            "to": {"entity_type": "hall", "id": "x"}, "error": "no entity type `hall` is registered",
        });
        let shown = render_letters(&json!({"data": [tell], "has_more": true}));
        assert_eq!(columns(&shown, 1)[..4], ["dl_3_17", "tell", "guest/ada", "hall/x"]);
        assert!(shown.ends_with("there are more: --starting-after dl_3_17\n"), "{shown}");
    }

    #[test]
    fn a_long_error_stays_on_its_line() {
        assert_eq!(shortened(&json!("short")), "short");
        assert_eq!(shortened(&json!("first\nsecond")), "first…");
        assert_eq!(shortened(&json!("x".repeat(100))).chars().count(), ERROR_SHOWN_MAX + 1);
    }
}
