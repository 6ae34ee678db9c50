//! Where the files of a store are. Each is written as a whole or not at all.
//!
//! Directories do not use `object_store`, because it does not sync files to disk.

use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::{
    ObjectStore, ObjectStoreExt as _,
    aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey},
    path::Path as Key,
};
use std::{
    fs::{self, File},
    io::{self, ErrorKind, Read as _, Write as _},
    os::unix::fs::{MetadataExt as _, fchown, lchown},
    path::{Path, PathBuf},
    time::SystemTime,
};

pub const S3: &str = "s3://";
/// The end of the name of a file that is being written.
pub const PART: &str = ".part";

pub enum Place {
    Directory(PathBuf),
    Bucket { bucket: AmazonS3, prefix: Key },
}

impl Place {
    /// `s3://BUCKET/PREFIX`, with credentials and endpoint from the standard `AWS_…` variables, or a directory.
    pub fn open(name: &str) -> Result<Self, String> {
        if name.trim().is_empty() {
            return Err("it is empty; name a directory or s3://BUCKET/PREFIX".into());
        }
        let Some(path) = name.strip_prefix(S3) else { return Ok(Self::Directory(name.into())) };
        let prefix = path.split_once('/').map_or("", |(_, prefix)| prefix);
        let prefix = Key::parse(prefix).map_err(|error| error.to_string())?;
        let bucket =
            allow_own_scheme(AmazonS3Builder::from_env())?.with_url(name).build().map_err(|error| error.to_string())?;
        Ok(Self::Bucket { bucket, prefix })
    }

    pub async fn put(&self, name: &str, contents: Bytes) -> io::Result<()> {
        match self {
            Self::Directory(dir) => {
                let path = dir.join(name);
                blocking(move || write(path, &contents)).await
            }
            Self::Bucket { bucket, prefix } => {
                bucket.put(&under(prefix, name), contents.into()).await.map(drop).map_err(io::Error::from)
            }
        }
    }

    pub async fn get(&self, name: &str) -> io::Result<Bytes> {
        match self {
            Self::Directory(dir) => {
                let path = dir.join(name);
                let mut contents = Vec::new();
                blocking(move || open(&path)?.read_to_end(&mut contents).map(|_| contents.into())).await
            }
            Self::Bucket { bucket, prefix } => Ok(bucket.get(&under(prefix, name)).await?.bytes().await?),
        }
    }

    /// The first `bytes` of a file, or all of a shorter one. It may return more.
    pub async fn get_start(&self, name: &str, bytes: usize) -> io::Result<Vec<u8>> {
        let mut start = Vec::new();
        match self {
            Self::Directory(dir) => {
                let path = dir.join(name);
                blocking(move || open(&path)?.take(bytes as u64).read_to_end(&mut start).map(|_| start)).await
            }
            Self::Bucket { bucket, prefix } => {
                // A request for a range would fail if the file is empty.
                let mut body = bucket.get(&under(prefix, name)).await?.into_stream();
                while start.len() < bytes
                    && let Some(part) = body.try_next().await?
                {
                    start.extend_from_slice(&part);
                }
                Ok(start)
            }
        }
    }

    /// The names directly in `folder`, each with the time when it was written.
    pub async fn list(&self, folder: &'static str) -> io::Result<Vec<(String, SystemTime)>> {
        match self {
            Self::Directory(dir) => {
                let path = dir.join(folder);
                blocking(move || read_dir(path)).await
            }
            Self::Bucket { bucket, prefix } => {
                let folder = under(prefix, folder);
                let found = bucket.list_with_delimiter(Some(&folder)).await?.objects;
                // Some tools mark a folder with an empty object of its name.
                let named = found.into_iter().filter(|object| object.location != folder).map(|object| {
                    let name = object.location.filename().unwrap_or_default().to_owned();
                    (name, SystemTime::from(object.last_modified))
                });
                Ok(named.collect())
            }
        }
    }

    pub async fn delete(&self, name: &str) -> io::Result<()> {
        match self {
            Self::Directory(dir) => {
                let path = dir.join(name);
                blocking(move || fs::remove_file(path)).await
            }
            Self::Bucket { bucket, prefix } => Ok(bucket.delete(&under(prefix, name)).await?),
        }
    }
}

