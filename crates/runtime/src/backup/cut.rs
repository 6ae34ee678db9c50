//! Takes a backup: stops all shards at one moment (the cut), then reads their state at that moment, shard by shard.
//!
//! ```text
//! hold all shards ─▶ pin all shards ─▶ header ─▶ (chunk* ─▶ end) per shard ─▶ trailer
//! ╰── writes wait ─────────────────╯   ╰── writes continue ─────────────────────────╯
//! ```
//!
//! Copies from different moments would contain effects that were received but never sent, or lose effects in transit.
//! The pause ends by itself, so a backup whose coordinator dies blocks nobody.

use super::{
    BackupHeader, BackupId, ShardHead,
    annex::Annex,
    download::Download,
    file::BackupWriter,
    pins::{Cut, CutAnswer, CutAsk, HOLD_MAX},
};
use crate::{
    caller::{known_shards, report},
    catalog::{Layout, Report},
    clock::now_ms,
    features::Feature,
    inspection::Holds,
    owner::OtherShards as _,
    replica::{registry::app_code::hand_off, transfer::backup::Part},
    request::Unavailable,
    routing::{InCluster, Router},
};
use bytes::Bytes;
use futures::{
    StreamExt, TryStreamExt,
    future::{BoxFuture, join_all},
    stream::{self, BoxStream},
};
use quorate_entity::{GroupId, NodeId, ShardId};
use quorate_telemetry::names;
use std::{future::ready, io, ops::Range, time::Duration};
use tokio::time::Instant;

/// Maximum number of attempts at a cut. An attempt fails if an owner changes meanwhile.
const ATTEMPTS: u32 = 6;
/// Approximate pause after the first attempt. It grows with each attempt.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(200);
const PROBE_WAIT: Duration = Duration::from_secs(2);
/// Time limit to hold all shards. A shard held later would not stay held for long enough.
const HOLD_WAIT: Duration = HOLD_MAX.checked_div(2).expect("two is not zero");
const PIN_WAIT: Duration = HOLD_MAX;
const ONE_CUT: &str = "cuts at one time";
const MANY: &str = "backups at one time";
/// Interval at which the pins of the remaining shards are renewed.
const KEEP_EVERY: Duration = Duration::from_secs(10);
const END_WAIT: Duration = Duration::from_secs(2);
/// Maximum number of owners asked at once. Usually this covers all of them.
const ASKED: usize = 256;

/// The state of all shards at one moment, ready to be read.
pub struct Backup {
    header: BackupHeader,
    annex: Annex,
    pins: Pins,
    is_batched: bool,
    /// Records the backup when it has been read to its end.
    reporter: Option<InCluster>,
}

/// The backup cannot continue, because one of its shards is no longer available. The part that was read is useless.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the backup broke off: {detail}")]
pub struct BrokenOff {
    /// The cause, for the operator.
    pub detail: String,
}

impl Backup {
    /// Takes the cut. `format` returns the format of the data that the cluster may have stored by now.
    pub(crate) async fn take(member: InCluster, format: &(dyn Fn() -> u16 + Sync)) -> Result<Self, Unavailable> {
        let router = &member.router;
        known_shards(router)?;
        let holds = Holds::new(&member);
        let hold = Box::pin(holds.id()).await;
        let has_stops = router.supports(Feature::BackupStops);
        let mut attempt = 1;
        let pins = loop {
            match Pins::take(router, has_stops).await {
                Ok(pins) => break pins,
                Err(unavailable @ Unavailable::Restoring { .. }) => return Err(unavailable),
                Err(unavailable) if attempt == ATTEMPTS => return Err(unavailable),
                Err(unavailable) => {
                    tracing::info!(attempt, %unavailable, "cannot take a consistent snapshot; trying again")
                }
            }
            // The random pause separates two backups that blocked each other.
            let share = 0.25 + rand::random::<f64>();
            tokio::time::sleep(ATTEMPT_PAUSE.mul_f64(share * f64::from(attempt))).await;
            attempt += 1;
        };
        // The common version falls if an old node joins at the end of an upgrade.
        let state_format = if has_stops { format().max(Feature::BackupStops.since()) } else { format() };
        let types = router.registry().entity_types();
        let mut header = BackupHeader {
            backup: pins.backup,
            cluster: router.cluster(),
            taken_at_ms: now_ms(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            state_format,
            entity_types: types.map(|of| (of.name().to_owned(), of.versions())).collect(),
            shards: pins.shards.iter().map(|(head, _)| head.clone()).collect(),
        };
        // The cut is in the hold only if that has lasted until now.
        if let Some(id) = hold
            && Box::pin(holds.id()).await == hold
        {
            header.record_hold(id);
        }
        let is_batched = router.supports(Feature::BackupBatches);
        let annex = Annex::read(&member).await;
        Ok(Self { header, annex, pins, is_batched, reporter: Some(member) })
    }

    /// The description with which the file begins.
    pub fn header(&self) -> &BackupHeader {
        &self.header
    }

    /// False if a member has the last release, so that the shards are read one part at a time.
    #[doc(hidden)]
    pub fn is_batched(&self) -> bool {
        self.is_batched
    }

    /// For a caller that reports the backup itself, once it has stored it.
    #[doc(hidden)]
    #[must_use]
    pub fn unreported(self) -> Self {
        Self { reporter: None, ..self }
    }

    /// The file, in parts of any size. It is complete only if the stream ends without an error.
    pub fn into_stream(self) -> BoxStream<'static, Result<Bytes, BrokenOff>> {
        let begun = BackupWriter::begin_with(&self.header, &self.annex)
            .map_err(|error| BrokenOff { detail: error.to_string() });
        let first = begun.map(|(writer, first)| {
            let reading = Reading {
                download: self.download(),
                pins: self.pins,
                reporter: self.reporter,
                taken_at_ms: self.header.taken_at_ms,
                writer: Some(writer),
                kept: Instant::now(),
            };
            stream::once(ready(Ok(first))).chain(reading.into_stream())
        });
        stream::once(ready(first)).try_flatten().boxed()
    }

