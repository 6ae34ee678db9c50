//! `quorate backup` and `quorate restore`: copy all data of a cluster to a file or a store, and back.
//!
//! ```text
//! backup    node ─▶ check section by section ─▶ FILE.part, synced ─▶ FILE, or a store (`quorate_backup`)
//! restore   FILE or store ─▶ check everything ─▶ send it from the beginning ─▶ node ─▶ repeat erasures ─▶ review
//! ```
//!
//! Invariants: FILE is always a complete backup; nothing of a damaged backup is sent.

mod choice;
mod erasures;
mod part;
mod review;
mod salvage;
mod source;

#[cfg(test)]
mod tests;

pub(super) use salvage::salvage;

use super::{
    Failure,
    args::{self, BackupCommand, BackupSource},
    operator::{accept, client, failure, new_key, refusal},
    output,
    table::Table,
    write,
};
use bytes::Bytes;
use bytesize::ByteSize;
use futures::{StreamExt as _, stream};
use part::Part;
use quorate_backup::{Added, Check, Contents, Entry, Store};
use quorate_client::node::{Answer, Client, Download, Error};
use quorate_http::time::rfc3339;
use quorate_runtime::{
    __private::StoreMark,
    cluster::backup::{BackupHeader, DamagedBackup},
};
use serde_json::{Value, json};
use source::Source;
use std::{
    fmt,
    path::Path,
    time::{Duration, Instant, UNIX_EPOCH},
};

const BACKUP: &str = "/admin/v1/backup";
const RESTORE: &str = "/admin/v1/restore";
/// The HTTP trailer in which a node names the cause of a failed backup.
const ERROR_TRAILER: &str = "quorate-backup-error";
/// Pause between two updates of the progress line.
const REDRAW_PAUSE: Duration = Duration::from_millis(250);

/// `quorate backup FILE|STORE`, `quorate backup list`, `quorate backup verify`, `quorate backup accept-store`
pub(super) async fn backup(args: &args::Backup) -> Result<(), Failure> {
    let to = match (&args.command, &args.to) {
        (Some(BackupCommand::List { store, json }), _) => return list(store, *json).await,
        (Some(BackupCommand::Verify { source, json }), _) => return verify(source, *json).await,
        (Some(BackupCommand::AcceptStore { operator }), _) => {
            let said = "the store in `backup.to` is accepted: its failure clears within about a minute";
            return accept_setting(operator, StoreMark::SETTING, said).await;
        }
        (None, Some(to)) => to,
        // clap has refused this.
        (None, None) => return Ok(()),
    };
    let summary = take(args, to).await?;
    match args.operator.json {
        true => output::answer(&summary.json().to_string()),
        false => summary.answer(&format!("{summary} in {to}")),
    }
}

async fn list(name: &str, json: bool) -> Result<(), Failure> {
    let entries = source::open_store(name)?.entries().await.map_err(|error| Failure::operation(error.to_string()))?;
    let taken_at = |entry: &Entry| {
        // In whole seconds, as in the name.
        let since = entry.stored.taken_at.duration_since(UNIX_EPOCH).unwrap_or_default();
        rfc3339(since.as_secs().saturating_mul(1000))
    };
    let cluster = |entry: &Entry| entry.lineage.as_ref().map(|lineage| lineage.cluster.to_string());
    if json {
        let item = |entry: &Entry| {
            let ancestors = entry.lineage.iter().flat_map(|lineage| lineage.ancestors.keys());
            json!({
                "name": entry.stored.name,
                "taken_at": taken_at(entry),
                "cluster": cluster(entry),
                "restored_from": ancestors.map(ToString::to_string).collect::<Vec<_>>(),
            })
        };
        return output::answer(&json!({"data": entries.iter().map(item).collect::<Vec<_>>()}).to_string());
    }
    let mut table = Table::new(&["NAME", "TAKEN AT", "CLUSTER"]);
    for entry in &entries {
        table.row(vec![entry.stored.name.clone(), taken_at(entry), cluster(entry).unwrap_or("unreadable".into())]);
    }
    output::answer(table.render().trim_end())
}

