//! Reads a file on one thread, and sends its documents in batches over a few connections, the *lanes*.
//!
//! The id of a document chooses its lane, and a lane sends one batch at a time. So the last document with an id counts.
//! Lanes divide the ids as shards do. So a batch reaches few shards, and rising ids arrive there in order.
//! The reader waits while a lane is full, which bounds the memory for documents.
//!
//! An import keeps no record of its progress, because storing a document twice does no harm.

use super::{
    Collection, Import, Progress, RETRY_TIME, counted,
    ids::SeenIds,
    line::Line,
    records::{self, Place},
};
use crate::cli::{Failure, output, write};
use futures::future::try_join_all;
use hyper::Method;
use parking_lot::Mutex;
use quorate_entity::ShardId;
use serde::Deserialize;
use serde_json::{Value, json};
use std::{
    fs::File,
    io::{self, Read},
    mem::take,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::{mpsc, oneshot};

/// Ids are divided among lanes as among shards. So in a cluster with the default number of shards, a request reaches only
/// one shard.
const LANES: u16 = 6;
/// A batch is sent when it has this many documents, or this many bytes.
const BATCH_DOCUMENTS: usize = 1000;
const BATCH_BYTES: usize = 192 << 10;
/// A lane sends a batch in parts, which grow from this size while a request takes less than this time, and shrink
/// otherwise. Whole batches would only time out at a slow cluster.
const FIRST_REQUEST_DOCUMENTS: usize = 64;
const REQUEST_TIME: Duration = Duration::from_secs(2);
/// Maximum number of bad lines in the result of `--json`. All are named on stderr.
const ERRORS_MAX: usize = 100;

/// Documents as the route takes them, each with its place in the file.
type Batch = Vec<(Place, String)>;

/// The reader's end of a lane.
struct Lane {
    batch: Batch,
    bytes: usize,
    sender: mpsc::Sender<Batch>,
}

#[derive(Default, Deserialize)]
struct Stored {
    created: u64,
    replaced: u64,
}

struct Report {
    stored: Stored,
    bad_lines: u64,
    errors: Vec<Value>,
    progress: Progress,
}

pub(super) async fn run(args: &Import) -> Result<(), Failure> {
    let unreadable = |error: io::Error| Failure::operation(format!("cannot read {}: {error}", args.file.display()));
    let input: Box<dyn Read + Send> = match args.file.to_str() {
        Some("-") => Box::new(io::stdin()),
        _ => Box::new(File::open(&args.file).map_err(unreadable)?),
    };
    Collection::new(&args.collection, &args.operator).await?.check().await?;
    let progress = Progress::new("imported");
    let report = Arc::new(Mutex::new(Report { stored: Stored::default(), bad_lines: 0, errors: Vec::new(), progress }));
    let (senders, receivers): (Vec<_>, Vec<_>) = (0..LANES).map(|_| mpsc::channel(1)).unzip();
    let (has_read, read) = oneshot::channel();
    let (collection, id_field, shared) = (args.collection.clone(), args.id_field.clone(), report.clone());
    // The thread may wait for stdin for ever, so it is not joined.
    let reader = move || _ = has_read.send(fill_lanes(input, &collection, &id_field, senders, &shared));
    std::thread::Builder::new().spawn(reader).map_err(unreadable)?;
    let sent = try_join_all(receivers.into_iter().map(|batches| send_lane(args, batches, &report))).await;
    output::redraw("");
    if let Err(failure) = sent {
        let imported = counted(report.lock().imported());
        output::note(&format!("the import has stopped after {imported}; run the same command again to complete it"));
        // Earlier attempts, and the requests of the other lanes, may have taken effect.
        return Err(write::after_effect(failure, "more documents may be stored"));
    }
    read.await.unwrap_or_else(|_| Err(io::Error::other("the reader has failed"))).map_err(unreadable)?;
    report.lock().finish(args.operator.json)
}

fn fill_lanes(
    input: Box<dyn Read + Send>,
    collection: &str,
    id_field: &str,
    senders: Vec<mpsc::Sender<Batch>>,
    report: &Mutex<Report>,
) -> io::Result<()> {
    let mut lanes: Vec<Lane> = senders.into_iter().map(|sender| Lane { batch: Vec::new(), bytes: 0, sender }).collect();
    let mut seen = SeenIds::default();
    let mut read = |record: &[u8]| {
        let line = Line::read(record, collection, id_field)?;
        seen.add(&line.id, line.id_type).map(|()| line)
    };
    records::split(input, &mut |place, record| match record.map_err(str::to_owned).and_then(&mut read) {
        Ok(line) => {
            let ShardId(lane) = ShardId::of(&[collection, ":", &line.id].concat(), LANES);
            lanes[usize::from(lane)].add(place, line.entry())
        }
        Err(detail) => {
            report.lock().refuse(place, &detail);
            Ok(())
        }
    })?;
    lanes.iter_mut().filter(|lane| !lane.batch.is_empty()).try_for_each(Lane::send)
}

async fn send_lane(args: &Import, mut batches: mpsc::Receiver<Batch>, report: &Mutex<Report>) -> Result<(), Failure> {
    let collection = Collection::new(&args.collection, &args.operator).await?;
    let mut size = FIRST_REQUEST_DOCUMENTS;
    while let Some(batch) = batches.recv().await {
        let mut rest = batch.as_slice();
        while !rest.is_empty() {
            let (part, began) = (&rest[..size.min(rest.len())], Instant::now());
            let is_handled = send_part(&collection, part, report).await?;
            if is_handled {
                rest = &rest[part.len()..];
            }
            size = match is_handled && began.elapsed() < REQUEST_TIME {
                true => (size + size.div_ceil(2)).min(BATCH_DOCUMENTS),
                false => part.len().div_ceil(2),
            };
        }
    }
    Ok(())
}

/// Returns `false` if the part must be split: the cluster is too slow for it, has a lower limit for bodies, or refuses one
/// of its documents. Only a small part is repeated as it is.
async fn send_part(collection: &Collection, part: &[(Place, String)], report: &Mutex<Report>) -> Result<bool, Failure> {
    let entries: Vec<&str> = part.iter().map(|(_, entry)| entry.as_str()).collect();
    let body = format!(r#"{{"documents":[{}]}}"#, entries.join(","));
    let is_small = part.len() <= FIRST_REQUEST_DOCUMENTS;
    let sent = if is_small {
        collection.send(Method::PATCH, "", Some(body), RETRY_TIME).await
    } else {
        collection.send_once(Method::PATCH, body).await
    };
    if !is_small && !sent.as_ref().is_ok_and(|response| response.is_success()) {
        return Ok(false);
    }
    let response = sent?;
    match (response.status, part) {
        (409 | 413 | 422, [(place, _)]) => report.lock().refuse(*place, &collection.refusal(&response).to_string()),
        (409 | 413 | 422, _) => return Ok(false),
        _ => {
            let stored = serde_json::from_slice(&response.body).ok().filter(|_| response.is_success());
            report.lock().add(&stored.ok_or_else(|| collection.refusal(&response))?);
        }
    }
    Ok(true)
}

impl Lane {
    fn add(&mut self, place: Place, entry: String) -> io::Result<()> {
        self.bytes += entry.len();
        self.batch.push((place, entry));
        if self.batch.len() >= BATCH_DOCUMENTS || self.bytes >= BATCH_BYTES { self.send() } else { Ok(()) }
    }

    /// Fails if the lane has ended. The command reports that lane's error.
    fn send(&mut self) -> io::Result<()> {
        self.bytes = 0;
        self.sender.blocking_send(take(&mut self.batch)).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

impl Report {
    fn imported(&self) -> u64 {
        self.stored.created + self.stored.replaced
    }

    fn add(&mut self, stored: &Stored) {
        self.stored.created += stored.created;
        self.stored.replaced += stored.replaced;
        self.progress.show(self.imported());
    }

    fn refuse(&mut self, place: Place, detail: &str) {
        output::redraw("");
        output::note(&format!("{place}: {detail}"));
        self.bad_lines += 1;
        if self.errors.len() < ERRORS_MAX {
            self.errors.push(json!({"line": place.line, "detail": detail}));
        }
    }

    fn finish(&self, is_json: bool) -> Result<(), Failure> {
        let (Self { stored: Stored { created, replaced }, bad_lines, errors, .. }, imported) = (self, self.imported());
        output::answer(&match is_json {
            true => json!({
                "imported": imported, "created": created, "replaced": replaced, "bad_lines": bad_lines, "errors": errors,
            })
            .to_string(),
            false => format!("imported {}: {created} created, {replaced} replaced", counted(imported)),
        })?;
        match bad_lines {
            0 => Ok(()),
            1 => Err(Failure::operation("1 bad line was left out; correct it, and import it again")),
            _ => Err(Failure::operation(format!(
                "{bad_lines} bad lines were left out; correct them, and import them again"
            ))),
        }
    }
}
