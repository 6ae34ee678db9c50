//! The format of a backup, and how its header states it.
//!
//! | format | `format` in the header | `state_format` in the header | chunks |
//! |---|---|---|---|
//! | 1 | absent | 1 | in sections `P` |
//! | 2 | absent, or 2 | 1 | in sections `B` |
//! | 3 and later | its number | its number | in sections `B` |
//!
//! Builds of format 2 ignore `format`, and refuse a `state_format` above 1 as newer.

use super::{BackupHeader, annex::Annex};
use serde_json::Value;

/// The newest format of a backup that this build reads and writes. It is also that of data directories.
pub const STATE_FORMAT: u16 = quorate_storage::FORMAT;

/// The reason why a header was not read.
pub(super) enum Refusal {
    /// It has a newer format. The text names the format and the steps to take.
    Newer(String),
    Unreadable(serde_json::Error),
}

pub(super) fn encode_header(header: &BackupHeader, annex: &Annex) -> serde_json::Result<Vec<u8>> {
    let mut json = serde_json::to_value(header)?;
    if !annex.is_empty() {
        json["annex"] = serde_json::to_value(annex)?;
    }
    let format = header.state_format.max(2);
    json["format"] = format.into();
    json["state_format"] = if format == 2 { 1 } else { format }.into();
    serde_json::to_vec(&json)
}

/// Reads a header. Its `state_format` is the format, or 1 if only the chunks can tell format 1 from format 2.
pub(super) fn decode_header(body: &[u8]) -> Result<(BackupHeader, Annex), Refusal> {
    let mut json: Value = serde_json::from_slice(body).map_err(Refusal::Unreadable)?;
    // The format comes first: a newer header may have other fields.
    if let Some(format) = json["format"].as_u64().max(json["state_format"].as_u64()) {
        if format > STATE_FORMAT.into() {
            return Err(Refusal::Newer(newer(&format!("format {format}"), json["version"].as_str())));
        }
        json["state_format"] = format.into();
    }
    // In format 1, effects kept their shards and numbers when they were restored.
    for head in json.get_mut("shards").and_then(Value::as_array_mut).into_iter().flatten() {
        let shard = head["shard"].clone();
        let origins = head.get_mut("origins").and_then(Value::as_array_mut).into_iter().flatten();
        for origin in origins.filter_map(Value::as_object_mut) {
            origin.entry("shard").or_insert_with(|| shard.clone());
            origin.entry("offset").or_insert_with(|| 0.into());
        }
    }
    let annex = json.get_mut("annex").map(|annex| serde_json::from_value(annex.take()));
    let annex = annex.transpose().map_err(Refusal::Unreadable)?.unwrap_or_default();
    Ok((serde_json::from_value(json).map_err(Refusal::Unreadable)?, annex))
}

/// The format of a backup with neither a stated format nor chunks. Only format 1 wrote stock events in version 2. An
/// empty backup without the shop is the same file in both formats.
pub(super) fn of_empty(header: &BackupHeader) -> u16 {
    if header.entity_types.get("stock").is_some_and(|stock| stock.event == 2) { 1 } else { 2 }
}

pub(super) fn newer(format: &str, version: Option<&str>) -> String {
    let writer = version.map_or_else(|| "the build that wrote it".to_owned(), |version| format!("version {version}"));
    format!(
        "the backup has {format}, which is newer than this build's format {STATE_FORMAT}; restore it with \
         {writer} or a later one"
    )
}
