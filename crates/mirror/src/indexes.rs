//! The generated columns and the indexes that make the views fast.
//!
//! An index on an expression would serve a range of times, but PostgreSQL would still read the JSON of every row that
//! it finds. With columns in the index, it sums over all payments without reading their table.

use crate::layout::quoted;

/// PostgreSQL has generated columns from this version on.
pub(crate) const VERSION_MIN: i32 = 12;

/// The name, the type and the value of a generated column. The value is text, or has that type.
type Column = (&'static str, &'static str, &'static str);

/// The tables that have generated columns.
pub(crate) const COLUMNS: [(&str, &[Column]); 2] = [
    (
        "order",
        &[
            ("_created_at", "timestamptz", "data->>'created_at'"),
            ("_customer_id", "text", "data->>'customer_id'"),
            ("_payment_id", "text", "data->>'payment_id'"),
            ("_payment_status", "text", "data->>'payment_status'"),
            ("_currency", "text", "data->>'currency'"),
            ("_total", "bigint", "data->'total'->>'amount'"),
            ("_refunded", "bigint", "data->'refunded'->>'amount'"),
        ],
    ),
    (
        "payment",
        &[
            ("_created_at", "timestamptz", "data->>'created_at'"),
            ("_currency", "text", "data->'amount'->>'currency'"),
            ("_captured", "bigint", "data->'captured'->>'amount'"),
            ("_refunded", "bigint", "data->'refunded'->>'amount'"),
            ("_has_refunds", "boolean", "data->'refunds' <> '[]'"),
        ],
    ),
];

pub(crate) const INDEXES: [(&str, &str); 4] = [
    ("_order_by_time", r#""order" (_created_at)"#),
    (
        "_order_by_customer",
        r#""order" (_customer_id, _currency) INCLUDE (_payment_id, _payment_status, _total, _refunded)"#,
    ),
    ("_payment_by_time", "payment (_created_at) INCLUDE (id, _currency, _captured, _refunded)"),
    ("_payment_with_refunds", "payment (_created_at) WHERE _has_refunds"),
];

/// PostgreSQL has statistics on expressions from this version on.
pub(crate) const STATISTICS_VERSION_MIN: i32 = 14;

/// Without this, PostgreSQL expects as many days as payments. For a sum by day, it then sorts all payments on disk.
pub(crate) const CREATE_STATISTICS: &str =
    "CREATE STATISTICS IF NOT EXISTS _payment_days ON (_created_at::date) FROM payment";

/// A cast to a time is not immutable, unless the text has a date and a zone. The functions return null for other
/// values, because an app's own type may be named `order` or `payment` and have any JSON.
const CREATE_FUNCTIONS: &str = r"
    CREATE OR REPLACE FUNCTION _to_timestamptz(text) RETURNS timestamptz LANGUAGE plpgsql IMMUTABLE STRICT AS $$
    BEGIN
        RETURN CASE WHEN $1 LIKE '____-__-__T%Z' OR $1 SIMILAR TO '____-__-__T%[+-]__:__' THEN $1::timestamptz END;
    EXCEPTION WHEN data_exception THEN RETURN NULL;
    END $$;
    CREATE OR REPLACE FUNCTION _to_bigint(text) RETURNS bigint LANGUAGE plpgsql IMMUTABLE STRICT AS $$
    BEGIN
        RETURN $1::bigint;
    EXCEPTION WHEN data_exception THEN RETURN NULL;
    END $$;";

/// Fills in the tables of a view's query. Unless the columns are stored, a subquery computes them.
pub(crate) fn view(query: &str, is_stored: bool) -> String {
    COLUMNS.iter().fold(query.to_owned(), |query, (table, columns)| {
        let computed: Vec<_> =
            columns.iter().map(|(name, kind, value)| format!("({value})::{kind} AS {name}")).collect();
        let source = match is_stored {
            true => quoted(table),
            false => format!("(SELECT id, version, data, {} FROM {})", computed.join(", "), quoted(table)),
        };
        query.replace(&format!("{{{table}}}"), &source)
    })
}

/// The statements that add the missing columns. They rewrite each table once.
pub(crate) fn add_columns() -> String {
    let mut statements = CREATE_FUNCTIONS.to_owned();
    for (table, columns) in COLUMNS {
        let additions = columns.iter().map(|(name, kind, value)| {
            let function =
                if matches!(*kind, "timestamptz" | "bigint") { format!("_to_{kind}") } else { String::new() };
            format!("ADD IF NOT EXISTS {name} {kind} GENERATED ALWAYS AS ({function}({value})) STORED")
        });
        statements += &format!("ALTER TABLE {} {};", quoted(table), additions.collect::<Vec<_>>().join(", "));
    }
    statements
}
