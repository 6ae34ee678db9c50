//! Restores a backup into an empty cluster, as its bytes arrive.
//!
//! ```text
//! header ─▶ compatible? ─▶ begin every shard ─▶ chunk, chunk, …, end per shard ─▶ trailer ─▶ open every shard
//! ```
//!
//! No shard serves before all are complete, so that no shard receives effects of another one too early. Shards begin
//! and open in order, so the open ones are always the first ones. All shards are asked before the first one begins,
//! so another backup is refused once one of them is open and not empty. The same backup can be restored again through
//! any node: it continues where it stopped.
//!
//! A backup of format 1 is read and converted as a whole before the first shard begins.
//!
//! Settings of the feed that the new cluster already has stay, as if its app had started after the restore. Replacing
//! them would put two series of revisions into the shards.

mod batches;
mod pipeline;

use super::{
    BackupHeader, BackupId, BackupReader, DamagedBackup, RestoredSettings, STATE_FORMAT, ShardHead,
    file::Section,
    restorer::{BeginRestore, RestoreChunks, RestoreStep},
    waiting,
};
use crate::{
    caller::{Caller, Tokens, known_shards},
    catalog::SettingDifference,
    replica::{
        Registry,
        transfer::backup::{CHUNK_PAIRS, Declined, NewChunk, Pairs, Reshard, Restore, RestoreAnswer, Unpacked},
    },
    request::Unavailable,
    routing::Router,
};
use batches::{Batch, Batches};
use bytes::Bytes;
use futures::{Stream, StreamExt, future::BoxFuture};
use pipeline::Pipeline;
use quorate_entity::{ClusterId, ShardId};
use std::{fmt::Display, sync::Arc, time::Duration};

/// Timeout for an answer from the owner of one shard. It is long enough for a change of the owner.
const PROBE_WAIT: Duration = Duration::from_secs(30);
/// Timeout for one step. The step may wait for a checkpoint, which may wait for a snapshot that is being sent to
/// another replica.
const STEP_WAIT: Duration = Duration::from_secs(150);

/// Maximum size of a backup of format 1, which is converted in memory.
const FORMAT_1_BYTES_MAX: usize = u32::MAX as usize;

/// A restored backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoredBackup {
    /// The id from the backup's header.
    pub backup: BackupId,
    /// The cluster from which it was taken.
    pub cluster: ClusterId,
    /// The time of the backup, in milliseconds since the epoch.
    pub taken_at_ms: u64,
    /// Number of shards of this cluster. The backup may have another number.
    pub shards: u16,
    /// Number of key-value pairs in the backup.
    pub pairs: u64,
    /// Size of the backup file.
    pub bytes: u64,
    /// The backup had already been restored and nothing was done now. Later writes were kept.
    pub was_before: bool,
}

/// The reason why a backup was not restored.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RestoreError {
    /// The file is not a backup, or it is damaged or incomplete.
    #[error("the backup is damaged: {0}")]
    Damaged(#[from] DamagedBackup),
    /// The caller's source failed. Restoring the same backup again continues, however much was read.
    #[error("the backup could not be read to its end: {0}")]
    Unreadable(String),
    /// This cluster, or this version of the software, cannot restore it. Nothing happened.
    #[error("{0}")]
    Incompatible(String),
    /// Nothing happened.
    #[error(
        "shard {shard} holds data: a backup is restored into a new cluster, which has taken no writes yet. If the app \
         writes by itself, start every node on an empty directory with {}=1 in its environment",
        waiting::VARIABLE
    )]
    NotEmpty {
        /// A shard that holds data.
        shard: ShardId,
    },
    /// Another client has begun to restore another backup since.
    #[error("another backup is being restored into shard {shard}")]
    Superseded {
        /// The shard that refused the step.
        shard: ShardId,
    },
    /// The runtime could not answer a step of the restore.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

