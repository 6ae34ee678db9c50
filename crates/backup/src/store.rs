//! The contents of a store.

mod erasures;
mod mark;
mod pruning;

pub use erasures::Erased;

use crate::{
    check::{Check, Contents},
    place::{Place, S3},
    series::{self, Entry, Series},
};
use blake3::Hash;
use bytes::{Bytes, BytesMut};
use futures::{
    Stream, StreamExt as _,
    stream::{self, BoxStream},
};
use quorate_runtime::{
    __private::supervision,
    cluster::backup::{BackupHeader, DamagedBackup, Lineage, RawSection, SECTION_BYTES_MAX, Sections, magic},
};
use std::{
    collections::{HashMap, HashSet},
    fmt::Display,
    io,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::task::JoinSet;

const BACKUPS: &str = "backups";
const BLOCKS: &str = "blocks";
/// Blocks that are written or read at a time.
const AT_ONCE: usize = 8;
/// The start of a manifest that usually has the whole header, in bytes. The rest grows with the size of the backup.
const HEADER_BYTES_USUAL: usize = 64 << 10;
/// Backups and records are timed by different machines, whose clocks may differ by this much.
const CLOCK_ERROR_MAX: Duration = Duration::from_secs(3600);

/// The reason why an operation on a store failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The store cannot be opened, read or written, or a file in it is missing or damaged.
    #[error("{store}: {why}")]
    Unusable {
        /// The directory or S3 URL of the store.
        store: String,
        /// The cause, for people.
        why: String,
    },
    /// The store has no backup at all.
    #[error("{store} has no backup")]
    Empty {
        /// The directory or S3 URL of the store.
        store: String,
    },
    /// The store has no backup of this name.
    #[error("{store} has no backup {name}")]
    NotFound {
        /// The directory or S3 URL of the store.
        store: String,
        /// The name that was asked for.
        name: String,
    },
    /// The backup is incomplete or fails its checks.
    #[error("the backup is damaged: {0}")]
    Damaged(#[from] DamagedBackup),
    /// The backup has a format that is newer than this build's.
    #[error("{0}")]
    Newer(String),
    /// The node that sent the backup has failed.
    #[error("the backup could not be read to its end: {0}")]
    Unreadable(String),
    /// The store belongs to an unrelated cluster. Nothing was written.
    #[error(
        "{store} has the backups of cluster {owner}, and cluster {cluster} was not restored from them; nothing was \
         added or deleted: restore one with `{program} restore {store}`, or give this cluster another directory or prefix",
        program = quorate_telemetry::__private::program::name()
    )]
    OtherCluster {
        /// The directory or S3 URL of the store.
        store: String,
        /// The id of the cluster whose backups the store has.
        owner: String,
        /// The id of the cluster that was refused.
        cluster: String,
    },
    /// The store no longer has the backups that the cluster has last seen in it.
    #[error(
        "{store} has lost this cluster's backups, such as {backup}, so erasures wait: mount the store on all nodes, or \
         keep the new one with `{program} backup accept-store`",
        program = quorate_telemetry::__private::program::name()
    )]
    Lost {
        /// The directory or S3 URL of the store.
        store: String,
        /// The name of the latest of those backups.
        backup: String,
    },
    /// The store has no single latest backup: see [`Store::series`].
    #[error("{store} has the backups of several clusters: {clusters}")]
    SeveralClusters {
        /// The directory or S3 URL of the store.
        store: String,
        /// A description of each series, with semicolons between them.
        clusters: String,
    },
}

/// A backup in a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    /// The time of the backup and the start of its id. Names sort by time.
    pub name: String,
    /// The time of the backup. Only whole seconds if it was read from the name.
    pub taken_at: SystemTime,
}

/// A new backup in a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Added {
    /// The name under which the store lists it.
    pub name: String,
    /// Its header and its size.
    pub contents: Contents,
    /// The size of the blocks that the store did not have.
    pub new_bytes: u64,
}

/// A directory or an S3 prefix with backups that share their blocks. Cheap to clone.
#[derive(Clone)]
pub struct Store {
    place: Arc<Place>,
    name: String,
    /// The result of the last listing, by name. A manifest never changes, so it need not be read again.
    known: Arc<Mutex<HashMap<String, Entry>>>,
}

impl Stored {
    fn is_from_future(&self) -> bool {
        self.taken_at > SystemTime::now() + CLOCK_ERROR_MAX
    }
}

impl Store {
    /// True if this is the name of a store and not of a single file.
    pub fn is_store(name: &str) -> bool {
        name.starts_with(S3) || name.ends_with('/') || Path::new(name).is_dir()
    }