/// Checks each backup that a restore could choose. In JSON, those after the first are in `others`.
async fn verify(source: &BackupSource, json: bool) -> Result<(), Failure> {
    let mut checked = Vec::new();
    for source in Source::candidates(source).await? {
        let summary = check(&source).await?;
        if !json {
            summary.answer(&format!("{summary} in {source}: complete and undamaged"))?;
        }
        checked.push(summary.json());
    }
    let Some((first, others)) = checked.split_first_mut().filter(|_| json) else { return Ok(()) };
    if !others.is_empty() {
        first["others"] = others.to_vec().into();
    }
    output::answer(&first.to_string())
}

/// `quorate restore FILE|STORE`, `quorate restore --accept KEY`
pub(super) async fn restore(args: &args::Restore) -> Result<(), Failure> {
    let (summary, mut answer) = match (&args.source, &args.accept) {
        (Some(source), _) => put_back(args, source).await?,
        (None, Some(key)) => {
            let said = format!("this cluster's `{key}` is accepted: no work waits for it");
            return accept_setting(&args.operator, key, &said).await;
        }
        // clap has refused this.
        (None, None) => return Ok(()),
    };
    if args.operator.json {
        if let Some(answer) = answer.as_object_mut() {
            answer.insert("format".into(), summary.contents.header.state_format.into());
        }
        review::warn_of_blocked_work(&answer);
        return output::answer(&answer.to_string());
    }
    print_restored(&summary, &answer)?;
    review::print(&answer);
    Ok(())
}

async fn accept_setting(operator: &args::Operator, key: &str, said: &str) -> Result<(), Failure> {
    let answer = review::accept_setting(&client(&operator.target).await?, key).await?;
    if operator.json {
        return output::answer(&answer.to_string());
    }
    output::answer(said)
}

fn print_restored(summary: &Summary, answer: &Value) -> Result<(), Failure> {
    let repeated = answer["erasures"].as_u64();
    if let Some(count @ 1..) = repeated {
        output::note(&format!("repeated the erasures that the backup lacked: {count}"));
    }
    for (old, ids) in answer["erasure_ids"].as_object().into_iter().flatten() {
        let ids: Vec<&str> = ids.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        output::note(&format!("erasure {old} was repeated as {}", ids.join(", ")));
    }
    if answer["was_before"] == true {
        let rest = if repeated.unwrap_or_default() == 0 { "nothing" } else { "nothing else" };
        return summary.answer(&format!("already restored: {summary}; {rest} was changed"));
    }
    summary.answer(&format!("restored {summary}"))?;
    if summary.contents.pairs == 0 {
        output::note("warning: the backup is empty: its cluster had no data");
    }
    // Only the included apps have erasures.
    if repeated.is_none() && cfg!(any(feature = "shop", feature = "work")) {
        output::note(
            "no record of later erasures was found: if people were erased after this backup, they are back. To erase \
             them again, repeat the command with --erasures STORE, the old cluster's `backup.to`",
        );
    }
    let taken_at = summary.taken_at();
    let advice = if cfg!(feature = "shop") {
        format!(
            "find the charges and refunds since then before clients come back. With Stripe, run `quorate reconcile \
             --since {taken_at} --apply`"
        )
    } else {
        "find out what your app has done in other systems since then".to_owned()
    };
    output::note(&format!(
        "changes after {taken_at} are not in the backup: unless its cluster was held, {advice} (docs/operate/backup.md, \
         \"After a restore\")"
    ));
    Ok(())
}

async fn take(args: &args::Backup, to: &str) -> Result<Summary, Failure> {
    let client = client(&args.operator.target).await?;
    // Open the target before the request, so that the node does not make a backup that cannot be stored.
    let mut target = match Store::is_store(to) {
        true => Target::Store(source::open_store(to)?),
        false => Target::File(Part::create(Path::new(to))?),
    };
    if let Target::Store(store) = &target {
        // The store remembers its list. To read a long one later would keep the node waiting.
        store.entries().await.map_err(|error| Failure::operation(error.to_string()))?;
    }
    let answer = client.download(BACKUP, &[("idempotency-key", &new_key()), ("te", "trailers")]).await;
    let download = match answer.map_err(|error| failure(&error))? {
        Answer::Download(download) => download,
        Answer::Refusal(response) => return Err(refusal(&client.url(), BACKUP, &response)),
    };
    let (contents, added) = match &mut target {
        Target::File(part) => (receive(&client, download, part).await?, None),
        Target::Store(store) => {
            let added = add(&client, download, store).await?;
            (added.contents, Some((added.name, added.new_bytes)))
        }
    };
    if let Target::File(part) = target {
        part.keep()?;
    }
    Ok(Summary { contents, added, place: to.to_owned() })
}