/// `oldest` is the protocol and the name of the member with the oldest build. Also returns the settings that differ, or
/// `None` if the backup records no settings.
pub async fn restore<E: Display>(
    caller: &Caller,
    tokens: &Tokens,
    registry: Arc<Registry>,
    oldest: Option<(u16, String)>,
    mut file: impl Stream<Item = Result<Bytes, E>> + Unpin,
) -> Result<(RestoredBackup, Option<Vec<SettingDifference>>), RestoreError> {
    let router = caller.router().clone();
    known_shards(&router)?;
    let next = router.layouts().borrow().next;
    if let Some(shards) = next.map(|next| next.to.shards) {
        let why = format!("the cluster is growing to {shards} shards; restore the backup after that");
        return Err(RestoreError::Incompatible(why));
    }
    let mut restore = Restoring {
        router,
        registry,
        oldest,
        header: None,
        format_1: None,
        reshard: None,
        batches: Batches::default(),
        pipeline: None,
        pairs: 0,
        was_before: false,
    };
    let mut reader = BackupReader::default();
    while let Some(part) = restore.next_part(&mut file).await? {
        reader.feed(&part.map_err(|error| RestoreError::Unreadable(error.to_string()))?);
        while let Some(section) = reader.next_section().map_err(|error| refused(&reader, error))? {
            if section == Section::Trailer && !restore.was_before {
                reader.annex().restore(RestoredSettings(caller), tokens).await?;
            }
            restore.take(section).await?;
        }
    }
    // A file that is cut short leaves its good part, so that a repetition has less to do.
    restore.flush().await?;
    let header = restore.header.filter(|_| reader.is_whole()).ok_or_else(|| reader.cut_short())?;
    let settings = &reader.annex().settings;
    let differences = if settings.is_empty() { None } else { Some(RestoredSettings(caller).compare(settings).await?) };
    let restored = RestoredBackup {
        backup: header.backup,
        cluster: header.cluster,
        taken_at_ms: header.taken_at_ms,
        shards: restore.router.shards(),
        pairs: restore.pairs,
        bytes: reader.bytes(),
        was_before: restore.was_before,
    };
    Ok((restored, differences))
}

fn refused(reader: &BackupReader, error: DamagedBackup) -> RestoreError {
    reader.newer_format().map_or(error.into(), |why| RestoreError::Incompatible(why.to_owned()))
}

/// A pair that this version cannot read or place, although its checksum is right.
fn unreadable(error: quorate_storage::Error) -> RestoreError {
    match error {
        quorate_storage::Error::Refused { detail } => Unavailable::Invalid { detail }.into(),
        error => DamagedBackup { at: 0, detail: error.to_string() }.into(),
    }
}

fn not_converted(why: impl Display) -> RestoreError {
    RestoreError::Incompatible(format!("the backup has format 1 and cannot be converted: {why}; nothing was changed"))
}

/// A restore in progress.
struct Restoring {
    router: Router,
    registry: Arc<Registry>,
    /// The protocol and the name of the member with the oldest build.
    oldest: Option<(u16, String)>,
    header: Option<BackupHeader>,
    /// A backup of format 1, while it is read.
    format_1: Option<Collected>,
    /// Used if the number of shards differs.
    reshard: Option<Reshard>,
    batches: Batches,
    /// Exists once all shards have begun.
    pipeline: Option<Pipeline>,
    pairs: u64,
    was_before: bool,
}

struct Collected {
    header: BackupHeader,
    shards: Vec<Pairs>,
    bytes: usize,
}

impl Restoring {
    async fn next_part<S: Stream + Unpin>(&mut self, file: &mut S) -> Result<Option<S::Item>, RestoreError> {
        match &mut self.pipeline {
            Some(pipeline) => pipeline.during(file.next()).await,
            None => Ok(file.next().await),
        }
    }

