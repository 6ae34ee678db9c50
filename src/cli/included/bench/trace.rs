//! Writes a line for each request to a file, with tabs between the columns.
//!
//! | column | meaning |
//! |---|---|
//! | `kind` | `request`; or `worker` for a task that a worker completed, and for a failed request of a worker |
//! | `due_us`, `sent_us`, `ended_us` | microseconds since 1970 |
//! | `node` | the position of the node in the report's `nodes` |
//! | `status` | the HTTP status, or 0 if no answer came |
//! | `error` | empty after a success |

use super::sender::Sample;
use crate::cli::Failure;
use std::{
    fs::File,
    io::{self, BufWriter, Write},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, SystemTime},
};
use tokio::time::Instant;

/// Shared by all connections. Cheap to clone.
#[derive(Clone)]
pub(super) struct Trace(Arc<Inner>);

struct Inner {
    path: PathBuf,
    created: Instant,
    created_since_epoch: Duration,
    /// The first error replaces the file.
    file: Mutex<io::Result<BufWriter<File>>>,
}

impl Trace {
    pub fn create(path: &Path) -> Result<Self, Failure> {
        let file =
            File::create(path).map_err(|error| Failure::usage(format!("--trace {}: {error}", path.display())))?;
        Ok(Self(Arc::new(Inner {
            path: path.to_owned(),
            created: Instant::now(),
            created_since_epoch: SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default(),
            file: Mutex::new(Ok(BufWriter::new(file))),
        })))
    }

    /// Writes the names of the columns at once, so that a script sees when the load starts.
    pub fn begin(&self) {
        self.write(|file| {
            writeln!(file, "kind\tdue_us\tsent_us\tended_us\tnode\tstatus\terror")?;
            file.flush()
        });
    }

    pub fn request(&self, sample: &Sample) {
        self.line("request", sample);
    }

    pub fn worker(&self, sample: &Sample) {
        self.line("worker", sample);
    }

    /// Flushes the file. Returns the first error, if there was one.
    pub fn finish(self) -> Result<(), Failure> {
        self.write(BufWriter::flush);
        match &*self.0.file.lock().unwrap_or_else(PoisonError::into_inner) {
            Ok(_) => Ok(()),
            Err(error) => Err(Failure::operation(format!("--trace {}: {error}", self.0.path.display()))),
        }
    }

    fn line(&self, kind: &str, sample: &Sample) {
        let micros = |time: Instant| (self.0.created_since_epoch + (time - self.0.created)).as_micros();
        let [due, sent, ended] = [sample.due, sample.sent, sample.ended].map(micros);
        let status = sample.status.unwrap_or(0);
        let error = sample.outcome.as_ref().err().map_or("", String::as_str);
        self.write(|file| writeln!(file, "{kind}\t{due}\t{sent}\t{ended}\t{}\t{status}\t{error}", sample.node));
    }

    fn write(&self, action: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>) {
        let mut file = self.0.file.lock().unwrap_or_else(PoisonError::into_inner);
        if let Ok(open) = &mut *file
            && let Err(error) = action(open)
        {
            *file = Err(error);
        }
    }
}