enum Target {
    File(Part),
    Store(Store),
}

/// The next bytes of a backup; `None` at its end.
async fn next_bytes(download: &mut Download) -> Result<Option<Bytes>, Failure> {
    let bytes = download.next().await.map_err(|error| failure(&error))?;
    let Some(cause) = download.headers.get(ERROR_TRAILER) else { return Ok(bytes) };
    let cause = String::from_utf8_lossy(cause.as_bytes());
    Err(Failure::unavailable(format!("the backup was interrupted: {cause}; nothing was kept: repeat it")))
}

async fn receive(client: &Client, mut download: Download, part: &mut Part) -> Result<Contents, Failure> {
    let (mut check, mut progress) = (Check::default(), Progress::new("received"));
    while let Some(bytes) = next_bytes(&mut download).await? {
        check.feed(&bytes).map_err(|error| check.newer_format().map_or_else(|| damaged(client, &error), too_new))?;
        part.write(&bytes)?;
        progress.add(bytes.len());
    }
    check.contents().map_err(|_| interrupted(progress.bytes))
}

async fn add(client: &Client, download: Download, store: &Store) -> Result<Added, Failure> {
    let mut broken = None;
    let file =
        stream::unfold((download, Progress::new("received"), &mut broken), |(mut from, mut progress, broken)| async {
            let bytes = match next_bytes(&mut from).await {
                Ok(bytes) => Ok(bytes?),
                Err(failure) => Err(broken.insert(failure).to_string()),
            };
            progress.add(bytes.as_ref().map_or(0, Bytes::len));
            Some((bytes, (from, progress, broken)))
        });
    let added = store.add(Box::pin(file)).await;
    match (added, broken) {
        (Ok(added), _) => Ok(added),
        (Err(_), Some(failure)) => Err(failure),
        (Err(quorate_backup::Error::Damaged(error)), None) => Err(damaged(client, &error)),
        (Err(quorate_backup::Error::Newer(why)), None) => Err(too_new(&why)),
        (Err(error), None) => Err(Failure::operation(error.to_string())),
    }
}

fn damaged(client: &Client, damaged: &DamagedBackup) -> Failure {
    Failure::operation(format!(
        "the data from {} is damaged: {damaged}; nothing was kept: repeat the backup through another node with --url",
        client.url()
    ))
}

fn too_new(why: &str) -> Failure {
    Failure::operation(format!("{why}; nothing was kept: take the backup with the build that the cluster runs"))
}

fn interrupted(bytes: u64) -> Failure {
    Failure::unavailable(format!(
        "the backup was interrupted after {}; nothing was kept: repeat it, or use another node with --url",
        ByteSize::b(bytes).display().si()
    ))
}

/// Returns a summary of the backup, and the answer of the node. The answer gets the suspended tokens and webhook
/// endpoints. If there is a record of erasures, it also gets the number and the ids of the repeated ones.
async fn put_back(args: &args::Restore, source: &BackupSource) -> Result<(Summary, Value), Failure> {
    let client = client(&args.operator.target).await?;
    let source = Source::choose(source, !args.operator.json).await?;
    let summary = check(&source).await?;
    let erased = erasures::read(&client, &source, args.erasures.as_deref(), &summary.contents.header).await?;
    let mut answer = send(&client, &source).await?;
    if !answer.is_object() {
        return Ok((summary, answer));
    }
    if let Some(suspended) = review::suspended_tokens(&client).await {
        answer["suspended_tokens"] = suspended.into();
    }
    if let Some(suspended) = review::suspended_endpoints(&client).await {
        answer["suspended_webhook_endpoints"] = suspended.into();
    }
    if let Some(erased) = erased {
        match erasures::repeat(&client, &erased, args.operator.target.timeout).await {
            Ok(repeated) => {
                answer["erasures"] = repeated.len().into();
                if !repeated.is_empty() {
                    answer["erasure_ids"] = json!(repeated);
                }
            }
            Err(failure) => {
                // The data is restored, so the operator needs the review in any case.
                if !args.operator.json {
                    review::print(&answer);
                }
                return Err(failure);
            }
        }
    }
    if let Some(key) = &args.accept {
        review::accept_in(&mut answer, &client, key).await?;
    }
    Ok((summary, answer))
}

