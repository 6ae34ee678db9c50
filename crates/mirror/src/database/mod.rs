//! The transactions of a session. Each one first proves that no other mirror has taken the copy over.
//!
//! An error ends the session. That closes the connection, and so rolls the open transaction back.

mod rows;
mod set_aside;
mod switch;
mod take_over;
mod upgrade;

use crate::{
    batch::Batch,
    destination::Connection,
    error::{Setback, lasting_refusal},
    layout::quoted,
    progress::Progress,
    reader::Delivery,
};
use rows::Changes;
use set_aside::SetAside;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};
use tokio_postgres::{
    Client,
    types::{ToSql, Type},
};

/// The interval at which a mirror that stands by looks at the writer.
const STANDBY_POLL: Duration = Duration::from_millis(500);
/// Maximum number of rows of one transaction that the log names. `_set_aside` has all of them.
const NAMED_ROWS_MAX: usize = 20;

/// A copy of which this session is the writer.
pub(crate) struct Database {
    connection: Connection,
    schema: String,
    /// The value of `_mirror.writer` that this session has set.
    writer: i64,
    /// All types that have a table.
    types: BTreeSet<String>,
    pub has_events: bool,
    /// Rows go into the twins of the tables.
    pub is_rebuilding: bool,
    /// The time of the next attempt to add missing indexes.
    upgrade_at: Option<Instant>,
}

impl Database {
    /// Stores the pages and their cursors in one transaction. If PostgreSQL refuses that, a second one finds the rows
    /// that are the cause, and sets them aside.
    pub async fn write(&self, deliveries: &[Delivery], progress: &mut Progress<'_>) -> Result<(), Setback> {
        let mut batch = Batch::default();
        for Delivery { from, page, .. } in deliveries {
            page.data.iter().for_each(|change| batch.add(from.part, change));
        }
        if let Some(new) = batch.types.keys().find(|name| !self.types.contains(**name)) {
            return Err(Setback::Gone(format!("the feed has the new type {new}")));
        }
        let (client, all) = (self.client(), Changes::of(batch, self.has_events, self.is_rebuilding));
        self.begin_at(deliveries, progress).await?;
        match self.commit_at_once(&all, progress).await {
            Err(error) if lasting_refusal(&error).is_some() => client.batch_execute("ROLLBACK").await?,
            ended => return Ok(ended?),
        }
        self.begin_at(deliveries, progress).await?;
        client.batch_execute(set_aside::CHECK_AT_ONCE).await?;
        let mut refused = Vec::new();
        for changes in &all {
            refused.extend(set_aside::write_around_refusals(client, changes).await?);
        }
        self.commit_and_count(&refused, progress).await
    }

    /// Ends a single run, so that a mirror that stands by takes over at once, also behind a pool.
    ///
    /// # Errors
    /// The copy still has data that the cluster has changed or erased.
    pub async fn finish(&self, progress: &mut Progress<'_>) -> Result<(), Setback> {
        begin(&self.connection, &self.schema, progress).await?;
        let resign = "UPDATE _mirror SET writer_pid = 0 WHERE writer = $1";
        self.client().execute_typed(resign, &[(&self.writer, Type::INT8)]).await?;
        let stale = self.client().execute_typed("SELECT FROM _set_aside WHERE has_old_data", &[]).await?;
        self.client().batch_execute("COMMIT").await?;
        if stale > 0 {
            return Err(Setback::refused(format!(
                "PostgreSQL refuses to remove the old data of {stale} of the rows in {}._set_aside; \
                 drop the constraint or the trigger that is the cause, and run --rebuild",
                self.schema
            )));
        }
        Ok(())
    }

    fn client(&self) -> &Client {
        &self.connection.client
    }

    async fn commit_at_once(&self, all: &[Changes], progress: &mut Progress<'_>) -> Result<(), tokio_postgres::Error> {
        let mut returned = 0;
        for changes in all {
            changes.write(self.client()).await?;
            if progress.set_aside > 0 {
                returned += set_aside::forget(self.client(), changes).await?;
            }
        }
        self.client().batch_execute("COMMIT").await?;
        progress.set_aside -= returned.cast_signed();
        Ok(())
    }

