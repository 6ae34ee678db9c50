//! Files that are read again when they change, so that certificates and access tokens can be replaced without a restart.

pub mod pem;
pub mod text;

use parking_lot::Mutex;
use quorate_telemetry::names;
use std::{fs, os::unix::fs::MetadataExt, path::PathBuf, sync::Arc, time::Duration};

/// Interval at which files are checked for changes.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Detects a change of a file: its device, inode, length and time of the last write.
type Stamp = Option<(u64, u64, u64, i64, i64)>;

/// A value that is read from files, and read again when they change. If they cannot be used then, the former value
/// stays in use: a failed renewal must not shut out anyone. Cheap to clone.
pub struct Reloaded<T>(Arc<Inner<T>>);

struct Inner<T> {
    /// A plural noun for the log and the metric, such as "access tokens".
    name: &'static str,
    paths: Vec<PathBuf>,
    load: Box<dyn Fn() -> Result<T, String> + Send + Sync>,
    current: Mutex<Arc<T>>,
    last_check: Mutex<LastCheck>,
}

/// The result of the last check of the files.
struct LastCheck {
    stamps: Vec<Stamp>,
    /// The error, if the files could not be used. They are then read at every check, because a repair may not change
    /// the stamps.
    failed: Option<String>,
}

impl<T: Send + Sync + 'static> Reloaded<T> {
    /// Reads the files.
    ///
    /// # Errors
    /// Those of `load`.
    pub fn open(
        name: &'static str,
        paths: Vec<PathBuf>,
        load: impl Fn() -> Result<T, String> + Send + Sync + 'static,
    ) -> Result<Self, String> {
        let stamps = stamps(&paths);
        let value = load()?;
        Ok(Self::new(name, paths, load, value, LastCheck { stamps, failed: None }))
    }

    /// Reads the files. If they cannot be used, logs an error and uses `fallback` until they can be.
    pub fn open_or(
        fallback: T,
        name: &'static str,
        paths: Vec<PathBuf>,
        load: impl Fn() -> Result<T, String> + Send + Sync + 'static,
    ) -> Self {
        let stamps = stamps(&paths);
        let (value, failed) = match load() {
            Ok(value) => (value, None),
            Err(error) => {
                tracing::error!("the {name} cannot be used: {error}");
                (fallback, Some(error))
            }
        };
        Self::new(name, paths, load, value, LastCheck { stamps, failed })
    }

    /// The stamps in `last_check` are older than the value: if the files changed meanwhile, they are read again.
    fn new(
        name: &'static str,
        paths: Vec<PathBuf>,
        load: impl Fn() -> Result<T, String> + Send + Sync + 'static,
        value: T,
        last_check: LastCheck,
    ) -> Self {
        let (current, last_check) = (Mutex::new(Arc::new(value)), Mutex::new(last_check));
        Self(Arc::new(Inner { name, paths, load: Box::new(load), current, last_check }))
    }

    /// The value in use.
    pub fn current(&self) -> Arc<T> {
        self.0.current.lock().clone()
    }

    /// Checks the files until this future is dropped. Passes the value in use to `checked` after each check.
    pub async fn watch(self, mut checked: impl FnMut(&T) + Send) {
        let mut tick = tokio::time::interval(CHECK_INTERVAL);
        loop {
            tick.tick().await;
            let this = self.clone();
            // A disk that hangs must block only this Tokio task.
            if let Err(error) = tokio::task::spawn_blocking(move || this.reload()).await {
                tracing::error!("the {} cannot be checked: {error}", self.0.name);
            }
            checked(&self.current());
        }
    }

    /// Reads the files if they have changed. Each error is logged once.
    pub fn reload(&self) {
        let inner = &*self.0;
        let mut last_check = inner.last_check.lock();
        let stamps = stamps(&inner.paths);
        if last_check.stamps == stamps && last_check.failed.is_none() {
            return;
        }
        last_check.stamps = stamps;
        match (inner.load)() {
            Ok(value) => {
                *inner.current.lock() = Arc::new(value);
                last_check.failed = None;
                tracing::info!("the {} were read again", inner.name);
            }
            Err(error) if last_check.failed.as_ref() == Some(&error) => {}
            Err(error) => {
                tracing::warn!("the changed {} cannot be used, so the previous ones stay in use: {error}", inner.name);
                last_check.failed = Some(error);
            }
        }
        let failed = if last_check.failed.is_some() { 1.0 } else { 0.0 };
        metrics::gauge!(names::RELOAD_FAILED, "files" => inner.name).set(failed);
    }
}

impl<T> Clone for Reloaded<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

fn stamps(paths: &[PathBuf]) -> Vec<Stamp> {
    let stamp = |path: &PathBuf| {
        let of = fs::metadata(path).ok()?;
        Some((of.dev(), of.ino(), of.len(), of.mtime(), of.mtime_nsec()))
    };
    paths.iter().map(stamp).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_that_could_not_be_used_are_read_again_even_if_their_stamps_are_the_same() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (path, moved) = (dir.path().join("token"), dir.path().join("moved"));
        fs::write(&path, "one").expect("written");
        let read = path.clone();
        let load = move || fs::read_to_string(&read).map_err(|error| error.to_string());
        let reloaded = Reloaded::open("tokens", vec![path.clone()], load).expect("a file");
        let value = || {
            reloaded.reload();
            reloaded.current().to_string()
        };
        assert_eq!(value(), "one");
        fs::rename(&path, &moved).expect("renamed");
        assert_eq!(value(), "one", "the former value stays in use");
        fs::write(&moved, "second").expect("written");
        fs::rename(&moved, &path).expect("renamed");
        // A repair that does not change the stamps, such as a change of permissions.
        reloaded.0.last_check.lock().stamps = stamps(&reloaded.0.paths);
        assert_eq!(value(), "second");
    }
}
