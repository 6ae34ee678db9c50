//! `quorate sagas`.

use crate::cli::{
    Failure,
    args::List,
    jobs::{shortened, show_page, with_more},
    operator::{list, text},
    table::Table,
};
use quorate_client::node as http;
use serde_json::Value;

#[derive(Debug, clap::Args)]
pub(super) struct Sagas {
    /// List only entries with this status, as in `needs_attention`
    #[arg(long)]
    pub status: Option<String>,
    #[command(flatten)]
    pub list: List,
}

pub(super) async fn run(args: &Sagas) -> Result<(), Failure> {
    let status = args.status.as_ref().map(|status| format!("&status={}", http::segment(status)));
    show_page(&args.list, "/admin/v1/sagas", &status.unwrap_or_default(), render).await
}

fn render(sagas: &Value) -> String {
    let mut table = Table::new(&["ID", "TYPE", "STATUS", "WAITS FOR", "SINCE", "ATTEMPTS", "REASON"]);
    for saga in list(sagas) {
        let waits_for: Vec<String> = list(&saga["waits_for"]).iter().map(text).collect();
        table.row(vec![
            text(&saga["id"]),
            text(&saga["type"]),
            text(&saga["status"]),
            waits_for.join(", "),
            text(&saga["since"]),
            text(&saga["attempts"]),
            shortened(&saga["reason"]),
        ]);
    }
    with_more(table, sagas, "id")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::table::columns;
    use serde_json::json;

    #[test]
    fn sagas_are_a_table() {
        let order = json!({
            "id": "ord_a", "type": "order", "status": "compensating", "needs_attention": false,
            "waits_for": ["stock_return", "reversal"], "since": "2026-11-25T12:00:00.000Z", "attempts": null,
            "reason": "changed my mind", "version": 7, "created_at": "2026-11-25T11:00:00.000Z",
        });
        let payment = json!({
            "id": "pay_a", "type": "payment", "status": "unknown", "waits_for": ["capture"], "attempts": 3,
            "since": "2026-11-25T12:00:00.000Z",
        });
        let shown = render(&json!({"data": [order, payment], "has_more": true}));
        let expected = [
            "ord_a",
            "order",
            "compensating",
            "stock_return, reversal",
            "2026-11-25T12:00:00.000Z",
            "-",
            "changed my mind",
        ];
        assert_eq!(columns(&shown, 1), expected);
        assert_eq!(columns(&shown, 2)[2..], ["unknown", "capture", "2026-11-25T12:00:00.000Z", "3", "-"]);
        assert!(shown.ends_with("there are more: --starting-after pay_a\n"), "{shown}");
    }
}
