//! Writes around the rows that PostgreSQL refuses, for example because of a user's index, constraint or trigger.
//! The refused transaction is repeated with savepoints, and its batch is halved until the refused rows are found.
//!
//! The earlier version of a refused row is removed, because the change may be an erasure. The table `_set_aside` names
//! the row and the reason. It never has the row's data, so no erasure has to reach it.

use super::rows::{Changes, ROWS, Row, execute};
use crate::error::lasting_refusal;
use std::fmt;
use tokio_postgres::{Client, Error, error::DbError, types::Type};

/// A deferred constraint would refuse the commit, where no row can be blamed.
pub(super) const CHECK_AT_ONCE: &str = "SET CONSTRAINTS ALL IMMEDIATE";

/// A row of `_set_aside`.
pub(super) struct SetAside {
    table: String,
    entity_type: String,
    id: String,
    /// 0 unless it is one event.
    sequence: i64,
    reason: String,
    /// PostgreSQL has refused to delete the earlier row, and to blank it.
    has_old_data: bool,
}

type Refusals<'a> = Vec<(&'a Row, String)>;

impl fmt::Display for SetAside {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?} in the table {}: {}", self.entity_type, self.id, self.table, self.reason)?;
        if self.has_old_data {
            f.write_str("; PostgreSQL also refuses to remove its old data, which stays in the copy")?;
        }
        Ok(())
    }
}

/// Applies all changes that PostgreSQL accepts, and records the others.
pub(super) async fn write_around_refusals(client: &Client, changes: &Changes) -> Result<Vec<SetAside>, Error> {
    forget(client, changes).await?;
    let mut set_aside = remove(client, changes, changes.removed.iter().collect()).await?;
    let refused = isolate(client, &changes.upsert(), changes.stored.iter().collect()).await?;
    let refused: Vec<&Row> = refused.into_iter().map(|(row, _)| row).collect();
    let has_events = changes.table.has_events();
    let kept = if has_events { Vec::new() } else { remove(client, changes, refused.clone()).await? };
    // A unique index may accept a row now that the others have changed.
    for (row, reason) in isolate(client, &changes.upsert(), refused).await? {
        let has_old_data = kept.iter().any(|old| old.id == row.id && old.has_old_data);
        let sequence = if has_events { row.number } else { 0 };
        set_aside.push(SetAside { sequence, has_old_data, ..entry(changes, row, reason) });
    }
    for row in &set_aside {
        record(client, row).await?;
    }
    Ok(set_aside)
}

/// Deletes the entries that the changes make obsolete, and returns their number.
pub(super) async fn forget(client: &Client, changes: &Changes) -> Result<u64, Error> {
    let replaced = changes.stored.iter().filter(|_| !changes.table.has_events());
    let named: Vec<Row> =
        changes.removed.iter().chain(replaced).map(|row| Row::named(&row.entity_type, &row.id)).collect();
    if named.is_empty() {
        return Ok(0);
    }
    let table = if changes.table.has_events() { "=" } else { "<>" };
    let delete = format!(
        "DELETE FROM _set_aside AS t USING {ROWS} WHERE t.table_name {table} 'events' AND t.type = r.type AND t.id = r.id"
    );
    execute(client, &delete, &named.iter().collect::<Vec<_>>()).await
}

/// Runs `work` in a savepoint. If PostgreSQL refuses it, this undoes it and returns the reason.
pub(super) async fn attempt<T>(
    client: &Client,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<Option<String>, Error> {
    client.batch_execute("SAVEPOINT attempt").await?;
    let Err(error) = work.await else { return client.batch_execute("RELEASE attempt").await.map(|()| None) };
    let Some(response) = lasting_refusal(&error) else { return Err(error) };
    client.batch_execute("ROLLBACK TO attempt; RELEASE attempt").await?;
    Ok(Some(reason(response)))
}

/// Deletes the rows of these entities. A row that must stay, as for a foreign key, loses its data instead.
async fn remove(client: &Client, changes: &Changes, entities: Vec<&Row>) -> Result<Vec<SetAside>, Error> {
    let mut kept = Vec::new();
    for (row, reason) in isolate(client, &changes.delete(), entities).await? {
        let has_old_data = attempt(client, execute(client, &changes.blank(), &[row])).await?.is_some();
        kept.push(SetAside { has_old_data, ..entry(changes, row, reason) });
    }
    Ok(kept)
}

/// Runs the statement for all rows that it accepts. It finds the others by halving.
async fn isolate<'a>(client: &Client, statement: &str, rows: Vec<&'a Row>) -> Result<Refusals<'a>, Error> {
    let mut refusals = Vec::new();
    if rows.is_empty() {
        return Ok(refusals);
    }
    // An error that needs no row, such as a missing column or privilege, ends the mirror.
    execute(client, statement, &[]).await?;
    let mut groups = vec![rows.as_slice()];
    while let Some(group) = groups.pop() {
        match (attempt(client, execute(client, statement, group)).await?, group) {
            (None, _) => {}
            (Some(reason), [row]) => refusals.push((*row, reason)),
            (Some(_), _) => {
                let (first, second) = group.split_at(group.len() / 2);
                groups.extend([second, first]);
            }
        }
    }
    Ok(refusals)
}

fn entry(changes: &Changes, row: &Row, reason: String) -> SetAside {
    let (table, entity_type, id) = (changes.table.name.clone(), row.entity_type.clone(), row.id.clone());
    SetAside { table, entity_type, id, sequence: 0, reason, has_old_data: false }
}

async fn record(client: &Client, row: &SetAside) -> Result<u64, Error> {
    let insert = "INSERT INTO _set_aside (table_name, type, id, sequence, reason, has_old_data, at) \
                  VALUES ($1, $2, $3, $4, $5, $6, now()) ON CONFLICT DO NOTHING";
    let SetAside { table, entity_type, id, sequence, reason, has_old_data } = row;
    const TEXT: Type = Type::TEXT;
    client
        .execute_typed(
            insert,
            &[
                (table, TEXT),
                (entity_type, TEXT),
                (id, TEXT),
                (sequence, Type::INT8),
                (reason, TEXT),
                (has_old_data, Type::BOOL),
            ],
        )
        .await
}

/// Describes a refusal without the row's data. The messages about constraints and limits only name objects. Those
/// about values quote the value after their first words, and those of triggers can have anything.
fn reason(response: &DbError) -> String {
    let (code, message) = (response.code().code(), response.message());
    let is_raised = response.routine() == Some("exec_stmt_raise");
    let text = match code.get(..2) {
        Some("23" | "54") if !is_raised => message,
        Some("22") if !is_raised => message.split([':', '"']).next().unwrap_or_default().trim(),
        _ => "a trigger, a policy or a function has refused it, and PostgreSQL's log has the message",
    };
    format!("{text} (SQLSTATE {code})")
}