    pub(super) fn download(&self) -> Download {
        let Pins { router, layout, backup, shards, .. } = &self.pins;
        let shards = shards.iter().map(|(head, node)| (layout.group(head.shard), *node)).collect();
        Download::new(router.clone(), *backup, shards, self.is_batched)
    }
}

/// The pinned shards of a backup, in order, each with its node. Dropping this releases them.
struct Pins {
    router: Router,
    layout: Layout,
    backup: BackupId,
    shards: Vec<(ShardHead, NodeId)>,
    /// The nodes that hold or have pinned a shard for this backup.
    asked: Vec<(GroupId, NodeId)>,
}

impl Pins {
    fn take(router: &Router, has_stops: bool) -> BoxFuture<'_, Result<Self, Unavailable>> {
        Box::pin(async move {
            let mut pins = Self {
                router: router.clone(),
                layout: router.layout(),
                backup: BackupId::random(),
                shards: Vec::new(),
                asked: Vec::new(),
            };
            pins.probe().await?;
            let begun = Instant::now();
            pins.hold_all().await?;
            let held = begun.elapsed();
            pins.pin_all(has_stops).await?;
            tracing::info!(backup = %pins.backup, ?held, pinned = ?begun.elapsed(), "a cut over all shards");
            metrics::histogram!("quorate_backup_pause_seconds").record(begun.elapsed().as_secs_f64());
            Ok(pins)
        })
    }

    /// Checks that every shard has an owner that could hold it. If one has none, writes to the other shards do not
    /// have to wait for the failure.
    async fn probe(&self) -> Result<(), Unavailable> {
        self.ask_owners(0..self.layout.shards, CutAsk::Probe, PROBE_WAIT).try_for_each(|_| ready(Ok(()))).await
    }

    /// Holds the first shard before all others. So of two concurrent backups, one holds it and the other holds
    /// nothing.
    async fn hold_all(&mut self) -> Result<(), Unavailable> {
        for shards in [0..1, 1..self.layout.shards] {
            let mut answers = self.ask_owners(shards, CutAsk::Hold, HOLD_WAIT);
            while let Some(answer) = answers.next().await {
                if let (group, CutAnswer::Held { by }) = answer? {
                    self.asked.push((group, by));
                }
            }
        }
        Ok(())
    }

    /// Asks the owners of some shards. Any failure is an error.
    fn ask_owners(
        &self,
        shards: Range<u16>,
        ask: CutAsk,
        timeout: Duration,
    ) -> BoxStream<'static, Result<(GroupId, CutAnswer), Unavailable>> {
        let (router, layout, backup) = (self.router.clone(), self.layout, self.backup);
        let ask = move |shard: u16| {
            let (router, ask) = (router.clone(), Cut { backup, ask: ask.clone() });
            async move {
                let (group, shard) = (layout.group(ShardId(shard)), ShardId(shard));
                match router.ask_group(group, ask, timeout).await? {
                    answer @ (CutAnswer::Held { .. } | CutAnswer::Done) => Ok((group, answer)),
                    CutAnswer::Busy => Err(Unavailable::Overloaded { limit: ONE_CUT.into() }),
                    CutAnswer::Full => Err(Unavailable::Overloaded { limit: MANY.into() }),
                    CutAnswer::Restoring => Err(Unavailable::Restoring { shard }),
                    _ => Err(Unavailable::NoQuorum { shard }),
                }
            }
        };
        stream::iter(shards).map(ask).buffer_unordered(ASKED).boxed()
    }

    async fn pin_all(&mut self, has_stops: bool) -> Result<(), Unavailable> {
        let deadline = Instant::now() + PIN_WAIT;
        let (router, backup) = (&self.router, self.backup);
        let pin = |(group, node): (GroupId, NodeId)| async move {
            let ask = if has_stops { CutAsk::PinWithStops } else { CutAsk::Pin };
            (group, node, router.ask_node(node, group, Cut { backup, ask }, deadline).await)
        };
        let asked = self.asked.clone();
        let answers: Vec<_> = stream::iter(asked).map(pin).buffer_unordered(ASKED).collect().await;
        for (group, node, answer) in answers {
            match answer {
                Ok(CutAnswer::Pinned(head)) => self.shards.push((head, node)),
                Ok(CutAnswer::Full) => return Err(Unavailable::Overloaded { limit: MANY.into() }),
                _ => return Err(Unavailable::NoQuorum { shard: group.shard() }),
            }
        }
        self.shards.sort_unstable_by_key(|(head, _)| head.shard);
        Ok(())
    }

    /// Renews the pins of these shards.
    async fn keep(&self, shards: Vec<(GroupId, NodeId)>) {
        let deadline = Instant::now() + KEEP_EVERY;
        for some in shards.chunks(ASKED) {
            let keep = some.iter().map(|(group, node)| {
                self.router.ask_node(*node, *group, Cut { backup: self.backup, ask: CutAsk::Keep }, deadline)
            });
            // A lost pin is noticed when its shard is read.
            join_all(keep).await;
        }
    }
}