    /// `s3://BUCKET/PREFIX`, or a directory.
    pub fn open(name: &str) -> Result<Self, Error> {
        let place = Place::open(name).map_err(|why| Error::Unusable { store: name.to_owned(), why })?;
        Ok(Self { place: Arc::new(place), name: name.to_owned(), known: Arc::default() })
    }

    /// Its backups, latest first.
    pub async fn list(&self) -> Result<Vec<Stored>, Error> {
        let found = self.place.list(BACKUPS).await.map_err(|error| self.unusable(&error))?;
        let stored = found.into_iter().filter_map(|(name, _)| Some(Stored { taken_at: time_in(&name)?, name }));
        let mut stored: Vec<Stored> = stored.collect();
        stored.sort_unstable_by(|a, b| b.name.cmp(&a.name));
        Ok(stored)
    }

    /// Its backups with their clusters, latest first. A file that cannot be read has no cluster.
    pub async fn entries(&self) -> Result<Vec<Entry>, Error> {
        let known = self.known.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let read = stream::iter(self.list().await?).map(|stored| {
            let known = known.get(&stored.name).filter(|entry| entry.lineage.is_some()).cloned();
            async move { if known.is_some() { known } else { self.entry(stored).await } }
        });
        let entries: Vec<Option<Entry>> = read.buffered(AT_ONCE).collect().await;
        let mut entries: Vec<Entry> = entries.into_iter().flatten().collect();
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.stored.taken_at));
        let by_name = entries.iter().map(|entry| (entry.stored.name.clone(), entry.clone())).collect();
        *self.known.lock().unwrap_or_else(PoisonError::into_inner) = by_name;
        Ok(entries)
    }

    /// Like [`Store::entries`], for the choice of a backup to restore.
    ///
    /// # Errors
    /// [`Error::Unusable`] if a file cannot be read, because it may be the latest backup of any cluster.
    pub async fn candidates(&self) -> Result<Vec<Entry>, Error> {
        let entries = self.entries().await?;
        if let Some((name, why)) =
            entries.iter().find_map(|entry| Some((&entry.stored.name, entry.read_error.as_ref()?)))
        {
            return Err(self.unusable(&format!("{name}: {why}; make it readable, or choose a backup by its name")));
        }
        Ok(entries)
    }

    /// `None` if another process has deleted the backup.
    async fn entry(&self, stored: Stored) -> Option<Entry> {
        let name = &stored.name;
        let mut header = None;
        for bytes in [HEADER_BYTES_USUAL, HEADER_BYTES_USUAL + SECTION_BYTES_MAX] {
            let start = match self.place.get_start(&format!("{BACKUPS}/{name}"), bytes).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
                Err(error) => return Some(Entry { stored, lineage: None, read_error: Some(error.to_string()) }),
                Ok(start) => start,
            };
            let mut sections = Sections::default();
            sections.feed(&start);
            if let Some(first) = sections.next_section().transpose() {
                header = first.ok().and_then(|section| section.header());
                break;
            }
        }
        Some(Entry::of(stored, header.as_ref()))
    }

    /// The series of backups that a restore can choose from, the one with the latest backup first.
    pub async fn series(&self) -> Result<Vec<Series>, Error> {
        Ok(series::all(&self.candidates().await?))
    }

    /// The backup with this name, or the latest one.
    ///
    /// # Errors
    /// Without a name, [`Error::SeveralClusters`] if the store has more than one series.
    pub async fn find(&self, name: Option<&str>) -> Result<Stored, Error> {
        let store = self.name.clone();
        if let Some(name) = name {
            let found = self.list().await?.into_iter().find(|stored| stored.name == name);
            return found.ok_or_else(|| Error::NotFound { store, name: name.to_owned() });
        }
        let entries = self.candidates().await?;
        let latest = self.only_series(&entries)?.map(|series| series.latest);
        // An unreadable backup may be the latest of this series. Its reader must fail, and not get an older one.
        let unreadable = entries.into_iter().next().filter(|entry| entry.lineage.is_none());
        unreadable.map(|entry| entry.stored).or(latest).ok_or(Error::Empty { store })
    }

    fn only_series(&self, entries: &[Entry]) -> Result<Option<Series>, Error> {
        let mut all = series::all(entries);
        if all.len() > 1 {
            let clusters = all.iter().map(Series::to_string).collect::<Vec<_>>().join("; ");
            return Err(Error::SeveralClusters { store: self.name.clone(), clusters });
        }
        Ok(all.pop())
    }

    /// The latest good backup in the series of a cluster.
    ///
    /// # Errors
    /// [`Error::OtherCluster`] if this cluster may not add to the store.
    pub(crate) async fn latest_of(&self, lineage: &Lineage) -> Result<Option<Entry>, Error> {
        let entries = self.entries().await?;
        if let Some(owner) = series::other_owner(&entries, lineage) {
            let (owner, cluster) = (owner.cluster.to_string(), lineage.cluster.to_string());
            return Err(Error::OtherCluster { store: self.name.clone(), owner, cluster });
        }
        for entry in series::of(&entries, lineage) {
            if self.is_good(&entry.stored).await {
                return Ok(Some(entry.clone()));
            }
        }
        Ok(None)
    }

    /// True if the manifest is readable to its end, and its time is plausible. A backup from a clock that was far ahead
    /// would otherwise stay the latest one, and no further one would be due.
    async fn is_good(&self, stored: &Stored) -> bool {
        !stored.is_from_future() && self.manifest(&stored.name).await.and_then(|manifest| references(&manifest)).is_ok()
    }

    /// Adds a backup as its bytes arrive. It is checked, and listed only if it is whole. A block that it shares with the
    /// latest backup is read, and written again if it is lost or damaged.
    ///
    /// # Errors
    /// [`Error::OtherCluster`] if the store belongs to a cluster that is not related to that of the backup.
    pub async fn add<E: Display>(&self, file: impl Stream<Item = Result<Bytes, E>> + Unpin) -> Result<Added, Error> {
        // Tasks go on while the file has no new bytes, so their requests do not time out.
        let mut writing = JoinSet::new();
        let added = self.write(file, &mut writing).await;
        // A write to a directory cannot be cancelled. After an error it must not go on behind the caller's back.
        if matches!(*self.place, Place::Directory(_)) {
            while writing.join_next().await.is_some() {}
        }
        added
    }

    async fn write<E: Display>(
        &self,
        mut file: impl Stream<Item = Result<Bytes, E>> + Unpin,
        writing: &mut JoinSet<Result<u64, Error>>,
    ) -> Result<Added, Error> {
        let (mut reusable, mut seen) = (HashSet::new(), HashSet::new());
        let (mut check, mut sections, mut new_bytes) = (Check::default(), Sections::default(), 0);
        let mut manifest = BytesMut::from(magic());
        while let Some(bytes) = file.next().await {
            let bytes = bytes.map_err(|error| Error::Unreadable(error.to_string()))?;
            check.feed(&bytes).map_err(|error| refused(check.newer_format(), error))?;
            sections.feed(&bytes);
            while let Some(section) = sections.next_section()? {
                // The header comes before all blocks.
                if let Some(header) = section.header() {
                    reusable = self.blocks_of_latest(&header.lineage()).await?;
                }
                if !section.is_block() {
                    manifest.extend_from_slice(&section.encode());
                    continue;
                }
                let hash = blake3::hash(&section.body);
                manifest.extend_from_slice(&RawSection::reference(hash.as_bytes().to_vec().into()).encode());
                if seen.insert(hash) {
                    writing.spawn(self.clone().keep_block(hash, section.body, reusable.contains(&hash)));
                }
                new_bytes += self.wait_for_blocks(writing, AT_ONCE - 1).await?;
            }
        }
        let contents = check.contents()?;
        new_bytes += self.wait_for_blocks(writing, 0).await?;
        let name = name_of(&contents.header);
        let written = self.place.put(&format!("{BACKUPS}/{name}"), manifest.freeze()).await;
        written.map_err(|error| self.unusable(&error))?;
        Ok(Added { name, contents, new_bytes })
    }

    /// Only these blocks are safe from [`Store::prune`]. If the latest manifest cannot be read, all blocks are written.
    async fn blocks_of_latest(&self, lineage: &Lineage) -> Result<HashSet<Hash>, Error> {
        let Some(latest) = self.latest_of(lineage).await? else { return Ok(HashSet::new()) };
        Ok(self.manifest(&latest.stored.name).await.and_then(|manifest| references(&manifest)).unwrap_or_default())
    }

    /// Writes a block, unless it is reusable and intact. Returns the number of written bytes.
    async fn keep_block(self, hash: Hash, body: Bytes, is_reusable: bool) -> Result<u64, Error> {
        let (name, bytes) = (block(hash), body.len() as u64);
        if is_reusable {
            if self.place.get(&name).await.is_ok_and(|stored| stored == body) {
                return Ok(0);
            }
            tracing::warn!(store = self.name, block = name, "a block is lost, damaged or unreadable; writing it again");
        }
        self.place.put(&name, body).await.map(|()| bytes).map_err(|error| self.unusable(&error))
    }

    /// Waits until at most `left` blocks are in progress. Returns the number of bytes that the others have written.
    async fn wait_for_blocks(&self, writing: &mut JoinSet<Result<u64, Error>>, left: usize) -> Result<u64, Error> {
        let mut bytes = 0;
        while writing.len() > left
            && let Some(written) = writing.join_next().await
        {
            bytes += written.map_err(|error| self.unusable(&error))??;
        }
        Ok(bytes)
    }

    /// The file of a backup, as its node has sent it.
    pub async fn read(&self, name: &str) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        let mut parts = vec![Part::Here(magic())];
        for section in sections(&self.manifest(name).await?)? {
            parts.push(match section.is_reference() {
                true => Part::Block(hash_in(&section)?),
                false => Part::Here(section.encode()),
            });
        }
        let store = self.clone();
        let read = stream::iter(parts).map(move |part| {
            let store = store.clone();
            async move {
                match part {
                    Part::Here(bytes) => Ok(bytes),
                    Part::Block(hash) => store.block_in_task(hash).await,
                }
            }
        });
        Ok(read.buffered(AT_ONCE).boxed())
    }

    /// The task goes on while the reader takes no bytes, so its request does not time out.
    async fn block_in_task(&self, hash: Hash) -> Result<Bytes, Error> {
        let store = self.clone();
        let read = supervision::spawn(async move { store.block(hash).await }).await;
        read.ok().flatten().unwrap_or_else(|| Err(self.unusable(&format!("{} was not read", block(hash)))))
    }

    async fn block(&self, hash: Hash) -> Result<Bytes, Error> {
        let name = block(hash);
        let body = self.place.get(&name).await.map_err(|error| self.unusable(&format!("{name}: {error}")))?;
        if blake3::hash(&body) != hash {
            return Err(self.unusable(&format!("{name} is damaged")));
        }
        Ok(RawSection::block(body).encode())
    }

    async fn manifest(&self, name: &str) -> Result<Bytes, Error> {
        self.manifest_if_there(name).await?.ok_or_else(|| self.unusable(&format!("{name} does not exist")))
    }

    async fn manifest_if_there(&self, name: &str) -> Result<Option<Bytes>, Error> {
        match self.place.get(&format!("{BACKUPS}/{name}")).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(|error| self.unusable(&format!("{BACKUPS}/{name} cannot be read: {error}"))),
        }
    }

    fn unusable(&self, why: &dyn Display) -> Error {
        Error::Unusable { store: self.name.clone(), why: why.to_string() }
    }
}

