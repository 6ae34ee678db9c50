//! The first transaction of a session: it fences other mirrors, creates what is missing, and reads the cursors.
//!
//! The fence is a counter in the database. A session's advisory lock would stay with a mirror that is frozen, and does
//! not work through a connection pool.

use super::{Database, begin, upgrade};
use crate::{
    destination::Connection,
    error::Setback,
    feed::{Description, SNAPSHOT},
    indexes,
    layout::{BUILT_IN_TYPES, CREATE_BOOKKEEPING, EVENTS, Table, VIEWS, quoted},
    progress::Progress,
    reader::Position,
    run::Options,
};
use std::{collections::BTreeSet, time::Instant};
use tokio_postgres::{Client, types::Type};

impl Database {
    /// Makes this session the writer. A rebuild begins if `rebuild` is set, or if a table or a cursor is missing.
    pub async fn take_over(
        connection: Connection,
        options: &Options,
        feed: &Description,
        rebuild: bool,
        progress: &mut Progress<'_>,
    ) -> Result<(Self, Vec<Position>), Setback> {
        let (client, schema) = (&connection.client, options.schema.as_str());
        begin(&connection, schema, progress).await?;
        let mut relations = Relations { present: prepare_schema(client, schema).await?, own: BTreeSet::new() };
        let fence = "UPDATE _mirror SET writer = writer + 1, writer_pid = $1, written_at = now() \
                     RETURNING writer, rebuilding, types, relations";
        let row = client.query_typed_one(fence, &[(&connection.pid, Type::INT4)]).await?;
        let (writer, was_rebuilding): (i64, bool) = (row.try_get(0)?, row.try_get(1)?);
        let (types, own): (Vec<String>, Vec<String>) = (row.try_get(2)?, row.try_get(3)?);
        let is_new = own.is_empty();
        relations.own.extend(own);

        let mut types: BTreeSet<String> = types.into_iter().chain(feed.types.iter().cloned()).collect();
        types.extend(BUILT_IN_TYPES.map(String::from));
        // A table of events that nobody maintains would keep erased data.
        let has_events = options.events || (relations.own.contains(EVENTS) && relations.present.contains(EVENTS));
        let tables = Table::all(&types, has_events);
        let is_complete = tables.iter().all(|table| {
            relations.present.contains(&table.name)
                && (!was_rebuilding || relations.present.contains(&table.twin().name))
        });
        relations.create_missing(client, schema, &tables).await?;

        let parts: Vec<i32> = feed.parts.iter().map(|part| part.part).collect();
        let stored: BTreeSet<i32> = positions(client).await?.iter().map(|position| position.part).collect();
        let starts_over = rebuild || !is_complete || stored != parts.iter().copied().collect::<BTreeSet<i32>>();
        if starts_over {
            start_over(client, &parts, if is_new { &[] } else { tables.as_slice() }).await?;
        }
        let is_rebuilding = was_rebuilding || (starts_over && !is_new);
        let (all_types, own): (Vec<&String>, Vec<&String>) = (types.iter().collect(), relations.own.iter().collect());
        let record = "UPDATE _mirror SET rebuilding = $1, types = $2, relations = $3";
        client
            .execute_typed(
                record,
                &[(&is_rebuilding, Type::BOOL), (&all_types, Type::TEXT_ARRAY), (&own, Type::TEXT_ARRAY)],
            )
            .await?;
        let positions = positions(client).await?;
        let (schema, upgrade_at) = (schema.to_owned(), Some(Instant::now()));
        let database = Self { connection, schema, writer, types, has_events, is_rebuilding, upgrade_at };
        database.commit_and_count(&[], progress).await?;
        Ok((database, positions))
    }
}

/// The names of tables, views and indexes in the schema.
struct Relations {
    present: BTreeSet<String>,
    /// Those that a mirror has created.
    own: BTreeSet<String>,
}