    fn take(&mut self, section: Section) -> BoxFuture<'_, Result<(), RestoreError>> {
        Box::pin(async move {
            match (section, &mut self.format_1) {
                (Section::Header(header), _) if header.state_format == 1 => {
                    self.check_members(STATE_FORMAT).map_err(RestoreError::Incompatible)?;
                    self.format_1 =
                        Some(Collected { shards: vec![Pairs::new(); header.shards.len()], header, bytes: 0 });
                }
                (section, None) => self.send_section(section).await?,
                (Section::Chunk { shard, chunk, pairs, .. }, Some(collected)) => {
                    self.pairs += pairs.len() as u64;
                    collected.bytes += chunk.len();
                    if collected.bytes > FORMAT_1_BYTES_MAX {
                        return Err(not_converted("it has more than 4 GiB"));
                    }
                    collected.shards[usize::from(shard.0)].extend(pairs);
                }
                (Section::Trailer, collected) => {
                    if let Some(collected) = collected.take() {
                        self.send_converted(collected).await?;
                    }
                }
                (Section::Header(_) | Section::End { .. }, Some(_)) => {}
            }
            Ok(())
        })
    }

    async fn send_converted(&mut self, Collected { header, shards, .. }: Collected) -> Result<(), RestoreError> {
        let registry = self.registry.clone();
        let convert = registry.convert.ok_or_else(|| not_converted("only the package `quorate` converts it"))?;
        let shards = header.shards.iter().cloned().zip(shards).collect();
        let old = Unpacked { taken_at_ms: header.taken_at_ms, shards };
        let converted = tokio::task::spawn_blocking(move || convert(&registry, old)).await;
        let converted = converted.map_err(not_converted)?.map_err(not_converted)?;
        let (heads, shards): (Vec<_>, Vec<_>) = converted.shards.into_iter().unzip();
        // Format 1 placed entities by another hash, so they move even if the number of shards is the same.
        let mut reshard = Reshard::new(self.registry.clone(), header.cluster, &heads, self.router.shards());
        // Two conversions may encode a hash map differently, so a shard that has a part of this backup begins again.
        for shard in self.shards() {
            self.send(header.backup, shard, Restore::Clear { limit: 0 }).await?;
        }
        self.begin(header, reshard.heads()).await?;
        for (head, pairs) in heads.iter().zip(shards) {
            for chunk in pairs.chunks(CHUNK_PAIRS) {
                self.send_all(reshard.add(head.shard, chunk.to_vec()).map_err(unreadable)?).await?;
            }
        }
        self.reshard = Some(reshard);
        self.send_section(Section::Trailer).await
    }

    async fn send_section(&mut self, section: Section) -> Result<(), RestoreError> {
        match section {
            Section::Header(header) => {
                self.fits(&header).map_err(RestoreError::Incompatible)?;
                if header.shards.len() != usize::from(self.router.shards()) {
                    let (registry, shards) = (self.registry.clone(), self.router.shards());
                    self.reshard = Some(Reshard::new(registry, header.cluster, &header.shards, shards));
                }
                let heads = self.reshard.as_ref().map_or(&header.shards[..], Reshard::heads).to_vec();
                self.begin(header, &heads).await?;
            }
            Section::Chunk { shard, number, chunk, pairs } => {
                self.pairs += pairs.len() as u64;
                match &mut self.reshard {
                    Some(reshard) => {
                        let chunks = reshard.add(shard, pairs).map_err(unreadable)?;
                        self.send_all(chunks).await?;
                    }
                    None => self.send_all(vec![NewChunk { shard, number, chunk }]).await?,
                }
            }
            Section::End { .. } if self.reshard.is_some() => {}
            Section::End { shard, sum } => {
                self.flush().await?;
                self.step(shard, Restore::End { sum }).await?;
            }
            Section::Trailer => {
                if let Some(mut reshard) = self.reshard.take() {
                    self.send_all(reshard.finish().map_err(unreadable)?).await?;
                    self.flush().await?;
                    for shard in self.shards() {
                        self.step(shard, Restore::End { sum: reshard.sum(shard) }).await?;
                    }
                }
                for shard in self.shards() {
                    self.step(shard, Restore::Open).await?;
                }
            }
        }
        Ok(())
    }

    /// Some of the chunks may wait for [`Restoring::flush`].
    async fn send_all(&mut self, chunks: Vec<NewChunk>) -> Result<(), RestoreError> {
        for chunk in chunks {
            if !self.batches.has_room_for(&chunk) {
                self.send_batches().await?;
            }
            self.batches.add(chunk);
        }
        Ok(())
    }

    /// Passes the collected chunks to the pipeline.
    async fn send_batches(&mut self) -> Result<(), RestoreError> {
        for (shard, batch) in self.batches.take() {
            let pipeline = self.pipeline.as_mut().expect("a backup's header comes before its chunks");
            pipeline.add(shard, batch).await?;
        }
        Ok(())
    }

    /// Waits until the shards have all chunks so far.
    fn flush(&mut self) -> BoxFuture<'_, Result<(), RestoreError>> {
        Box::pin(async move {
            self.send_batches().await?;
            match &mut self.pipeline {
                Some(pipeline) => pipeline.finish().await,
                None => Ok(()),
            }
        })
    }

    fn shards(&self) -> impl Iterator<Item = ShardId> + use<> {
        (0..self.router.shards()).map(ShardId)
    }

    /// Checks that this cluster can hold the backup, and that this version of the software can read it.
    fn fits(&self, header: &BackupHeader) -> Result<(), String> {
        self.check_members(header.state_format)?;
        for (name, written) in &header.entity_types {
            let Some(known) = self.registry.entity_type(name) else {
                return Err(format!("the backup has entities of type `{name}`, which this node does not know"));
            };
            let known = known.versions();
            if written.event > known.event || written.command > known.command {
                return Err(format!(
                    "the backup was written by version {}, which writes `{name}` in a form that is newer than this \
                     node's; restore it with that version or a later one",
                    header.version
                ));
            }
        }
        Ok(())
    }

    fn check_members(&self, format: u16) -> Result<(), String> {
        match &self.oldest {
            Some((protocol, name)) if *protocol < format => Err(format!(
                "the backup needs format {format}, which the build of {name} cannot read: upgrade it first"
            )),
            _ => Ok(()),
        }
    }

    /// Asks all shards before any of them begins. If one of them is written to in between, the others are restored to
    /// their former state.
    async fn begin(&mut self, header: BackupHeader, heads: &[ShardHead]) -> Result<(), RestoreError> {
        self.was_before = self.probe(header.backup).await?;
        for head in header.with_record(heads) {
            while let Err(error) = self.begin_shard(header.backup, header.cluster, head.clone()).await {
                // Each request deletes a part of an unfinished restore of another backup.
                if !matches!(error, RestoreError::Superseded { .. }) {
                    return Err(self.take_back(header.backup, error).await);
                }
            }
        }
        self.pipeline = Some(pipeline(self.router.clone(), header.backup));
        self.header = Some(header);
        Ok(())
    }

    async fn begin_shard(&mut self, backup: BackupId, cluster: ClusterId, head: ShardHead) -> Result<(), RestoreError> {
        let shard = head.shard;
        let begin = BeginRestore { backup, cluster, head };
        accepted(shard, self.router.ask_shard(shard, begin, STEP_WAIT).await?).map(drop)
    }

    /// Checks that all shards can begin. Returns true if all of them already have this backup.
    async fn probe(&mut self, backup: BackupId) -> Result<bool, RestoreError> {
        let mut was_before = true;
        for shard in self.shards() {
            match self.send(backup, shard, Restore::Probe).await {
                Ok(answer) => was_before &= answer == RestoreAnswer::Before,
                Err(error) => return Err(self.take_back(backup, error).await),
            }
        }
        Ok(was_before)
    }

    /// If one shard is not empty, makes all others stop waiting for the rest of this backup, whichever client began
    /// it.
    async fn take_back(&mut self, backup: BackupId, error: RestoreError) -> RestoreError {
        if matches!(error, RestoreError::NotEmpty { .. }) {
            for shard in self.shards() {
                if let Err(error) = self.send(backup, shard, Restore::Clear { limit: 0 }).await {
                    return error;
                }
            }
        }
        error
    }

    async fn step(&mut self, shard: ShardId, step: Restore) -> Result<(), RestoreError> {
        match &self.header {
            Some(header) => self.send(header.backup, shard, step).await.map(drop),
            None => Ok(()),
        }
    }

    async fn send(&mut self, backup: BackupId, shard: ShardId, step: Restore) -> Result<RestoreAnswer, RestoreError> {
        let wait = if step == Restore::Probe { PROBE_WAIT } else { STEP_WAIT };
        accepted(shard, self.router.ask_shard(shard, RestoreStep { backup, step }, wait).await?)
    }
}

fn pipeline(router: Router, backup: BackupId) -> Pipeline {
    Pipeline::new(Box::new(move |shard, chunks| {
        let router = router.clone();
        Box::pin(async move { router.ask_shard(shard, RestoreChunks { backup, chunks }, STEP_WAIT).await })
    }))
}

fn accepted(shard: ShardId, answer: RestoreAnswer) -> Result<RestoreAnswer, RestoreError> {
    match answer {
        RestoreAnswer::Declined(why) => Err(declined(shard, why)),
        done => Ok(done),
    }
}

fn declined(shard: ShardId, why: Declined) -> RestoreError {
    match why {
        Declined::NotEmpty => RestoreError::NotEmpty { shard },
        Declined::OtherBackup | Declined::OutOfOrder => RestoreError::Superseded { shard },
        Declined::Damaged => {
            let detail = format!("shard {shard} received other data than was sent");
            DamagedBackup { at: 0, detail }.into()
        }
    }
}