/// Records a complete backup, in the metric and in the catalog.
pub async fn report_backup(member: &InCluster, taken_at_ms: u64) {
    metrics::gauge!(names::BACKUP_LAST_SUCCESS).set(taken_at_ms as f64 / 1000.0);
    report(member, Report::Backup { taken_at_ms }).await;
}

pub(super) fn broken_off(detail: &str) -> BrokenOff {
    BrokenOff { detail: detail.to_owned() }
}

fn uncompressed(error: io::Error) -> BrokenOff {
    broken_off(&format!("a part cannot be compressed: {error}"))
}

impl Drop for Pins {
    fn drop(&mut self) {
        let (router, backup, mut asked) = (self.router.clone(), self.backup, std::mem::take(&mut self.asked));
        // Also release the shards whose owners have not answered the request to hold.
        let unknown = self.layout.groups().filter(|group| asked.iter().all(|(known, _)| known != group));
        let unknown: Vec<_> = unknown.filter_map(|group| Some((group, router.owner(group)?))).collect();
        asked.extend(unknown);
        let end = async move {
            let deadline = Instant::now() + END_WAIT;
            let all = asked
                .iter()
                .map(|(group, node)| router.ask_node(*node, *group, Cut { backup, ask: CutAsk::End }, deadline));
            // An owner that does not get this request releases its shard after a timeout.
            join_all(all).await;
        };
        if tokio::runtime::Handle::try_current().is_ok() {
            quorate_net::__private::supervision::spawn(end);
        }
    }
}

/// A backup that is being read.
struct Reading {
    pins: Pins,
    reporter: Option<InCluster>,
    taken_at_ms: u64,
    /// `None` after the trailer is written.
    writer: Option<BackupWriter>,
    download: Download,
    kept: Instant,
}

impl Reading {
    fn into_stream(self) -> BoxStream<'static, Result<Bytes, BrokenOff>> {
        let parts = stream::try_unfold(self, |mut reading| async move {
            let next = reading.next().await?;
            Ok(next.map(|bytes| (bytes, reading)))
        });
        parts.boxed()
    }

    async fn next(&mut self) -> Result<Option<Bytes>, BrokenOff> {
        loop {
            match self.step().await? {
                // Several chunks are compressed together.
                Some(bytes) if bytes.is_empty() => {}
                next => return Ok(next),
            }
        }
    }

    async fn step(&mut self) -> Result<Option<Bytes>, BrokenOff> {
        let Some(writer) = &mut self.writer else {
            // The reader has taken the trailer, and asks for more.
            if let Some(member) = self.reporter.take() {
                report_backup(&member, self.taken_at_ms).await;
            }
            return Ok(None);
        };
        if self.kept.elapsed() >= KEEP_EVERY {
            self.pins.keep(self.download.remaining()).await;
            self.kept = Instant::now();
        }
        let Some((group, parts)) = self.download.next().await? else {
            return Ok(self.writer.take().map(BackupWriter::finish));
        };
        // A batch takes too long for a thread that has heartbeats and requests to run.
        hand_off(|| write(writer, group.shard(), &parts)).map(Some).map_err(uncompressed)
    }
}

/// Adds some parts of a shard. Returns the sections that they complete.
fn write(writer: &mut BackupWriter, shard: ShardId, parts: &[Part]) -> io::Result<Bytes> {
    let mut bytes = Vec::new();
    for part in parts {
        bytes.extend_from_slice(&writer.part(part)?);
        if part.next.is_none() {
            bytes.extend_from_slice(&writer.end(shard)?);
        }
    }
    Ok(bytes.into())
}
