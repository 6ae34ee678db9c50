//! The contents of a store.

use crate::{
    check::{Check, Contents},
    place::{Place, S3},
};
use blake3::Hash;
use bytes::{Bytes, BytesMut};
use futures::{
    Stream, StreamExt as _,
    stream::{self, BoxStream},
};
use quorate_runtime::cluster::backup::{BackupHeader, DamagedBackup, RawSection, Sections, magic};
use std::{
    collections::HashSet,
    fmt::Display,
    io,
    path::Path,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::task::JoinSet;

const BACKUPS: &str = "backups";
const BLOCKS: &str = "blocks";
/// Blocks that are written or read at a time.
const AT_ONCE: usize = 8;
/// Backups that are kept, however old they are: another process may be adding one that shares blocks with the latest.
const KEPT_MIN: usize = 2;
/// A younger block may belong to a backup that is being added.
const BLOCK_AGE_MIN: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{store}: {why}")]
    Unusable { store: String, why: String },
    #[error("{store} has no backup")]
    Empty { store: String },
    #[error("{store} has no backup {name}")]
    NotFound { store: String, name: String },
    #[error("the backup is damaged: {0}")]
    Damaged(#[from] DamagedBackup),
    /// The backup has a format that is newer than this build's.
    #[error("{0}")]
    Newer(String),
    /// The node that sent the backup has failed.
    #[error("the backup could not be read to its end: {0}")]
    Unreadable(String),
}

/// A backup in a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    pub name: String,
    pub taken_at: SystemTime,
}

/// A new backup in a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Added {
    pub name: String,
    pub contents: Contents,
    /// The size of the blocks that the store did not have.
    pub new_bytes: u64,
}

#[derive(Clone)]
pub struct Store {
    place: Arc<Place>,
    name: String,
}

impl Store {
    /// True if this is the name of a store and not of a single file.
    pub fn is_store(name: &str) -> bool {
        name.starts_with(S3) || name.ends_with('/') || Path::new(name).is_dir()
    }

    /// `s3://BUCKET/PREFIX`, or a directory.
    pub fn open(name: &str) -> Result<Self, Error> {
        let place = Place::open(name).map_err(|why| Error::Unusable { store: name.to_owned(), why })?;
        Ok(Self { place: Arc::new(place), name: name.to_owned() })
    }

    /// Its backups, latest first.
    pub async fn list(&self) -> Result<Vec<Stored>, Error> {
        let found = self.place.list(BACKUPS).await.map_err(|error| self.unusable(&error))?;
        let stored = found.into_iter().filter_map(|(name, _)| Some(Stored { taken_at: time_in(&name)?, name }));
        let mut stored: Vec<Stored> = stored.collect();
        stored.sort_unstable_by(|a, b| b.name.cmp(&a.name));
        Ok(stored)
    }

    /// The backup with this name, or the latest one.
    pub async fn find(&self, name: Option<&str>) -> Result<Stored, Error> {
        let store = self.name.clone();
        let mut all = self.list().await?.into_iter();
        match name {
            None => all.next().ok_or(Error::Empty { store }),
            Some(name) => {
                let found = all.find(|stored| stored.name == name);
                found.ok_or_else(|| Error::NotFound { store, name: name.to_owned() })
            }
        }
    }

    /// Adds a backup as its bytes arrive. It is checked, and listed only if it is whole. A block that it shares with the
    /// latest backup is read, and written again if it is lost or damaged.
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
        let reusable = self.blocks_of_latest().await?;
        let mut seen = HashSet::new();
        let (mut check, mut sections, mut new_bytes) = (Check::default(), Sections::default(), 0);
        let mut manifest = BytesMut::from(magic());
        while let Some(bytes) = file.next().await {
            let bytes = bytes.map_err(|error| Error::Unreadable(error.to_string()))?;
            check.feed(&bytes).map_err(|error| refused(check.newer_format(), error))?;
            sections.feed(&bytes);
            while let Some(section) = sections.next_section()? {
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
    async fn blocks_of_latest(&self) -> Result<HashSet<Hash>, Error> {
        let Some(latest) = self.list().await?.into_iter().next() else { return Ok(HashSet::new()) };
        Ok(self.manifest(&latest.name).await.and_then(|manifest| references(&manifest)).unwrap_or_default())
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
                    Part::Block(hash) => store.block(hash).await,
                }
            }
        });
        Ok(read.buffered(AT_ONCE).boxed())
    }

    async fn block(&self, hash: Hash) -> Result<Bytes, Error> {
        let name = block(hash);
        let body = self.place.get(&name).await.map_err(|error| self.unusable(&format!("{name}: {error}")))?;
        if blake3::hash(&body) != hash {
            return Err(self.unusable(&format!("{name} is damaged")));
        }
        Ok(RawSection::block(body).encode())
    }

    /// Deletes backups that were taken more than `keep` ago, and the blocks that only they need. The latest two stay.
    /// Returns the number of deleted backups. No block is deleted while a backup of a newer format stays.
    pub async fn prune(&self, keep: Duration) -> Result<usize, Error> {
        let now = SystemTime::now();
        let is_older = |time: SystemTime, than| now.duration_since(time).is_ok_and(|age| age > than);
        let all = self.list().await?;
        let (old, kept): (Vec<_>, Vec<_>) =
            all.into_iter().enumerate().partition(|(at, stored)| *at >= KEPT_MIN && is_older(stored.taken_at, keep));
        for (_, stored) in &old {
            self.delete(&format!("{BACKUPS}/{}", stored.name)).await?;
        }
        if old.is_empty() {
            return Ok(0);
        }
        let mut needed = HashSet::new();
        for (_, stored) in kept {
            needed.extend(references(&self.manifest(&stored.name).await?)?.into_iter().map(block));
        }
        for (name, written_at) in self.place.list(BLOCKS).await.map_err(|error| self.unusable(&error))? {
            let name = format!("{BLOCKS}/{name}");
            if !needed.contains(&name) && is_older(written_at, BLOCK_AGE_MIN) {
                self.delete(&name).await?;
            }
        }
        Ok(old.len())
    }

    async fn delete(&self, name: &str) -> Result<(), Error> {
        self.place.delete(name).await.map_err(|error| self.unusable(&format!("{name}: {error}")))
    }

    async fn manifest(&self, name: &str) -> Result<Bytes, Error> {
        let read = self.place.get(&format!("{BACKUPS}/{name}")).await;
        read.map_err(|error| self.unusable(&format!("{name}: {error}")))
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

fn references(manifest: &[u8]) -> Result<HashSet<Hash>, Error> {
    Ok(sections(manifest)?.iter().filter(|section| section.is_reference()).map(hash_in).collect::<Result<_, _>>()?)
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
