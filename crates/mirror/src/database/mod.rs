//! The transactions of a session. Each one first proves that no other mirror has taken the copy over.

mod rows;
mod take_over;

use crate::{
    batch::Batch,
    error::Setback,
    layout::{Table, quoted},
    reader::Delivery,
};
use std::{collections::BTreeSet, time::Duration};
use tokio_postgres::{Client, IsolationLevel, Transaction};

/// The interval at which a mirror that stands by looks at the writer.
const STANDBY_POLL: Duration = Duration::from_millis(500);

/// A copy of which this session is the writer.
pub(crate) struct Database {
    client: Client,
    schema: String,
    /// The value of `_mirror.writer` that this session has set.
    writer: i64,
    /// All types that have a table.
    types: BTreeSet<String>,
    pub has_events: bool,
    /// Rows go into the twins of the tables.
    pub is_rebuilding: bool,
}

impl Database {
    /// Stores the pages and their cursors in one transaction.
    pub async fn write(&mut self, deliveries: &[Delivery]) -> Result<(), Setback> {
        let mut batch = Batch::default();
        for Delivery { from, page, .. } in deliveries {
            page.data.iter().for_each(|change| batch.add(from.part, change));
        }
        if let Some(new) = batch.types.keys().find(|name| !self.types.contains(**name)) {
            return Err(Setback::Gone(format!("the feed has the new type {new}")));
        }
        let is_rebuilding = self.is_rebuilding;
        let target = |table: Table| if is_rebuilding { table.twin() } else { table };
        let transaction = begin_as(&mut self.client, &self.schema, self.writer).await?;
        for delivery in deliveries {
            move_cursor(&transaction, delivery).await?;
        }
        for (entity_type, entities) in &batch.types {
            rows::write_states(&transaction, &target(Table::of_type(entity_type)), entities).await?;
            if self.has_events {
                rows::write_events(&transaction, &target(Table::events()), entity_type, entities).await?;
            }
        }
        Ok(transaction.commit().await?)
    }

    /// Ends a rebuild. Queries see the old rows until the commit, and only the new ones afterwards.
    pub async fn switch(&mut self) -> Result<(), Setback> {
        let transaction = begin_as(&mut self.client, &self.schema, self.writer).await?;
        for table in Table::all(&self.types, self.has_events) {
            transaction.batch_execute(&table.switch()).await?;
        }
        transaction.batch_execute("UPDATE _mirror SET rebuilding = false, written_at = clock_timestamp()").await?;
        transaction.commit().await?;
        self.is_rebuilding = false;
        Ok(())
    }
}

/// Waits until the writer's connection is gone, or until it has not written for 15 s. A working mirror writes at least
/// once per [`crate::WAIT`].
pub(crate) async fn stand_by(client: &Client, schema: &str) -> Result<(), Setback> {
    let exists = "SELECT FROM pg_catalog.pg_tables WHERE schemaname::text = $1 AND tablename = '_mirror'";
    let writer_works = format!(
        "SELECT FROM {}._mirror JOIN pg_catalog.pg_stat_activity ON pid = writer_pid \
         WHERE written_at > now() - interval '15 s'",
        quoted(schema)
    );
    while client.execute(exists, &[&schema]).await? > 0 && client.execute(writer_works.as_str(), &[]).await? > 0 {
        tokio::time::sleep(STANDBY_POLL).await;
    }
    Ok(())
}

/// The settings last for the transaction only, so they also work behind a connection pool. The timeout releases the
/// locks of a mirror that is frozen or cut off.
async fn begin<'a>(client: &'a mut Client, schema: &str) -> Result<Transaction<'a>, Setback> {
    let transaction = client.build_transaction().isolation_level(IsolationLevel::ReadCommitted).start().await?;
    let settings = format!(
        "SET LOCAL search_path TO {}; SET LOCAL statement_timeout TO 0; \
         SET LOCAL idle_in_transaction_session_timeout TO '15s'",
        quoted(schema)
    );
    transaction.batch_execute(&settings).await?;
    Ok(transaction)
}

/// Locks the row of `_mirror`, so that nobody takes over before the commit.
async fn begin_as<'a>(client: &'a mut Client, schema: &str, writer: i64) -> Result<Transaction<'a>, Setback> {
    let transaction = begin(client, schema).await?;
    let lock = "UPDATE _mirror SET written_at = now(), writer_pid = pg_backend_pid() WHERE writer = $1";
    let locked = transaction.execute(lock, &[&writer]).await?;
    if locked == 0 { Err(Setback::Fenced) } else { Ok(transaction) }
}

async fn move_cursor(transaction: &Transaction<'_>, delivery: &Delivery) -> Result<(), Setback> {
    let Delivery { from, page, .. } = delivery;
    let update = "UPDATE _cursors SET cursor = $3, behind_ms = $4, in_snapshot = $5, updated_at = now() \
                  WHERE part = $1 AND cursor = $2";
    let moved = transaction
        .execute(update, &[&from.part, &from.cursor, &page.cursor, &page.behind_ms, &page.in_snapshot])
        .await?;
    if moved == 0 { Err(Setback::Fenced) } else { Ok(()) }
}
