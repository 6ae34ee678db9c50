//! `quorate documents import` and `quorate documents export`
//!
//! ```text
//! file ─▶ records ─▶ line, extended ─▶ import ─▶ batches ─▶ a node ─▶ pages ─▶ export ─▶ line ─▶ stdout
//! ```

mod export;
mod extended;
mod ids;
mod import;
mod line;
mod records;

use crate::cli::{
    Failure,
    args::Operator,
    operator::{client, failure, refusal},
    output,
    write::{self, REPEAT},
};
use hyper::Method;
use quorate_client::node::{Attempts, Client, Error, Response, segment};
use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

/// A request is repeated for this long while the cluster is busy, or has no quorum.
const RETRY_TIME: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// A request that gets 429 is repeated for this long, so that a command outlasts an overload.
const OVERLOAD_TIME: Duration = Duration::from_secs(300);
/// A request that gets 429 this many times tells the user why the command waits.
const REFUSALS_BEFORE_NOTE: u32 = 4;
/// Time between two reports of the progress on a terminal, and in a log.
const REDRAW_INTERVAL: Duration = Duration::from_millis(200);
const NOTE_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, clap::Args)]
pub(super) struct Documents {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Store the documents of a file from mongoexport or from `quorate documents export`
    Import(Import),
    /// Write the documents of a collection to stdout, one on each line
    Export(Export),
}

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  quorate documents import users users.jsonl
  mongoexport --db shop --collection users | quorate documents import users -
  quorate documents import products products.json --id-field sku
A document replaces the one with the same id, so you can run an interrupted import again.
Bad lines are named and left out. The exit code is then 1.
With --json, the summary has `imported`, `created`, `replaced`, `bad_lines`, and the first 100 `errors`.")]
struct Import {
    /// The collection that gets the documents
    collection: String,
    /// JSON Lines, or one JSON array of objects; - is stdin
    file: PathBuf,
    /// The field that has each document's id; dots name a nested field
    #[arg(long, default_value = line::ID, value_name = "NAME")]
    id_field: String,
    #[command(flatten)]
    operator: Operator,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
  quorate documents export users > users.jsonl
The documents are sorted by id, which is in the field _id. Writes go on meanwhile, so an export is no snapshot.")]
struct Export {
    /// The collection to read
    collection: String,
    #[command(flatten)]
    operator: Operator,
}

/// One connection for the documents of a collection.
struct Collection {
    client: Client,
    path: String,
}

/// Shows the number of documents so far on stderr.
struct Progress {
    verb: &'static str,
    began: Instant,
    shown: Instant,
}

pub(super) async fn run(args: &Documents) -> Result<(), Failure> {
    match &args.command {
        Command::Import(args) => import::run(args).await,
        Command::Export(args) => export::run(args).await,
    }
}

impl Collection {
    async fn new(name: &str, operator: &Operator) -> Result<Self, Failure> {
        Ok(Self { client: client(&operator.target).await?, path: format!("/v1/documents/{}", segment(name)) })
    }

    /// Fails at once if the address, the token or the name is wrong.
    async fn check(&self) -> Result<(), Failure> {
        let response = self.send(Method::GET, "?limit=1", None, Duration::ZERO).await?;
        if response.is_success() { Ok(()) } else { Err(self.refusal(&response)) }
    }

    /// Repeats the request for `retry_time` if its error may pass soon, and for [`OVERLOAD_TIME`] after 429.
    async fn send(
        &self,
        method: Method,
        query: &str,
        body: Option<String>,
        retry_time: Duration,
    ) -> Result<Response, Failure> {
        let path = format!("{}{query}", self.path);
        let began = Instant::now();
        let mut deadline = began + retry_time;
        let mut refusals = 0;
        let mut attempts = Attempts::default();
        loop {
            let sent = self.client.send(method.clone(), &path, &[], body.clone()).await;
            if method != Method::GET {
                attempts.record(&sent);
            }
            if let Ok(response) = &sent
                && response.status == 429
                && began.elapsed() < OVERLOAD_TIME
            {
                refusals += 1;
                if refusals == REFUSALS_BEFORE_NOTE {
                    output::redraw("");
                    output::note("waiting: the cluster is overloaded");
                }
                let pause = response.retry_pause(refusals, rand::random());
                deadline += pause;
                tokio::time::sleep(pause).await;
                continue;
            }
            let may_pass = match &sent {
                Ok(response) => matches!(response.status, 502..=504) && response.json()["code"] != "upgrading",
                Err(error) => !matches!(error, Error::BadUrl { .. } | Error::BadRequest(_)),
            };
            if !may_pass || Instant::now() >= deadline {
                if attempts.is_unknown() {
                    let cause = sent.map_or_else(|error| error.to_string(), |last| self.refusal(&last).to_string());
                    return Err(write::unknown(&cause, REPEAT));
                }
                return sent.map_err(|error| failure(&error));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Sends the request once. After 429 it pauses before it returns, because the caller sends a smaller one next.
    async fn send_once(&self, method: Method, body: String) -> Result<Response, Failure> {
        let response = self.client.send(method, &self.path, &[], Some(body)).await.map_err(|error| failure(&error))?;
        if response.status == 429 {
            tokio::time::sleep(response.retry_pause(1, rand::random())).await;
        }
        Ok(response)
    }

    fn refusal(&self, response: &Response) -> Failure {
        refusal(&self.client.url(), &self.path, response)
    }
}

impl Progress {
    fn new(verb: &'static str) -> Self {
        Self { verb, began: Instant::now(), shown: Instant::now() }
    }

    fn show(&mut self, documents: u64) {
        let (interval, write): (_, fn(&str)) = match output::is_terminal() {
            true => (REDRAW_INTERVAL, output::redraw),
            false => (NOTE_INTERVAL, output::note),
        };
        if self.shown.elapsed() >= interval {
            self.shown = Instant::now();
            let rate = documents as f64 / self.began.elapsed().as_secs_f64();
            write(&format!("{} {} so far, {rate:.0} per second", self.verb, counted(documents)));
        }
    }
}

fn counted(documents: u64) -> String {
    format!("{documents} document{}", if documents == 1 { "" } else { "s" })
}
