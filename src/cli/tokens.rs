//! `quorate tokens`. A token is made here, and only its hash leaves this process.

use super::{
    Failure,
    args::Operator,
    operator::{ask, client, get, list, text},
    output,
    table::Table,
    write::{self, REPEAT},
};
use hyper::Method;
use quorate_client::node::Client;
use quorate_http::{
    __private::{check_scope, check_token_name, token_hash},
    auth::Role,
};
use serde_json::{Value, json};

const TOKENS: &str = "/admin/v1/tokens";

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  quorate tokens create mailer --role write --only queues:mail      for the worker of one queue
  quorate tokens create web --role write --only checkout --only 'documents:*'
  quorate tokens revoke mailer
  quorate tokens resume --all                                       after a restore
A change takes effect within 2 s, without a restart. It needs a token with the role `admin`.")]
pub(super) struct Tokens {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Create a token, and print it once
    Create {
        /// The name under which the log shows the token
        name: String,
        /// Each role includes those before it
        #[arg(long, value_parser = Role::ALL.map(Role::name))]
        role: String,
        /// Allow only this: queues:NAME, workflows:KIND, actors:KIND, documents:COLLECTION, app:NAME or checkout. A name
        /// may end in `*`; the flag may be repeated
        #[arg(long, value_name = "SCOPE", value_parser = scope)]
        only: Vec<String>,
        #[command(flatten)]
        operator: Operator,
    },
    /// List the tokens with their roles and scopes
    List(Operator),
    /// Revoke a token
    Revoke {
        /// Its name, as `quorate tokens list` shows it
        name: String,
        #[command(flatten)]
        operator: Operator,
    },
    /// Let a token from a restored backup work again
    Resume {
        /// Its name, as `quorate tokens list` shows it
        #[arg(required_unless_present = "all", conflicts_with = "all")]
        name: Option<String>,
        /// Resume all suspended tokens. First revoke those that were revoked after the backup
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        operator: Operator,
    },
}

pub(super) async fn run(args: &Tokens) -> Result<(), Failure> {
    match &args.command {
        Command::Create { name, role, only, operator } => {
            let token = new_secret();
            let body = json!({"role": role, "scopes": only, "sha256": token_hash(token.as_bytes())});
            let path = path_of(name)?;
            let client = client(&operator.target).await?;
            let advice = "if `tokens list` shows a new token of this name, revoke it; then repeat the command";
            let mut answer = write::send(&client, Method::PUT, &path, Some(body.to_string()), advice).await?;
            if operator.json {
                answer["token"] = token.into();
                return output::answer(&answer.to_string());
            }
            output::note(&format!("This is the token `{name}`. Save it now, because the cluster keeps only its hash."));
            output::answer(&token)
        }
        Command::List(operator) => {
            let answer = ask(&operator.target, TOKENS).await?;
            output::answer(&if operator.json { answer.to_string() } else { render(list(&answer)) })
        }
        Command::Revoke { name, operator } => {
            let path = path_of(name)?;
            let answer = write::send(&client(&operator.target).await?, Method::DELETE, &path, None, REPEAT).await?;
            output::answer(&if operator.json { answer.to_string() } else { format!("the token `{name}` is revoked") })
        }
        Command::Resume { name: Some(name), operator, .. } => {
            let answer = resume(&client(&operator.target).await?, name).await?;
            output::answer(&if operator.json { answer.to_string() } else { render_resumed(&answer) })
        }
        Command::Resume { name: None, operator, .. } => resume_all(operator).await,
    }
}

/// The suspended tokens, as the list of tokens has them.
pub(super) async fn suspended(client: &Client) -> Result<Vec<Value>, Failure> {
    let all = get(client, TOKENS).await?;
    Ok(list(&all).iter().filter(|token| token["suspended"] == true).cloned().collect())
}

/// 256 bits from a cryptographic generator, in hexadecimal.
pub(super) fn new_secret() -> String {
    format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>())
}

async fn resume_all(operator: &Operator) -> Result<(), Failure> {
    let client = client(&operator.target).await?;
    let mut resumed = Vec::new();
    for token in suspended(&client).await? {
        let answer = resume(&client, &text(&token["name"])).await?;
        if !operator.json {
            output::answer(&render_resumed(&answer))?;
        }
        resumed.push(answer);
    }
    if operator.json {
        return output::answer(&json!({"data": resumed}).to_string());
    }
    if resumed.is_empty() { output::answer("no token is suspended") } else { Ok(()) }
}

async fn resume(client: &Client, name: &str) -> Result<Value, Failure> {
    write::send(client, Method::DELETE, &format!("{}/suspension", path_of(name)?), None, REPEAT).await
}

fn path_of(name: &str) -> Result<String, Failure> {
    // The message does not quote the name, which may be a token by mistake.
    check_token_name(name).map_err(|fix| Failure::usage(format!("that is not the name of a token; {fix}")))?;
    Ok(format!("{TOKENS}/{name}"))
}

fn scope(text: &str) -> Result<String, &'static str> {
    check_scope(text).map(|()| text.to_owned())
}

fn render_resumed(token: &Value) -> String {
    format!("the token `{}` works", text(&token["name"]))
}

/// A table of tokens. It has the column STATE only if one of them is suspended.
pub(super) fn render(tokens: &[Value]) -> String {
    let has_suspended = tokens.iter().any(|token| token["suspended"] == true);
    let columns = if has_suspended { 5 } else { 4 };
    let mut table = Table::new(&["NAME", "ROLE", "CREATED", "ONLY", "STATE"][..columns]);
    for token in tokens {
        let created = token["created_at"].as_str().unwrap_or("in http.tokens").to_owned();
        let scopes: Vec<String> = list(&token["scopes"]).iter().map(text).collect();
        let scopes = if scopes.is_empty() { "-".into() } else { scopes.join(" ") };
        let state = if token["suspended"] == true { "suspended" } else { "works" };
        table.row([text(&token["name"]), text(&token["role"]), created, scopes, state.into()][..columns].to_vec());
    }
    table.render()
}
