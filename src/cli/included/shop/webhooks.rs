//! `quorate webhooks`.

use crate::cli::{
    Failure,
    args::Operator,
    operator::{client, endpoints, text},
    output,
    write::{self, REPEAT},
};
use hyper::Method;
use quorate_client::node::{Client, segment};
use serde_json::{Value, json};

#[derive(Debug, clap::Args)]
#[command(after_help = "\
  quorate webhooks resume we_6h303vaz912sekgbtnhkqjstc6
  quorate webhooks resume --all
A restore suspends all endpoints, so that a copy of a shop does not call the real receivers. Their events wait.
Resume them only in the cluster that replaces the old one. `quorate status` lists them.")]
pub(super) struct Webhooks {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Let an endpoint from a restored backup get its events, also those that have waited
    Resume {
        /// The id of the endpoint, as `quorate status` shows it
        #[arg(required_unless_present = "all", conflicts_with = "all")]
        id: Option<String>,
        /// Resume all suspended endpoints
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        operator: Operator,
    },
}

pub(super) async fn run(args: &Webhooks) -> Result<(), Failure> {
    let Command::Resume { id, operator, .. } = &args.command;
    let client = client(&operator.target).await?;
    let Some(id) = id else { return resume_all(&client, operator.json).await };
    let endpoint = resume(&client, id).await?;
    output::answer(&if operator.json { endpoint.to_string() } else { render(&endpoint) })
}

async fn resume_all(client: &Client, is_json: bool) -> Result<(), Failure> {
    let mut resumed = Vec::new();
    for suspended in endpoints::suspended(client).await? {
        let endpoint = resume(client, &text(&suspended["id"])).await?;
        if !is_json {
            output::answer(&render(&endpoint))?;
        }
        resumed.push(endpoint);
    }
    if is_json {
        return output::answer(&json!({"data": resumed}).to_string());
    }
    if resumed.is_empty() { output::answer("no webhook endpoint is suspended") } else { Ok(()) }
}

async fn resume(client: &Client, id: &str) -> Result<Value, Failure> {
    let path = format!("/admin/v1/webhook_endpoints/{}/suspension", segment(id));
    write::send(client, Method::DELETE, &path, None, REPEAT).await
}

fn render(endpoint: &Value) -> String {
    format!("resumed {}", endpoints::render(endpoint))
}
