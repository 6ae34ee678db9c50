//! `quorate reconcile`

use crate::cli::{
    Failure,
    args::Operator,
    operator::{list, text},
    output,
    table::Table,
    write::{self, REPEAT},
};
use hyper::Method;
use quorate_client::node::{Attempts, Client};
use quorate_http::time::{duration_ms, parse_rfc3339, rfc3339};
use quorate_shop::Money;
use serde_json::{Value, json};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const RECONCILE: &str = "/admin/v1/reconcile";
/// A page needs many requests to Stripe, so `--timeout` cannot be shorter than this.
const PAGE_TIMEOUT_MIN: Duration = Duration::from_secs(60);
/// Attempts at one page while Stripe or the cluster is busy. The pause grows by [`PAUSE`] with each.
const ATTEMPTS_MAX: u32 = 4;
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  quorate reconcile                              list the differences of the last 30 days
  quorate reconcile --since 2026-11-23 --apply   record what Stripe has done since that day
It never moves money. It exits with 0 only if no difference remains.")]
pub(super) struct Reconcile {
    /// The start of the period: a time in RFC 3339, a date in UTC, or a duration such as 36h [default: 30 days ago]
    #[arg(long, value_parser = time, value_name = "TIME")]
    since: Option<String>,
    /// Record what Stripe has done: outcomes, refunds, disputes, and charges that a restore has undone
    #[arg(long)]
    apply: bool,
    /// Leave out unknown charges that do not have this shop's id, such as those of other programs on the account
    #[arg(long)]
    only_own: bool,
    #[command(flatten)]
    operator: Operator,
}

/// The result of the pages so far.
#[derive(Default)]
struct Summary {
    since: Value,
    payments: u64,
    differences: Vec<Value>,
}

pub(super) async fn run(args: &Reconcile) -> Result<(), Failure> {
    let target = &args.operator.target;
    let client = crate::cli::target::client(target).await?.with_timeout(target.timeout.max(PAGE_TIMEOUT_MIN));
    let mut summary = Summary::default();
    let ended = read_all(&client, args, &mut summary).await;
    output::redraw("");
    // The pages before a failure may have recorded something, which a second run would not show.
    if ended.is_ok() || !summary.differences.is_empty() {
        output::answer(&if args.operator.json { summary.json(ended.is_ok()) } else { summary.render(ended.is_ok()) })?;
    }
    ended?;
    let next = if args.apply {
        "docs/shop/stripe.md says how to resolve each type"
    } else {
        "--apply records what Stripe has done"
    };
    match summary.remaining() {
        0 => Ok(()),
        remaining => Err(Failure::operation(format!("differences that remain: {remaining}; {next}"))),
    }
}

async fn read_all(client: &Client, args: &Reconcile, summary: &mut Summary) -> Result<(), Failure> {
    let mut body = json!({"since": args.since, "apply": args.apply, "only_own": args.only_own});
    loop {
        let page = read_page(client, &body).await?;
        summary.since = page["since"].clone();
        summary.payments += page["payments"].as_u64().unwrap_or(0);
        summary.differences.extend_from_slice(list(&page));
        if page["has_more"] != true {
            return Ok(());
        }
        output::redraw(&format!("payments: {}, differences: {}", summary.payments, summary.differences.len()));
        (body["since"], body["cursor"]) = (page["since"].clone(), page["next_cursor"].clone());
    }
}

async fn read_page(client: &Client, body: &Value) -> Result<Value, Failure> {
    let mut attempt = 1;
    let mut attempts = Attempts::default();
    loop {
        let sent = client.send(Method::POST, RECONCILE, &[], Some(body.to_string())).await;
        if body["apply"] == true {
            attempts.record(&sent);
        }
        let is_busy = sent.as_ref().is_ok_and(|response| matches!(response.status, 429 | 503 | 504));
        if attempt == ATTEMPTS_MAX || !is_busy {
            return write::conclude(client, RECONCILE, &sent, attempts, REPEAT);
        }
        tokio::time::sleep(PAUSE * attempt).await;
        attempt += 1;
    }
}

impl Summary {
    fn remaining(&self) -> usize {
        self.differences.iter().filter(|difference| difference["resolved"] != true).count()
    }

    fn json(&self, is_complete: bool) -> String {
        let Self { since, payments, differences } = self;
        let remaining = self.remaining();
        json!({"since": since, "complete": is_complete, "payments": payments, "differences": differences, "remaining": remaining}).to_string()
    }

    fn render(&self, is_complete: bool) -> String {
        let mut table = Table::new(&["TYPE", "AT STRIPE", "ORDER OR PAYMENT", "AMOUNT", "STATE", "DETAIL"]);
        for difference in &self.differences {
            let [kind, reference, detail] =
                ["type", "gateway_reference", "detail"].map(|field| text(&difference[field]));
            let subject = text(&difference[if difference["order_id"].is_null() { "payment_id" } else { "order_id" }]);
            let amount = serde_json::from_value::<Money>(difference["amount"].clone())
                .map_or("-".into(), |amount| amount.to_string());
            let state = if difference["resolved"] == true { "recorded" } else { "remains" };
            table.row(vec![kind, reference, subject, amount, state.into(), detail]);
        }
        let (found, remaining) = (self.differences.len(), self.remaining());
        format!(
            "{}{}payments since {}: {}; differences: {found}, recorded: {}, remaining: {remaining}",
            if found == 0 { String::new() } else { table.render() },
            if is_complete { "" } else { "not finished; " },
            text(&self.since),
            self.payments,
            found - remaining,
        )
    }
}

/// Converts `--since` to RFC 3339.
fn time(given: &str) -> Result<String, String> {
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs() * 1000);
    let at_ms = parse_rfc3339(given)
        .or_else(|| parse_rfc3339(&format!("{given}T00:00:00Z")))
        .or_else(|| duration_ms(given).map(|ago_ms| now_ms.saturating_sub(ago_ms)));
    at_ms.map(rfc3339).ok_or_else(|| {
        "write a time such as 2026-11-23T14:00:00Z, a date such as 2026-11-23, or a duration such as 36h".into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn since_is_a_time_a_date_or_a_duration() {
        assert_eq!(time("2026-11-23T15:00:00+01:00").as_deref(), Ok("2026-11-23T14:00:00.000Z"));
        assert_eq!(time("2026-11-23").as_deref(), Ok("2026-11-23T00:00:00.000Z"));
        assert!(time("36h").expect("a duration") < time("1h").expect("a duration"));
        assert!(time("yesterday").is_err() && time("2026-13-01").is_err());
    }
}
