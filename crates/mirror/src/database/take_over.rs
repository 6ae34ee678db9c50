//! The first transaction of a session: it fences other mirrors, creates what is missing, and reads the cursors.

use super::{Database, begin};
use crate::{
    error::Setback,
    feed::{Description, SNAPSHOT},
    layout::{BUILT_IN_TYPES, CREATE_BOOKKEEPING, EVENTS, Table, VIEWS, quoted},
    reader::Position,
};
use std::collections::BTreeSet;
use tokio_postgres::{Client, Transaction};

impl Database {
    /// Makes this session the writer. A rebuild begins if `rebuild` is set, or if a table or a cursor is missing.
    pub async fn take_over(
        mut client: Client,
        schema: &str,
        feed: &Description,
        with_events: bool,
        rebuild: bool,
    ) -> Result<(Self, Vec<Position>), Setback> {
        let transaction = begin(&mut client, schema).await?;
        let mut relations = Relations { present: prepare_schema(&transaction, schema).await?, own: BTreeSet::new() };
        let fence = "UPDATE _mirror SET writer = writer + 1, writer_pid = pg_backend_pid(), written_at = now() \
                     RETURNING writer, rebuilding, types, relations";
        let row = transaction.query_one(fence, &[]).await?;
        let (writer, was_rebuilding): (i64, bool) = (row.try_get(0)?, row.try_get(1)?);
        let (types, own): (Vec<String>, Vec<String>) = (row.try_get(2)?, row.try_get(3)?);
        let is_new = own.is_empty();
        relations.own.extend(own);

        let mut types: BTreeSet<String> = types.into_iter().chain(feed.types.iter().cloned()).collect();
        types.extend(BUILT_IN_TYPES.map(String::from));
        // A table of events that nobody maintains would keep erased data.
        let has_events = with_events || (relations.own.contains(EVENTS) && relations.present.contains(EVENTS));
        let tables = Table::all(&types, has_events);
        let is_complete = tables.iter().all(|table| {
            relations.present.contains(&table.name)
                && (!was_rebuilding || relations.present.contains(&table.twin().name))
        });
        relations.create_missing(&transaction, schema, &tables).await?;

        let parts: Vec<i32> = feed.parts.iter().map(|part| part.part).collect();
        let stored: BTreeSet<i32> = positions(&transaction).await?.iter().map(|position| position.part).collect();
        let starts_over = rebuild || !is_complete || stored != parts.iter().copied().collect::<BTreeSet<i32>>();
        if starts_over {
            start_over(&transaction, &parts, if is_new { &[] } else { tables.as_slice() }).await?;
        }
        let is_rebuilding = was_rebuilding || (starts_over && !is_new);
        let (all_types, own): (Vec<&String>, Vec<&String>) = (types.iter().collect(), relations.own.iter().collect());
        let record = "UPDATE _mirror SET rebuilding = $1, types = $2, relations = $3";
        transaction.execute(record, &[&is_rebuilding, &all_types, &own]).await?;
        let positions = positions(&transaction).await?;
        transaction.commit().await?;
        Ok((Self { client, schema: schema.to_owned(), writer, types, has_events, is_rebuilding }, positions))
    }
}

/// The names of tables, views and indexes in the schema.
struct Relations {
    present: BTreeSet<String>,
    /// Those that a mirror has created.
    own: BTreeSet<String>,
}

impl Relations {
    async fn create_missing(
        &mut self,
        transaction: &Transaction<'_>,
        schema: &str,
        tables: &[Table],
    ) -> Result<(), Setback> {
        let mut wanted: Vec<(&str, String)> =
            tables.iter().map(|table| (table.name.as_str(), table.create())).collect();
        wanted.extend(VIEWS.map(|(name, query)| (name, format!("CREATE VIEW {name} AS {query}"))));
        for (name, create) in wanted {
            if !self.present.contains(name) {
                transaction.batch_execute(&create).await?;
                self.own.insert(name.to_owned());
            } else if !self.own.contains(name) {
                let text = format!("{schema}.{name} exists, and no mirror has created it; name another --schema");
                return Err(Setback::refused(text));
            }
        }
        Ok(())
    }
}

/// Creates the schema and the mirror's own tables. Returns the names that the schema had.
async fn prepare_schema(transaction: &Transaction<'_>, schema: &str) -> Result<BTreeSet<String>, Setback> {
    let encoding: String = transaction.query_one("SELECT current_setting('server_encoding')", &[]).await?.try_get(0)?;
    if encoding != "UTF8" && encoding != "SQL_ASCII" {
        let text =
            format!("the database has the encoding {encoding}, which cannot hold all text; create one with UTF8");
        return Err(Setback::refused(text));
    }
    // `IF NOT EXISTS` fails if two mirrors create the same thing at once.
    transaction.execute("SELECT FROM pg_advisory_xact_lock(hashtext('quorate mirror ' || $1))", &[&schema]).await?;
    // It also needs the right to create schemas, even if this one exists.
    if transaction.execute("SELECT FROM pg_namespace WHERE nspname::text = $1", &[&schema]).await? == 0 {
        transaction.batch_execute(&format!("CREATE SCHEMA {}", quoted(schema))).await?;
    }
    if transaction.execute("SELECT WHERE has_schema_privilege($1::text, 'USAGE')", &[&schema]).await? == 0 {
        return Err(Setback::refused(format!("the user may not use the schema {schema}; make it the schema's owner")));
    }
    let list = "SELECT relname::text FROM pg_class JOIN pg_namespace AS n ON n.oid = relnamespace \
                WHERE nspname::text = $1";
    let rows = transaction.query(list, &[&schema]).await?;
    let present = rows.iter().map(|row| row.try_get(0)).collect::<Result<BTreeSet<String>, _>>()?;
    transaction.batch_execute(CREATE_BOOKKEEPING).await?;
    Ok(present)
}

/// Sets all cursors to the first load, and gives `tables` empty twins.
async fn start_over(transaction: &Transaction<'_>, parts: &[i32], tables: &[Table]) -> Result<(), Setback> {
    for table in tables {
        let twin = table.twin();
        transaction.batch_execute(&format!("DROP TABLE IF EXISTS {}; {}", quoted(&twin.name), twin.create())).await?;
    }
    transaction.batch_execute("DELETE FROM _cursors").await?;
    let insert = "INSERT INTO _cursors (part, cursor, in_snapshot, updated_at) \
                  SELECT unnest($1::int[]), $2::text, true, now()";
    transaction.execute(insert, &[&parts, &SNAPSHOT]).await?;
    Ok(())
}

async fn positions(transaction: &Transaction<'_>) -> Result<Vec<Position>, Setback> {
    let mut positions = Vec::new();
    for row in transaction.query("SELECT part, cursor, in_snapshot FROM _cursors ORDER BY part", &[]).await? {
        positions.push(Position { part: row.try_get(0)?, cursor: row.try_get(1)?, in_snapshot: row.try_get(2)? });
    }
    Ok(positions)
}
