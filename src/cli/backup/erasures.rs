//! Requests the repetition of each erasure that a restored backup lacks, and waits for it.
//!
//! The cluster begins those in its own `backup.to` by itself. The command can also read other stores.

use super::{
    Failure, go_on,
    source::{Source, open_store},
};
use crate::cli::{
    operator::{accept, failure, get},
    output,
};
use quorate_backup::{Erased, Error};
use quorate_client::node::{Client, segment};
use quorate_runtime::cluster::backup::BackupHeader;
use serde_json::Value;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

const ERASURES: &str = "/admin/v1/erasures";
const RECORDS: &str = "/admin/v1/restore/erasures";
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Time for the orders that were in progress during the backup to settle.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The new ids of each repeated erasure, by its old id. Each record of an erasure gets its own id.
pub(super) type Repeated = BTreeMap<String, Vec<String>>;

/// The records that the backup may lack, from its own store and the `named` one. Without either, they come from the
/// cluster's store. `None` if no store is known to belong to the backup.
pub(super) async fn read(
    client: &Client,
    source: &Source,
    named: Option<&str>,
    backup: &BackupHeader,
) -> Result<Option<Vec<Erased>>, Failure> {
    let own = match source {
        Source::Store { store, .. } => Some(store.clone()),
        Source::File(_) if named.is_none() => {
            let needed = Erased::after(of_cluster(client).await?, backup);
            return Ok((!needed.is_empty()).then_some(needed));
        }
        Source::File(_) => None,
    };
    let mut found: Option<Vec<Erased>> = None;
    for store in own.into_iter().chain(named.map(open_store).transpose()?) {
        found.get_or_insert_default().extend(store.erasures_after(backup).await.map_err(unreadable)?);
    }
    Ok(found)
}

/// The node reads its own store, which this machine may not reach. A program without erasures has no records.
async fn of_cluster(client: &Client) -> Result<Vec<Erased>, Failure> {
    let response = client.get(RECORDS).await.map_err(|error| failure(&error))?;
    if response.status == 404 {
        return Ok(Vec::new());
    }
    let mut answer = match accept(&client.url(), RECORDS, &response) {
        Err(refusal) if response.status == 409 => return Err(unreadable_records(&refusal)),
        answer => answer?,
    };
    let records = answer.get_mut("data").map(Value::take).unwrap_or_default();
    serde_json::from_value(records).map_err(|error| unreadable_records(&error))
}

/// Returns the erasures that the cluster lacked. Waits for each at most `timeout`.
pub(super) async fn repeat(client: &Client, records: &[Erased], timeout: Duration) -> Result<Repeated, Failure> {
    let mut repeated = Repeated::new();
    let mut waiting = Vec::new();
    let settled_by = Instant::now() + SETTLE_TIMEOUT.min(timeout);
    for erased in records {
        let began = Instant::now();
        // The erased people are back until this has succeeded, so a change of an owner must not end the command.
        let erasure = loop {
            match repeat_one(client, erased, timeout, settled_by).await {
                Ok(erasure) => break erasure,
                Err(Failure::Unavailable(_)) if began.elapsed() < timeout => tokio::time::sleep(RETRY_PAUSE).await,
                Err(failure) => return Err(incomplete(&erased.erasure, failure)),
            }
        };
        if erasure["id"] == erased.erasure {
            for entity in waiting_entities(&erasure) {
                output::note(&format!("warning: erasure {} still waits for {entity}", erased.erasure));
            }
        } else {
            let id = erasure["id"].as_str().unwrap_or_default().to_owned();
            let ids = repeated.entry(erased.erasure.clone()).or_default();
            // Two stores may have the same record.
            if !ids.contains(&id) {
                ids.push(id);
            }
            waiting.extend(waiting_entities(&erasure));
        }
    }
    if waiting.is_empty() { Ok(repeated) } else { Err(still_open(&waiting)) }
}

/// Returns the erasure if the backup had it, and otherwise its repetition.
async fn repeat_one(
    client: &Client,
    erased: &Erased,
    timeout: Duration,
    settled_by: Instant,
) -> Result<Value, Failure> {
    let id = if knows(client, &erased.erasure).await? { erased.erasure.clone() } else { begin(client, erased).await? };
    wait(client, &id, timeout, settled_by).await
}

async fn knows(client: &Client, id: &str) -> Result<bool, Failure> {
    let response = client.get(&path(id)).await.map_err(|error| failure(&error))?;
    match response.status {
        404 => Ok(false),
        _ => accept(&client.url(), &path(id), &response).map(|_| true),
    }
}

/// Returns the id of the repetition.
async fn begin(client: &Client, erased: &Erased) -> Result<String, Failure> {
    let repetition = crate::erasure::restored::repetition(erased);
    let key = repetition.key();
    let headers = [("idempotency-key", key.as_str())];
    let response = client.post(ERASURES, &repetition.request(), &headers).await.map_err(|error| failure(&error))?;
    let has_begun_before = response.json()["code"] == "idempotency-key-reused";
    if !has_begun_before {
        accept(&client.url(), ERASURES, &response)?;
    }
    Ok(repetition.id())
}

/// An erasure that is `waiting` has done all that it can, and goes on by itself.
async fn wait(client: &Client, id: &str, timeout: Duration, settled_by: Instant) -> Result<Value, Failure> {
    let began = Instant::now();
    loop {
        let erasure = get(client, &path(id)).await?;
        if erasure["status"] == "done" || (erasure["status"] == "waiting" && Instant::now() >= settled_by) {
            return Ok(erasure);
        }
        if began.elapsed() >= timeout {
            return Err(Failure::unavailable(format!("{id} is still running after {timeout:?}")));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn waiting_entities(erasure: &Value) -> impl Iterator<Item = String> {
    erasure["waiting_for"].as_array().into_iter().flatten().map(|entity| {
        let [entity_type, id, reason] = ["type", "id", "reason"].map(|name| entity[name].as_str().unwrap_or_default());
        format!("{entity_type} {id} ({reason})")
    })
}

/// The record does not say how these orders and payments have ended, so only a person can end them again.
fn still_open(entities: &[String]) -> Failure {
    Failure::operation(format!(
        "the backup is restored, but erased people are back in what was still open then: {}; cancel or settle these \
         before you let clients in, and their erasures finish by themselves",
        entities.join(", ")
    ))
}

fn path(id: &str) -> String {
    format!("{ERASURES}/{}", segment(id))
}

fn unreadable(error: Error) -> Failure {
    match error {
        Error::Empty { store } => Failure::usage(format!(
            "{store} has no backups and no erasures; nothing was sent: give --erasures the old cluster's `backup.to`"
        )),
        error => unreadable_records(&error),
    }
}

fn unreadable_records(error: &dyn std::fmt::Display) -> Failure {
    Failure::operation(format!(
        "the record of erasures cannot be read: {error}; nothing was sent, because erased people would be back: repair \
         it, or move a damaged file away and repeat its erasure after the restore"
    ))
}

fn incomplete(erasure: &str, failure: Failure) -> Failure {
    let text =
        format!("the backup is restored, but erasure {erasure} is not repeated, so keep clients away: {failure}");
    match failure {
        Failure::Unavailable(_) => go_on(Failure::unavailable(text)),
        _ => Failure::operation(text),
    }
}
