//! Writes the entities of one type. Each column is one array, so a statement has a few parameters for any number of rows.

use crate::{
    batch::Entity,
    error::Setback,
    layout::{Table, quoted},
};
use std::collections::BTreeMap;
use tokio_postgres::Transaction;

pub(super) async fn write_states(
    transaction: &Transaction<'_>,
    table: &Table,
    entities: &BTreeMap<String, Entity<'_>>,
) -> Result<(), Setback> {
    let (name, columns) = (quoted(&table.name), table.columns);
    let (mut gone, mut ids, mut parts) = (Vec::new(), Vec::new(), Vec::new());
    let (mut versions, mut times, mut states) = (Vec::new(), Vec::new(), Vec::new());
    for (id, entity) in entities {
        let Some((version, state)) = entity.row() else {
            gone.push(id.as_str());
            continue;
        };
        ids.push(id.as_str());
        parts.push(entity.part);
        versions.push(version);
        times.push(entity.last.at.as_deref());
        states.push(state);
    }
    if !gone.is_empty() {
        let delete = format!("DELETE FROM {name} WHERE id = ANY ($1::text[])");
        transaction.execute(delete.as_str(), &[&gone]).await?;
    }
    if !ids.is_empty() {
        let upsert = format!(
            "INSERT INTO {name} ({columns})
             SELECT id, part, version, coalesce(at::timestamptz, now()), data::jsonb
             FROM unnest($1::text[], $2::int[], $3::bigint[], $4::text[], $5::text[]) AS r (id, part, version, at, data)
             ON CONFLICT (id) DO UPDATE
             SET part = excluded.part, version = excluded.version, updated_at = excluded.updated_at, data = excluded.data"
        );
        transaction.execute(upsert.as_str(), &[&ids, &parts, &versions, &times, &states]).await?;
    }
    Ok(())
}

pub(super) async fn write_events(
    transaction: &Transaction<'_>,
    table: &Table,
    entity_type: &str,
    entities: &BTreeMap<String, Entity<'_>>,
) -> Result<(), Setback> {
    let (name, columns) = (quoted(&table.name), table.columns);
    let (mut forgotten, mut ids, mut sequences) = (Vec::new(), Vec::new(), Vec::new());
    let (mut names, mut times, mut data) = (Vec::new(), Vec::new(), Vec::new());
    for (id, entity) in entities {
        if entity.forgets_events {
            forgotten.push(id.as_str());
        }
        for (sequence, event) in &entity.events {
            ids.push(id.as_str());
            sequences.push(*sequence);
            names.push(event.name.as_str());
            times.push(event.at);
            data.push(event.data.as_str());
        }
    }
    if !forgotten.is_empty() {
        let delete = format!("DELETE FROM {name} WHERE type = $1::text AND id = ANY ($2::text[])");
        transaction.execute(delete.as_str(), &[&entity_type, &forgotten]).await?;
    }
    if !ids.is_empty() {
        let insert = format!(
            "INSERT INTO {name} ({columns})
             SELECT $1::text, id, sequence, event, coalesce(at::timestamptz, now()), data::jsonb
             FROM unnest($2::text[], $3::bigint[], $4::text[], $5::text[], $6::text[]) AS r (id, sequence, event, at, data)
             ON CONFLICT (type, id, sequence) DO UPDATE SET event = excluded.event, at = excluded.at, data = excluded.data"
        );
        transaction.execute(insert.as_str(), &[&entity_type, &ids, &sequences, &names, &times, &data]).await?;
    }
    Ok(())
}