    /// Commits, and reports the rows that the transaction has set aside.
    async fn commit_and_count(&self, refused: &[SetAside], progress: &mut Progress<'_>) -> Result<(), Setback> {
        let count = self.client().query_typed_one("SELECT count(*) FROM _set_aside", &[]).await?.try_get(0)?;
        self.client().batch_execute("COMMIT").await?;
        progress.set_aside = count;
        refused.iter().take(NAMED_ROWS_MAX).for_each(|row| progress.note(&format!("set aside: {row}")));
        Ok(())
    }

    /// Begins a transaction and locks the row of `_mirror`, so that nobody takes over before the commit.
    async fn begin_as_writer(&self, progress: &mut Progress<'_>) -> Result<(), Setback> {
        begin(&self.connection, &self.schema, progress).await?;
        let lock = "UPDATE _mirror SET written_at = now() WHERE writer = $1";
        let locked = self.client().execute_typed(lock, &[(&self.writer, Type::INT8)]).await?;
        if locked == 0 { Err(Setback::Fenced) } else { Ok(()) }
    }

    /// Begins a transaction as the writer, and moves the cursors past the pages.
    async fn begin_at(&self, deliveries: &[Delivery], progress: &mut Progress<'_>) -> Result<(), Setback> {
        self.begin_as_writer(progress).await?;
        let update = "UPDATE _cursors SET cursor = $3, behind_ms = $4, in_snapshot = $5, updated_at = now() \
                      WHERE part = $1 AND cursor = $2";
        for Delivery { from, page, .. } in deliveries {
            let values: [(&(dyn ToSql + Sync), Type); 5] = [
                (&from.part, Type::INT4),
                (&from.cursor, Type::TEXT),
                (&page.cursor, Type::TEXT),
                (&page.behind_ms, Type::INT8),
                (&page.in_snapshot, Type::BOOL),
            ];
            if self.client().execute_typed(update, &values).await? == 0 {
                return Err(Setback::Fenced);
            }
        }
        Ok(())
    }
}

/// Waits until the writer's connection is gone, or until it has not written for 15 s. A working mirror writes at least
/// once per [`crate::WAIT`]. The connections of a pool say nothing about the writer, so only the time counts there.
pub(crate) async fn stand_by(
    connection: &Connection,
    schema: &str,
    progress: &mut Progress<'_>,
) -> Result<(), Setback> {
    let exists = "SELECT FROM pg_catalog.pg_tables WHERE schemaname::text = $1 AND tablename = '_mirror'";
    let writer_works = format!(
        "SELECT FROM {}._mirror WHERE written_at > now() - interval '15 s' \
         AND (writer_pid IS NULL OR writer_pid IN (SELECT pid FROM pg_catalog.pg_stat_activity))",
        quoted(schema)
    );
    let client = &connection.client;
    while progress.wait_for(client.execute_typed(exists, &[(&schema, Type::TEXT)])).await? > 0
        && progress.wait_for(client.execute_typed(&writer_works, &[])).await? > 0
    {
        tokio::time::sleep(STANDBY_POLL).await;
    }
    Ok(())
}

/// The settings last for the transaction only, so they also work behind a connection pool. They lift the timeouts of
/// the role, which a rebuild would exceed. The remaining one releases the locks of a mirror that is frozen or cut off.
async fn begin(connection: &Connection, schema: &str, progress: &mut Progress<'_>) -> Result<(), Setback> {
    let newer = if connection.version >= 17 { "SET LOCAL transaction_timeout TO 0;" } else { "" };
    let statements = format!(
        "BEGIN ISOLATION LEVEL READ COMMITTED; {newer} SET LOCAL statement_timeout TO 0; SET LOCAL lock_timeout TO 0; \
         SET LOCAL idle_in_transaction_session_timeout TO '15s'; SET LOCAL search_path TO {}",
        quoted(schema)
    );
    progress.wait_for(connection.client.batch_execute(&statements)).await
}