enum Part {
    Here(Bytes),
    Block(Hash),
}

fn sections(manifest: &[u8]) -> Result<Vec<RawSection>, Error> {
    let mut reader = Sections::default();
    reader.feed(manifest);
    let read: Result<_, _> = std::iter::from_fn(|| reader.next_section().transpose()).collect();
    read.map_err(|error| refused(reader.newer_format(), error))
}

fn refused(newer_format: Option<&str>, error: DamagedBackup) -> Error {
    newer_format.map_or(error.into(), |why| Error::Newer(why.to_owned()))
}

/// The blocks of a manifest, which must be complete.
fn references(manifest: &[u8]) -> Result<HashSet<Hash>, Error> {
    let sections = sections(manifest)?;
    if !sections.last().is_some_and(RawSection::is_trailer) {
        return Err(
            DamagedBackup { at: manifest.len() as u64, detail: "the file ends before its trailer".into() }.into()
        );
    }
    Ok(sections.iter().filter(|section| section.is_reference()).map(hash_in).collect::<Result<_, _>>()?)
}

fn hash_in(reference: &RawSection) -> Result<Hash, DamagedBackup> {
    Hash::from_slice(&reference.body)
        .map_err(|_| DamagedBackup { at: 0, detail: "it refers to a block that cannot exist".into() })
}

fn block(hash: Hash) -> String {
    format!("{BLOCKS}/{}", hash.to_hex())
}

/// Its time comes first, so that names sort by time. Colons are not allowed everywhere.
fn name_of(header: &BackupHeader) -> String {
    let taken_at = UNIX_EPOCH + Duration::from_millis(header.taken_at_ms);
    let time = humantime::format_rfc3339_seconds(taken_at).to_string().replace(':', "-");
    format!("{time}-{}", &header.backup.to_string()[..8])
}

fn time_in(name: &str) -> Option<SystemTime> {
    let (time, _) = name.rsplit_once('-')?;
    let (date, time) = time.split_once('T')?;
    humantime::parse_rfc3339(&format!("{date}T{}", time.replace('-', ":"))).ok()
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        Self::other(error.to_string())
    }
}
