//! The end of a rebuild, which moves the rows of the twins into the tables.

use super::{
    Database, NAMED_ROWS_MAX,
    rows::{Changes, Row},
    set_aside::{self, SetAside},
};
use crate::{
    error::Setback,
    layout::{Table, quoted},
    progress::Progress,
};
use tokio_postgres::{Client, Error};

/// Maximum number of rows in memory while a table is replaced in pages.
const PAGE_ROWS_MAX: usize = 200;

impl Database {
    /// Queries see the old rows until the commit, and only the new ones afterwards.
    pub async fn switch(&mut self, progress: &mut Progress<'_>) -> Result<(), Setback> {
        let (client, mut refused) = (self.client(), Vec::new());
        self.begin_as_writer(progress).await?;
        client.batch_execute(set_aside::CHECK_AT_ONCE).await?;
        for entity_type in self.types.iter().map(Some).chain(self.has_events.then_some(None)) {
            let table = entity_type.map_or_else(Table::events, |name| Table::of_type(name));
            if set_aside::attempt(client, client.batch_execute(&table.switch())).await?.is_some() {
                switch_in_pages(client, &table, entity_type.map_or("", String::as_str), &mut refused).await?;
            }
        }
        client.batch_execute("UPDATE _mirror SET rebuilding = false, written_at = clock_timestamp()").await?;
        self.commit_and_count(&refused, progress).await?;
        self.is_rebuilding = false;
        Ok(())
    }
}

/// Applies the differences between the table and its twin as changes, so that single rows can be set aside.
async fn switch_in_pages(
    client: &Client,
    table: &Table,
    entity_type: &str,
    refused: &mut Vec<SetAside>,
) -> Result<(), Error> {
    let (name, twin) = (quoted(&table.name), quoted(&table.twin().name));
    // `to_json` gives a time in ISO 8601, whatever the `DateStyle` is.
    let (entity, key, values, same) = match table.has_events() {
        true => (
            "a.type, a.id",
            "(a.type, a.id, a.sequence) = (b.type, b.id, b.sequence)",
            "0, sequence, event, to_json(at) #>> '{}'",
            "a.event = b.event",
        ),
        false => {
            ("'', a.id", "a.id = b.id", "part, version, '', to_json(updated_at) #>> '{}'", "a.version = b.version")
        }
    };
    let removed = format!(
        "SELECT DISTINCT {entity}, 0, 0::bigint, '', NULL, '' FROM {name} AS a \
         WHERE NOT EXISTS (SELECT FROM {twin} AS b WHERE {key})"
    );
    let stored = format!(
        "SELECT {entity}, {values}, data::text FROM {twin} AS a \
         WHERE NOT EXISTS (SELECT FROM {name} AS b WHERE {key} AND {same} AND a.data = b.data)"
    );
    for (query, is_removal) in [(removed, true), (stored, false)] {
        client.batch_execute(&format!("DECLARE differences NO SCROLL CURSOR FOR {query}")).await?;
        while let Some(rows) = next_page(client, entity_type).await? {
            let (removed, stored) = if is_removal { (rows, Vec::new()) } else { (Vec::new(), rows) };
            let changes = Changes { table: table.clone(), is_rebuilding: false, removed, stored };
            refused.extend(set_aside::write_around_refusals(client, &changes).await?);
            refused.truncate(NAMED_ROWS_MAX);
        }
        client.batch_execute("CLOSE differences").await?;
    }
    client.batch_execute(&format!("DROP TABLE {twin}")).await
}

/// Only the rows of events have their type; the others get `entity_type`.
async fn next_page(client: &Client, entity_type: &str) -> Result<Option<Vec<Row>>, Error> {
    let mut rows = Vec::new();
    for row in client.query_typed(&format!("FETCH {PAGE_ROWS_MAX} FROM differences"), &[]).await? {
        rows.push(Row {
            entity_type: if entity_type.is_empty() { row.try_get(0)? } else { entity_type.into() },
            id: row.try_get(1)?,
            part: row.try_get(2)?,
            number: row.try_get(3)?,
            event: row.try_get(4)?,
            at: row.try_get(5)?,
            data: row.try_get(6)?,
        });
    }
    Ok(Some(rows).filter(|rows| !rows.is_empty()))
}
