//! Adds the generated columns and the indexes to a copy that lacks them. A new copy gets them in the same way.
//! The views of an older copy also get their new columns.
//!
//! The copy is correct without them. So a failure is reported, and never ends the mirror.

use super::Database;
use crate::{
    error::Setback,
    indexes::{self, COLUMNS, INDEXES},
    layout::{VIEWS, quoted},
    progress::Progress,
};
use std::time::{Duration, Instant};
use tokio_postgres::{Client, Error, error::SqlState, types::Type};

/// New queries queue behind a request for a lock, so the request is given up after this time.
const LOCK_TIMEOUT: &str = "SET LOCAL lock_timeout TO '3s'";
/// The pause after an attempt that did not get its locks.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
/// The last column of each view that has gained columns.
const LAST_COLUMNS: [(&str, &str); 2] = [("orders", "amount_owed"), ("order_items", "stocked")];
/// Finds an order whose JSON lacks the account. The feed repeats an order only when it changes.
const WITHOUT_ACCOUNT: &str = "SELECT FROM \"order\" WHERE data ? 'refunded' AND NOT data ? 'amount_paid' LIMIT 1";

impl Database {
    pub async fn upgrade_if_due(&mut self, progress: &mut Progress<'_>) -> Result<(), Setback> {
        if self.upgrade_at.take_if(|at| *at <= Instant::now()).is_none() {
            return Ok(());
        }
        self.begin_as_writer(progress).await?;
        let Err(error) = self.upgrade(progress).await else { return Ok(()) };
        let Some(response) = error.as_db_error() else { return Err(error.into()) };
        self.client().batch_execute("ROLLBACK").await?;
        let is_locked = [SqlState::LOCK_NOT_AVAILABLE, SqlState::T_R_DEADLOCK_DETECTED].contains(response.code());
        self.upgrade_at = is_locked.then(|| Instant::now() + RETRY_PAUSE);
        let again = if is_locked { "in a minute" } else { "at its next start" };
        progress.note(&format!(
            "the new columns and indexes were not added: {}; the mirror tries again {again}",
            response.message()
        ));
        Ok(())
    }

    /// Ends the open transaction, unless it fails.
    async fn upgrade(&self, progress: &Progress<'_>) -> Result<(), Error> {
        let (client, names) = (self.client(), INDEXES.map(|(name, _)| name));
        if extend_views(client).await? && client.execute_typed(WITHOUT_ACCOUNT, &[]).await? > 0 {
            progress.note(
                "orders that an earlier release has published have no amount_paid yet; when all nodes are upgraded, \
                 run the mirror once with --rebuild",
            );
        }
        let missing = "SELECT FROM unnest($1) AS name WHERE to_regclass(name) IS NULL";
        if self.connection.version < indexes::VERSION_MIN
            || client.execute_typed(missing, &[(&names.as_slice(), Type::TEXT_ARRAY)]).await? == 0
        {
            return client.batch_execute("COMMIT").await;
        }
        // PostgreSQL 18 refuses to update such a table if a publication leaves out its generated columns.
        let is_identity =
            "SELECT FROM pg_class WHERE oid IN ('\"order\"'::regclass, 'payment'::regclass) AND relreplident = 'f'";
        if self.connection.version >= 18 && client.execute_typed(is_identity, &[]).await? > 0 {
            progress.note("the indexes were not added: the table of orders or of payments has REPLICA IDENTITY FULL");
            return client.batch_execute("COMMIT").await;
        }
        client.batch_execute(LOCK_TIMEOUT).await?;
        let has_rows =
            client.execute_typed("SELECT FROM \"order\" UNION ALL SELECT FROM payment LIMIT 1", &[]).await? > 0;
        if has_rows {
            progress.note("adding indexes to the orders and the payments; queries on them may wait until that is done");
        }
        if !has_columns(client).await? {
            add_columns(client).await?;
        }
        for (name, definition) in INDEXES {
            client.batch_execute(&format!("CREATE INDEX IF NOT EXISTS {name} ON {definition}")).await?;
        }
        if self.connection.version >= indexes::STATISTICS_VERSION_MIN {
            client.batch_execute(indexes::CREATE_STATISTICS).await?;
        }
        if !has_rows {
            return client.batch_execute("COMMIT").await;
        }
        client
            .batch_execute("ANALYZE \"order\", payment; UPDATE _mirror SET written_at = clock_timestamp(); COMMIT")
            .await?;
        // A query can skip the table only after a vacuum, and autovacuum does not notice a rewrite. A vacuum runs
        // outside of a transaction, where the timeout of the role applies.
        let vacuum = format!("VACUUM (SKIP_LOCKED) {0}.\"order\", {0}.payment", quoted(&self.schema));
        if client.batch_execute(&vacuum).await.is_err() {
            progress.note("the indexes were added, but the vacuum after that has failed; run VACUUM to make them fast");
        }
        Ok(())
    }
}

/// True if both tables exist and have all their generated columns.
pub(super) async fn has_columns(client: &Client) -> Result<bool, Error> {
    let present = "SELECT FROM pg_attribute WHERE attrelid = to_regclass($1) AND attname::text = ANY ($2)";
    for (table, columns) in COLUMNS {
        let names: Vec<&str> = columns.iter().map(|(name, ..)| *name).collect();
        let found = client.execute_typed(present, &[(&quoted(table), Type::TEXT), (&names, Type::TEXT_ARRAY)]).await?;
        if found < names.len() as u64 {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Adds the columns, and lets the views read them. The views keep their grants, and the views that depend on them.
async fn add_columns(client: &Client) -> Result<(), Error> {
    let views: Vec<_> = VIEWS.into_iter().filter(|(_, query)| indexes::view(query, true) != *query).collect();
    // This also locks their tables. All locks are taken first, so that no timeout can undo the long rewrite.
    let names: Vec<&str> = views.iter().map(|(name, _)| *name).collect();
    client.batch_execute(&format!("LOCK {}; {}", names.join(", "), indexes::add_columns())).await?;
    for (name, query) in views {
        replace_view(client, name, &indexes::view(query, true)).await?;
    }
    Ok(())
}

/// Returns true if a view has gained columns.
async fn extend_views(client: &Client) -> Result<bool, Error> {
    let mut is_extended = false;
    let present = "SELECT FROM pg_attribute WHERE attrelid = to_regclass($1) AND attname::text = $2";
    for (name, query) in VIEWS {
        let Some((_, column)) = LAST_COLUMNS.iter().find(|(view, _)| *view == name) else { continue };
        if client.execute_typed(present, &[(&name, Type::TEXT), (column, Type::TEXT)]).await? == 0 {
            client.batch_execute(LOCK_TIMEOUT).await?;
            replace_view(client, name, &indexes::view(query, has_columns(client).await?)).await?;
            is_extended = true;
        }
    }
    Ok(is_extended)
}

async fn replace_view(client: &Client, name: &str, query: &str) -> Result<(), Error> {
    // A replaced view would lose options such as `security_invoker`.
    let options = "SELECT coalesce('WITH (' || array_to_string(reloptions, ', ') || ')', '') FROM pg_class \
                   WHERE oid = to_regclass($1)";
    let options: String = client.query_typed_one(options, &[(&name, Type::TEXT)]).await?.try_get(0)?;
    client.batch_execute(&format!("CREATE OR REPLACE VIEW {name} {options} AS {query}")).await
}