/// The advice after a restore has stopped. The cluster may have a part of the backup, or all of it.
const GO_ON: &str = "to continue the restore, repeat the command with the same file";

async fn send(client: &Client, source: &Source) -> Result<Value, Failure> {
    let key = new_key();
    let headers = [("idempotency-key", key.as_str()), ("content-type", "application/octet-stream")];
    let sent = client.upload(RESTORE, &headers, source.read("sent").await?).await;
    // The connection task that draws the progress line may end after the next line is printed.
    output::redraw("");
    match sent {
        Ok(response) if matches!(response.status, 429 | 500..) => {
            Err(write::after_effect(refusal(&client.url(), RESTORE, &response), GO_ON))
        }
        Ok(response) => accept(&client.url(), RESTORE, &response),
        Err(Error::BadRequest(reason)) => Err(source.unreadable(&reason)),
        Err(error @ Error::Unreachable { .. }) => Err(failure(&error)),
        Err(error) => Err(go_on(failure(&error))),
    }
}

/// After a lost connection, the part that the cluster already has can still be used.
fn go_on(failure: Failure) -> Failure {
    match failure {
        Failure::Unavailable(_) => write::after_effect(failure, GO_ON),
        other => other,
    }
}

async fn check(source: &Source) -> Result<Summary, Failure> {
    let damaged = |damaged: DamagedBackup| {
        Failure::operation(format!(
            "{source}: {damaged}; nothing was sent: use another copy of this backup, or another backup"
        ))
    };
    let (mut check, mut pieces) = (Check::default(), source.read("checked").await?);
    while let Some(piece) = pieces.next().await {
        let fed = check.feed(&piece.map_err(|error| source.unreadable(&error))?);
        if let Some(why) = check.newer_format() {
            return Err(Failure::operation(format!("{source}: {why}; nothing was sent")));
        }
        fed.map_err(damaged)?;
    }
    Ok(Summary { contents: check.contents().map_err(damaged)?, added: None, place: source.to_string() })
}

/// A complete backup, and where it is.
#[derive(Debug, PartialEq, Eq)]
struct Summary {
    contents: Contents,
    /// In a store: its name there, and the size of what the store did not have.
    added: Option<(String, u64)>,
    /// The file or the store.
    place: String,
}

impl Summary {
    /// Prints a line about the backup. The format comes last, because scripts split the line.
    fn answer(&self, line: &str) -> Result<(), Failure> {
        output::answer(&format!("{line} (format {})", self.contents.header.state_format))
    }

    fn taken_at(&self) -> String {
        rfc3339(self.contents.header.taken_at_ms)
    }

    fn json(&self) -> Value {
        let Contents { header, pairs, bytes } = &self.contents;
        let mut json = json!({
            "backup": header.backup.to_string(),
            "cluster": header.cluster.to_string(),
            "taken_at": self.taken_at(),
            "format": header.state_format,
            "shards": header.shards.len(),
            "pairs": pairs,
            "bytes": bytes,
            "file": self.place,
        });
        if let Some((name, new_bytes)) = &self.added {
            json["name"] = name.as_str().into();
            json["new_bytes"] = (*new_bytes).into();
        }
        json
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Contents { header: BackupHeader { backup, cluster, shards, .. }, pairs, bytes } = &self.contents;
        let bytes = ByteSize::b(*bytes).display().si();
        write!(f, "backup {backup} of cluster {cluster}: {} shards, {pairs} pairs, {bytes}", shards.len())?;
        match &self.added {
            Some((name, new)) => write!(f, ", {} of them new: {name}", ByteSize::b(*new).display().si()),
            None => Ok(()),
        }
    }
}

/// A progress line that is redrawn on a terminal.
struct Progress {
    what: &'static str,
    bytes: u64,
    drawn: Option<Instant>,
}

impl Progress {
    fn new(what: &'static str) -> Self {
        Self { what, bytes: 0, drawn: None }
    }

    fn add(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
        if self.drawn.is_none_or(|drawn| drawn.elapsed() >= REDRAW_PAUSE) {
            self.drawn = Some(Instant::now());
            output::redraw(&format!("{} {}", ByteSize::b(self.bytes).display().si(), self.what));
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        output::redraw("");
    }
}
