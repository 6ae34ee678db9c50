//! Where a backup is read from.

use super::{Failure, Progress, choice};
use crate::cli::args::BackupSource;
use bytes::Bytes;
use futures::{
    StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use quorate_backup::{Error, Series, Store};
use std::{
    fmt,
    fs::File,
    io::{self, Read as _},
    path::PathBuf,
};

/// Bytes read from a file at a time.
const PIECE_BYTES: usize = 64 << 10;

pub(super) enum Source {
    File(PathBuf),
    Store { store: Store, place: String, name: String },
}

pub(super) fn open_store(name: &str) -> Result<Store, Failure> {
    Store::open(name).map_err(|error| Failure::usage(error.to_string()))
}

impl Source {
    /// The backup that the arguments name. If they fit several, asks on a terminal, or fails with a list of them.
    pub async fn choose(source: &BackupSource, may_ask: bool) -> Result<Self, Failure> {
        match find(source).await? {
            Found::One(source) => Ok(source),
            Found::Several(store, series) => {
                let chosen = choice::choose(&source.from, &series, may_ask)?;
                Ok(Self::latest(store, &source.from, chosen))
            }
        }
    }

    /// All backups that fit the arguments, latest first.
    pub async fn candidates(source: &BackupSource) -> Result<Vec<Self>, Failure> {
        Ok(match find(source).await? {
            Found::One(source) => vec![source],
            Found::Several(store, series) => {
                series.iter().map(|series| Self::latest(store.clone(), &source.from, series)).collect()
            }
        })
    }

    fn latest(store: Store, place: &str, series: &Series) -> Self {
        Self::Store { store, place: place.to_owned(), name: series.latest.name.clone() }
    }

    /// Its bytes, from the first one. The progress line says what is done with them.
    pub async fn read(&self, what: &'static str) -> Result<BoxStream<'static, io::Result<Bytes>>, Failure> {
        let bytes = match self {
            Self::File(path) => {
                let file = File::open(path).map_err(|error| self.unreadable(&error))?;
                stream::iter(pieces(file)).boxed()
            }
            Self::Store { store, name, .. } => {
                let read = store.read(name).await.map_err(|error| Failure::operation(error.to_string()))?;
                read.map_err(io::Error::from).boxed()
            }
        };
        let mut progress = Progress::new(what);
        Ok(bytes.inspect_ok(move |piece| progress.add(piece.len())).boxed())
    }

    pub fn unreadable(&self, error: &dyn fmt::Display) -> Failure {
        Failure::usage(format!(
            "{self}: {error}; name a file or a store that `quorate backup` wrote and that this user may read"
        ))
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "{}", path.display()),
            Self::Store { place, name, .. } => write!(f, "{place}, {name}"),
        }
    }
}

enum Found {
    One(Source),
    Several(Store, Vec<Series>),
}

async fn find(BackupSource { from, backup, cluster }: &BackupSource) -> Result<Found, Failure> {
    if !Store::is_store(from) {
        return match (backup, cluster) {
            (None, None) => Ok(Found::One(Source::File(from.into()))),
            (Some(_), _) => Err(Failure::usage(format!("{from} is one backup: leave out --backup"))),
            (_, Some(_)) => Err(Failure::usage(format!("{from} is one backup: leave out --cluster"))),
        };
    }
    let store = open_store(from)?;
    let failure = |error: Error| match error {
        Error::Empty { .. } => Failure::usage(format!("{error}; name a file or a store that `quorate backup` wrote")),
        Error::NotFound { .. } => Failure::usage(format!("{error}: see `quorate backup list {from}`")),
        error => Failure::operation(error.to_string()),
    };
    let stored = match cluster {
        Some(id) => choice::latest_of_cluster(from, store.candidates().await.map_err(failure)?, id)?,
        None => match store.find(backup.as_deref()).await {
            Err(Error::SeveralClusters { .. }) => {
                let series = store.series().await.map_err(failure)?;
                return Ok(Found::Several(store, series));
            }
            found => found.map_err(failure)?,
        },
    };
    Ok(Found::One(Source::Store { store, place: from.clone(), name: stored.name }))
}

fn pieces(mut file: File) -> impl Iterator<Item = io::Result<Bytes>> {
    std::iter::from_fn(move || {
        let mut piece = vec![0; PIECE_BYTES];
        match file.read(&mut piece) {
            Ok(0) => None,
            Ok(read) => {
                piece.truncate(read);
                Some(Ok(piece.into()))
            }
            Err(error) => Some(Err(error)),
        }
    })
}