/// Allows plain HTTP for an endpoint that begins with `http://`, unless the environment forbids it.
fn allow_own_scheme(builder: AmazonS3Builder) -> Result<AmazonS3Builder, String> {
    let keys = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::Endpoint];
    let endpoint = keys.iter().find_map(|key| builder.get_config_value(key)).unwrap_or_default();
    if !endpoint.to_ascii_lowercase().starts_with("http://") {
        return Ok(builder);
    }
    match std::env::var("AWS_ALLOW_HTTP").unwrap_or_default().to_ascii_lowercase().as_str() {
        "" | "1" | "true" | "on" | "yes" | "y" => Ok(builder.with_allow_http(true)),
        _ => Err(format!("AWS_ALLOW_HTTP forbids the endpoint {endpoint}: use https://, or unset the variable")),
    }
}

fn under(prefix: &Key, name: &str) -> Key {
    name.split('/').fold(prefix.clone(), |key, part| key.join(part))
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?
}

/// Opens a regular file. To open a pipe would block the thread. A link without a target does not count as deleted.
fn open(path: &Path) -> io::Result<File> {
    match fs::metadata(path) {
        Ok(metadata) if metadata.is_file() => File::open(path),
        Ok(_) => Err(io::Error::other("it is not a regular file")),
        Err(error) if error.kind() == ErrorKind::NotFound && path.is_symlink() => {
            Err(io::Error::other("it is a link whose target does not exist"))
        }
        Err(error) => Err(error),
    }
}

/// Syncs the file before it gets its name, and then its directory. Only its owner may read it: a backup contains all
/// secrets of the cluster's entities.
///
/// Root gives its file to the owner of the directory, because the nodes must read and delete it. Other users cannot give
/// files away, and some file systems have no owners, so that step may fail.
fn write(path: PathBuf, contents: &[u8]) -> io::Result<()> {
    let dir = path.parent().ok_or(ErrorKind::InvalidInput)?;
    create_folder(dir)?;
    // The name is random: other tasks, and processes with the same id in other containers, may write the same block. A
    // temporary file has mode 0600, and is removed after an error.
    let mut part = tempfile::Builder::new().prefix("").suffix(PART).tempfile_in(dir)?;
    let owner = fs::metadata(dir)?;
    _ = fchown(part.as_file(), Some(owner.uid()), Some(owner.gid()));
    part.write_all(contents)?;
    part.as_file().sync_all()?;
    part.persist(&path)?;
    File::open(dir)?.sync_all()
}

/// Creates a folder of a store, and the store if that is new. Root gives the folder to the store's owner.
fn create_folder(folder: &Path) -> io::Result<()> {
    let store = folder.parent().ok_or(ErrorKind::InvalidInput)?;
    fs::create_dir_all(store)?;
    let owner = fs::metadata(store)?;
    match fs::create_dir(folder) {
        Ok(()) => _ = lchown(folder, Some(owner.uid()), Some(owner.gid())),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
        Err(error) => return Err(error),
    }
    Ok(())
}

fn read_dir(path: PathBuf) -> io::Result<Vec<(String, SystemTime)>> {
    let entries = match fs::read_dir(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut found = Vec::new();
    for entry in entries {
        let entry = entry?;
        let modified = match entry.metadata().and_then(|metadata| metadata.modified()) {
            Ok(modified) => modified,
            // Another process has deleted it.
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            // One such file must not hide the others. It counts as new, so it is not deleted for its age.
            Err(_) => SystemTime::now(),
        };
        found.push((entry.file_name().to_string_lossy().into_owned(), modified));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    #[tokio::test]
    async fn several_writers_of_one_file_all_succeed() {
        let dir = tempfile::tempdir().expect("a directory");
        let (place, contents) = (Place::Directory(dir.path().into()), Bytes::from(vec![7; 1 << 16]));
        let writes = (0..32).map(|_| place.put("blocks/one", contents.clone()));
        futures::future::try_join_all(writes).await.expect("written");
        assert_eq!(place.get("blocks/one").await.expect("read"), contents);
        assert_eq!(place.get_start("blocks/one", 10).await.expect("read"), [7; 10]);
        assert_eq!(place.list("blocks").await.expect("listed").len(), 1);
        assert_eq!(fs::metadata(dir.path().join("blocks/one")).expect("there").permissions().mode() & 0o777, 0o600);
    }
}
