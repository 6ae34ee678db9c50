//! Starts one session after the other, and waits between them.

use crate::{
    database::{self, Database},
    destination::Destination,
    error::{Error, Setback},
    feed::{Feed, Nodes},
    progress::Progress,
    session,
};
use std::time::Duration;

/// The pause between two sessions.
const PAUSE: Duration = Duration::from_millis(500);
/// PostgreSQL shortens a longer name.
const NAME_BYTES_MAX: usize = 63;

/// The options of a mirror.
pub struct Options {
    /// The nodes whose feed is read.
    pub nodes: Nodes,
    /// The database.
    pub to: Destination,
    /// The schema of all tables and views. It is created if it does not exist.
    pub schema: String,
    /// Create and fill the table `events`.
    pub events: bool,
    /// Load everything again, and then replace the copy.
    pub rebuild: bool,
    /// End when the copy has caught up, or when nothing could be copied for this long.
    pub once: Option<Duration>,
    /// Gets each line about the progress.
    pub note: fn(&str),
}

/// Keeps the database up to date. The future may be dropped at any time.
///
/// # Errors
/// Waiting would not help. Without [`Options::once`], that is the only way in which this returns.
pub async fn run(options: Options) -> Result<(), Error> {
    let schema = &options.schema;
    if !(1..=NAME_BYTES_MAX).contains(&schema.len()) || schema.starts_with("pg_") || schema.starts_with('$') {
        let text = format!("--schema needs 1 to {NAME_BYTES_MAX} bytes, and must not start with pg_ or $");
        return Err(Error::Usage(text));
    }
    let (progress, rebuild) = (Progress::new(&options), options.rebuild);
    let mut mirror = Mirror { options: &options, progress, rebuild, is_fenced: false, has_begun: false };
    loop {
        match Box::pin(mirror.session()).await {
            Ok(()) => return Ok(()),
            Err(Setback::Fatal(error)) => return Err(error),
            Err(Setback::Down(reason)) => mirror.progress.waiting(&reason)?,
            Err(Setback::Gone(reason)) => {
                (options.note)(&format!("the copy has to be rebuilt: {reason}"));
                mirror.rebuild = true;
            }
            // A single run cannot wait for a mirror that never ends, so it takes over again.
            Err(Setback::Fenced) if options.once.is_some() => (options.note)("another mirror writes the same copy"),
            Err(Setback::Fenced) => {
                (options.note)("standing by: another mirror has taken over");
                mirror.is_fenced = true;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// The state that lasts from one session to the next.
struct Mirror<'a> {
    options: &'a Options,
    progress: Progress<'a>,
    /// The next session begins a rebuild.
    rebuild: bool,
    /// The next session waits until the other mirror has ended.
    is_fenced: bool,
    has_begun: bool,
}

impl Mirror<'_> {
    async fn session(&mut self) -> Result<(), Setback> {
        let options = self.options;
        let mut feed = Feed::new(&options.nodes, 0)?;
        let connection = self.progress.wait_for(Box::pin(options.to.connect())).await?;
        if self.is_fenced {
            database::stand_by(&connection, &options.schema, &mut self.progress).await?;
            self.is_fenced = false;
        }
        let description = feed.describe().await?;
        if description.types.is_empty() {
            let text = r#"feed-off: the feed is off; turn it on with PUT /admin/v1/feed {"types": ["order", "payment", "stock", "document"]}"#;
            return Err(if self.has_begun { Setback::Down(text.into()) } else { Setback::refused(text.into()) });
        }
        let name = connection.name.clone();
        let (database, positions) =
            Database::take_over(connection, options, &description, self.rebuild, &mut self.progress).await?;
        (self.rebuild, self.has_begun) = (false, true);
        let verb = if database.is_rebuilding { "rebuilding" } else { "copying" };
        (options.note)(&format!("{verb} {} in schema {} of {name}", description.types.join(", "), options.schema,));
        session::follow(options, database, positions, &mut self.progress).await
    }
}
