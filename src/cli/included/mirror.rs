//! `quorate mirror`

use crate::cli::{Failure, args::Target, output, signals::Signals};
use quorate_mirror::{Destination, Error, Options, WAIT};
use quorate_runtime::config::Secret;
use std::time::Duration;

#[derive(Debug, clap::Args)]
#[command(
    mut_arg("url", |url| url.help("Addresses of nodes, separated by commas, or of a proxy in front of the nodes")),
    after_help = "\
  curl -X PUT localhost:8080/admin/v1/feed --json '{\"types\": [\"order\", \"payment\", \"stock\", \"document\"]}'
  quorate mirror --to postgresql://quorate@db.example/shop          PGPASSWORD may hold the password
  psql shop -c 'SELECT status, count(*) FROM quorate.orders GROUP BY status'
Loads everything, and then follows the feed. It waits while PostgreSQL or the cluster is down, and may be killed at any
time. Of several mirrors with the same schema, the last one writes and the others stand by. It reads the variables
(PGHOST, PGSSLMODE, ...), the password file and the service files of psql. Without sslmode, a server on another machine
needs a valid certificate for its name."
)]
pub(super) struct Mirror {
    /// The database, as psql takes it: postgresql://USER:PASSWORD@HOST:PORT/DATABASE?sslrootcert=FILE
    #[arg(long, value_name = "URL", env = "QUORATE_MIRROR_TO", hide_env_values = true, value_parser = secret)]
    to: Secret,
    /// Schema for the tables and views
    #[arg(long, default_value = "quorate", value_name = "NAME")]
    schema: String,
    /// Also keep the events, in the table `events`; every later mirror maintains that table until you drop it
    #[arg(long)]
    events: bool,
    /// Load everything again; queries see the old copy until the new one is complete
    #[arg(long)]
    rebuild: bool,
    /// End when the copy has caught up
    #[arg(long)]
    once: bool,
    /// How long --once waits for PostgreSQL or a cluster that is down, before it exits with 3
    #[arg(long, default_value = "30s", value_parser = crate::cli::args::duration, value_name = "DURATION", requires = "once")]
    wait: Duration,
    #[command(flatten)]
    target: Target,
}

pub(super) async fn run(args: Mirror) -> Result<(), Failure> {
    let mut signals = Signals::listen()?;
    let Mirror { to, schema, events, rebuild, once, wait, target } = args;
    if !once {
        crate::signals::survive_reload_signals()?;
    }
    let options = Options {
        to: Destination::parse(to.expose(), None).map_err(failure)?,
        nodes: Box::new(move || {
            let timeout = target.timeout.saturating_add(WAIT);
            let clients = target.urls().into_iter().map(|url| target.credentials.client(url, timeout));
            clients.collect::<Result<Vec<_>, _>>().map_err(|failure| Error::Usage(failure.to_string()))
        }),
        schema,
        events,
        rebuild,
        once: once.then_some(wait),
        note: output::note,
    };
    tokio::select! {
        ended = Box::pin(quorate_mirror::run(options)) => ended.map_err(failure),
        reason = signals.next() => match once {
            true => Err(Failure::operation(format!("{reason} before the copy had caught up; run the command again"))),
            false => Ok(()),
        },
    }
}

fn secret(text: &str) -> Result<Secret, String> {
    if text.trim().is_empty() {
        return Err("it is empty; write postgresql:// to take everything from the variables of psql".into());
    }
    Ok(Secret::new(text))
}

fn failure(error: Error) -> Failure {
    match error {
        Error::Usage(text) => Failure::usage(text),
        Error::Unavailable(text) => Failure::unavailable(text),
        other => Failure::operation(other.to_string()),
    }
}