impl Relations {
    async fn create_missing(&mut self, client: &Client, schema: &str, tables: &[Table]) -> Result<(), Setback> {
        let mut wanted: Vec<(&str, String)> =
            tables.iter().map(|table| (table.name.as_str(), table.create())).collect();
        let is_stored = upgrade::has_columns(client).await?;
        wanted.extend(
            VIEWS.map(|(name, query)| (name, format!("CREATE VIEW {name} AS {}", indexes::view(query, is_stored)))),
        );
        for (name, create) in wanted {
            if !self.present.contains(name) {
                client.batch_execute(&create).await?;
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
async fn prepare_schema(client: &Client, schema: &str) -> Result<BTreeSet<String>, Setback> {
    let encoding: String =
        client.query_typed_one("SELECT current_setting('server_encoding')", &[]).await?.try_get(0)?;
    if encoding != "UTF8" && encoding != "SQL_ASCII" {
        let text =
            format!("the database has the encoding {encoding}, which cannot hold all text; create one with UTF8");
        return Err(Setback::refused(text));
    }
    // `IF NOT EXISTS` fails if two mirrors create the same thing at once.
    client
        .execute_typed("SELECT FROM pg_advisory_xact_lock(hashtext('quorate mirror ' || $1))", &[(&schema, Type::TEXT)])
        .await?;
    // It also needs the right to create schemas, even if this one exists.
    if client.execute_typed("SELECT FROM pg_namespace WHERE nspname::text = $1", &[(&schema, Type::TEXT)]).await? == 0 {
        client.batch_execute(&format!("CREATE SCHEMA {}", quoted(schema))).await?;
    }
    if client.execute_typed("SELECT WHERE has_schema_privilege($1::text, 'USAGE')", &[(&schema, Type::TEXT)]).await?
        == 0
    {
        return Err(Setback::refused(format!("the user may not use the schema {schema}; make it the schema's owner")));
    }
    let list = "SELECT relname::text FROM pg_class JOIN pg_namespace AS n ON n.oid = relnamespace \
                WHERE nspname::text = $1";
    let rows = client.query_typed(list, &[(&schema, Type::TEXT)]).await?;
    let present = rows.iter().map(|row| row.try_get(0)).collect::<Result<BTreeSet<String>, _>>()?;
    client.batch_execute(CREATE_BOOKKEEPING).await?;
    // PostgreSQL updates a published table only if it can identify its rows, and this one has no primary key.
    let lacks_identity = "SELECT FROM pg_class WHERE oid = '_mirror'::regclass AND relreplident = 'd' \
                          AND pg_has_role(relowner, 'USAGE')";
    if client.execute_typed(lacks_identity, &[]).await? > 0 {
        client.batch_execute("ALTER TABLE _mirror REPLICA IDENTITY FULL").await?;
    }
    Ok(present)
}

/// Sets all cursors to the first load, and gives `tables` empty twins.
async fn start_over(client: &Client, parts: &[i32], tables: &[Table]) -> Result<(), Setback> {
    for table in tables {
        let twin = table.twin();
        client.batch_execute(&format!("DROP TABLE IF EXISTS {}; {}", quoted(&twin.name), twin.create())).await?;
    }
    client.batch_execute("DELETE FROM _cursors; DELETE FROM _set_aside").await?;
    let insert = "INSERT INTO _cursors (part, cursor, in_snapshot, updated_at) \
                  SELECT unnest($1::int[]), $2::text, true, now()";
    client.execute_typed(insert, &[(&parts, Type::INT4_ARRAY), (&SNAPSHOT, Type::TEXT)]).await?;
    Ok(())
}

async fn positions(client: &Client) -> Result<Vec<Position>, Setback> {
    let mut positions = Vec::new();
    for row in client.query_typed("SELECT part, cursor, in_snapshot FROM _cursors ORDER BY part", &[]).await? {
        positions.push(Position { part: row.try_get(0)?, cursor: row.try_get(1)?, in_snapshot: row.try_get(2)? });
    }
    Ok(positions)
}
