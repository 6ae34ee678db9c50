//! The tables and views of the copy. Their names have no schema, because each transaction sets its `search_path`.
//!
//! The tables hold the API's JSON, and views turn it into columns. So a new field needs no migration.

use std::collections::BTreeSet;

pub(crate) const EVENTS: &str = "events";
/// The views need the tables of these types, published or not.
pub(crate) const BUILT_IN_TYPES: [&str; 4] = ["document", "order", "payment", "stock"];

/// [`crate::indexes::view`] fills in `{order}` and `{payment}`.
pub(crate) const VIEWS: [(&str, &str); 6] = [
    ("orders", include_str!("views/orders.sql")),
    ("order_items", include_str!("views/order_items.sql")),
    ("payments", include_str!("views/payments.sql")),
    ("refunds", include_str!("views/refunds.sql")),
    ("stock", include_str!("views/stock.sql")),
    ("documents", include_str!("views/documents.sql")),
];

/// `_mirror` has one row. `writer` counts the sessions, and only the last one may write. `relations` are the tables
/// and views that mirrors have created; all others in the schema belong to somebody else. `writer_pid` is null if
/// the writer is behind a pool, and 0 if it has ended.
pub(crate) const CREATE_BOOKKEEPING: &str = "
    CREATE TABLE IF NOT EXISTS _mirror (
        writer bigint NOT NULL, writer_pid int, written_at timestamptz,
        rebuilding boolean NOT NULL, types text[] NOT NULL, relations text[] NOT NULL);
    INSERT INTO _mirror SELECT 0, NULL, NULL, false, '{}', '{}' WHERE NOT EXISTS (SELECT FROM _mirror);
    CREATE TABLE IF NOT EXISTS _cursors (
        part int PRIMARY KEY, cursor text NOT NULL, behind_ms bigint,
        in_snapshot boolean NOT NULL, updated_at timestamptz NOT NULL);
    CREATE TABLE IF NOT EXISTS _set_aside (
        table_name text, type text, id text, sequence bigint, reason text NOT NULL, has_old_data boolean NOT NULL,
        at timestamptz NOT NULL, PRIMARY KEY (table_name, type, id, sequence))";

const STATE_COLUMNS: &str = "id, part, version, updated_at, data";
const STATE_DEFINITION: &str = "id text PRIMARY KEY, part int NOT NULL, version bigint NOT NULL, updated_at timestamptz NOT NULL, data jsonb NOT NULL";
const EVENT_COLUMNS: &str = "type, id, sequence, event, at, data";
const EVENT_DEFINITION: &str = "type text, id text, sequence bigint, event text NOT NULL, at timestamptz NOT NULL, \
    data jsonb NOT NULL, PRIMARY KEY (type, id, sequence)";

/// A table of the copy. During a rebuild it has a twin, which gets the new rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Table {
    pub name: String,
    pub columns: &'static str,
    definition: &'static str,
}

impl Table {
    /// The table of a type has the type's name, with `_data` if a view or another table could have that name.
    pub fn of_type(entity_type: &str) -> Self {
        let is_taken = entity_type == EVENTS
            || entity_type.starts_with('_')
            || entity_type.ends_with("_data")
            || VIEWS.iter().any(|(view, _)| *view == entity_type);
        let name = if is_taken { format!("{entity_type}_data") } else { entity_type.to_owned() };
        Self { name, columns: STATE_COLUMNS, definition: STATE_DEFINITION }
    }

    pub fn events() -> Self {
        Self { name: EVENTS.into(), columns: EVENT_COLUMNS, definition: EVENT_DEFINITION }
    }

    pub fn all(types: &BTreeSet<String>, with_events: bool) -> Vec<Self> {
        types.iter().map(|name| Self::of_type(name)).chain(with_events.then(Self::events)).collect()
    }

    pub fn has_events(&self) -> bool {
        self.columns == EVENT_COLUMNS
    }

    pub fn twin(&self) -> Self {
        Self { name: format!("_new_{}", self.name), ..self.clone() }
    }

    pub fn create(&self) -> String {
        format!("CREATE TABLE {} ({});", quoted(&self.name), self.definition)
    }

    /// Moves the twin's rows into the table. Renaming the twin would lose the grants, indexes and views that people
    /// have added, and would wait for their queries.
    pub fn switch(&self) -> String {
        let (table, twin, columns) = (quoted(&self.name), quoted(&self.twin().name), self.columns);
        format!("DELETE FROM {table}; INSERT INTO {table} ({columns}) SELECT {columns} FROM {twin}; DROP TABLE {twin};")
    }
}

/// A name as SQL.
pub(crate) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_type_gets_the_name_of_a_view_or_of_another_table() {
        let names = ["order", "stock", "stock_data", "orders", "events"].map(|name| Table::of_type(name).name);
        assert_eq!(names, ["order", "stock_data", "stock_data_data", "orders_data", "events_data"]);
    }
}
