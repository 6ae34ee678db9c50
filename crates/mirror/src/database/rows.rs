//! The statements that change rows. Each column is one array, so the number of parameters is fixed.

use crate::{
    batch::Batch,
    layout::{Table, quoted},
};
use tokio_postgres::{Client, Error, types::Type};

/// The parameters of [`execute`] as a table.
pub(super) const ROWS: &str = "unnest($1, $2, $3, $4, $5, $6, $7) AS r (type, id, part, number, event, at, data)";

/// The state of an entity, or one of its events.
#[derive(Debug, Default)]
pub(super) struct Row {
    pub entity_type: String,
    pub id: String,
    pub part: i32,
    /// The version of a state, or the sequence of an event.
    pub number: i64,
    pub event: String,
    pub at: Option<String>,
    pub data: String,
}

/// The changes of one table.
pub(super) struct Changes {
    pub table: Table,
    /// They go into the table's twin.
    pub is_rebuilding: bool,
    /// The entities whose rows are deleted first.
    pub removed: Vec<Row>,
    pub stored: Vec<Row>,
}

impl Row {
    /// A row that only names its entity.
    pub fn named(entity_type: &str, id: &str) -> Self {
        Self { entity_type: entity_type.into(), id: id.into(), ..Self::default() }
    }
}

impl Changes {
    pub fn of(batch: Batch<'_>, with_events: bool, is_rebuilding: bool) -> Vec<Self> {
        let empty = |table| Self { table, is_rebuilding, removed: Vec::new(), stored: Vec::new() };
        let (mut all, mut events) = (Vec::new(), empty(Table::events()));
        for (entity_type, entities) in batch.types {
            let mut states = empty(Table::of_type(entity_type));
            for (id, entity) in entities {
                let (named, part) = (|| Row::named(entity_type, &id), entity.part);
                match entity.row() {
                    Some((number, data)) => {
                        states.stored.push(Row { part, number, at: entity.last.at.clone(), data, ..named() });
                    }
                    None => states.removed.push(named()),
                }
                events.removed.extend(entity.forgets_events.then(named));
                for (number, event) in entity.events {
                    let at = event.at.map(String::from);
                    events.stored.push(Row { number, event: event.name, at, data: event.data, ..named() });
                }
            }
            all.push(states);
        }
        all.extend(with_events.then_some(events));
        all
    }

    pub async fn write(&self, client: &Client) -> Result<(), Error> {
        for (statement, rows) in [(self.delete(), &self.removed), (self.upsert(), &self.stored)] {
            if !rows.is_empty() {
                execute(client, &statement, &rows.iter().collect::<Vec<_>>()).await?;
            }
        }
        Ok(())
    }

    pub fn upsert(&self) -> String {
        let (values, conflict) = match self.table.has_events() {
            true => (
                "type, id, number, event",
                "(type, id, sequence) DO UPDATE SET event = excluded.event, at = excluded.at",
            ),
            false => (
                "id, part, number",
                "(id) DO UPDATE SET part = excluded.part, version = excluded.version, updated_at = excluded.updated_at",
            ),
        };
        format!(
            "INSERT INTO {} ({}) SELECT {values}, coalesce(at::timestamptz, now()), data::jsonb FROM {ROWS} \
             ON CONFLICT {conflict}, data = excluded.data",
            self.target(),
            self.table.columns
        )
    }

    pub fn delete(&self) -> String {
        format!("DELETE FROM {} AS t USING {ROWS} WHERE {}", self.target(), self.same_entity())
    }

    /// The statement that removes the data of rows, and keeps their keys.
    pub fn blank(&self) -> String {
        format!("UPDATE {} AS t SET data = 'null' FROM {ROWS} WHERE {}", self.target(), self.same_entity())
    }

    fn target(&self) -> String {
        if self.is_rebuilding { quoted(&self.table.twin().name) } else { quoted(&self.table.name) }
    }

    fn same_entity(&self) -> &'static str {
        if self.table.has_events() { "t.type = r.type AND t.id = r.id" } else { "t.id = r.id" }
    }
}

/// Runs a statement that reads [`ROWS`]. It must be in a transaction, so that a pool keeps the server connection.
pub(super) async fn execute(client: &Client, statement: &str, rows: &[&Row]) -> Result<u64, Error> {
    const TEXTS: Type = Type::TEXT_ARRAY;
    fn column<'a, T>(rows: &[&'a Row], value: impl Fn(&'a Row) -> T) -> Vec<T> {
        rows.iter().map(|row| value(row)).collect()
    }
    // The statement is prepared in a request of its own. Otherwise the server would not count the time in which the
    // rows arrive as idle, and would keep the locks of a mirror that is cut off halfway.
    let types = [TEXTS, TEXTS, Type::INT4_ARRAY, Type::INT8_ARRAY, TEXTS, TEXTS, TEXTS];
    let statement = client.prepare_typed(statement, &types).await?;
    let (entity_types, ids) = (column(rows, |row| &row.entity_type), column(rows, |row| &row.id));
    let (parts, numbers) = (column(rows, |row| row.part), column(rows, |row| row.number));
    let (events, times, data) =
        (column(rows, |row| &row.event), column(rows, |row| &row.at), column(rows, |row| &row.data));
    client.execute(&statement, &[&entity_types, &ids, &parts, &numbers, &events, &times, &data]).await
}
