//! The lines that tell the operator how far the copy is, and what the mirror waits for.

use crate::{
    error::{Error, Setback},
    reader::Delivery,
    run::Options,
};
use std::{
    collections::BTreeMap,
    pin::pin,
    time::{Duration, Instant},
};

/// The interval of the lines about a load or a backlog.
const CATCHING_UP_EVERY: Duration = Duration::from_secs(2);
/// The interval of the lines about the lag, and about a server that is down.
const FOLLOWING_EVERY: Duration = Duration::from_secs(10);
/// A response that takes longer is reported. Before that, the next host gets its turn if one does not respond.
const RESPONSE_EXPECTED: Duration = Duration::from_secs(6);

pub(crate) struct Progress<'a> {
    options: &'a Options,
    parts: BTreeMap<i32, Part>,
    /// The changes that this session has copied.
    changes: usize,
    changes_reported: usize,
    /// The number of rows in `_set_aside`.
    pub set_aside: i64,
    reported_at: Instant,
    written_at: Instant,
    complained_at: Option<Instant>,
}

#[derive(Debug, Default)]
struct Part {
    behind_ms: i64,
    in_snapshot: bool,
    /// It has reached the end of the feed in this session.
    has_caught_up: bool,
}

impl<'a> Progress<'a> {
    pub fn new(options: &'a Options) -> Self {
        let now = Instant::now();
        Self {
            options,
            parts: BTreeMap::new(),
            changes: 0,
            changes_reported: 0,
            set_aside: 0,
            reported_at: now,
            written_at: now,
            complained_at: None,
        }
    }

    /// Begins a session with these parts, each with its `in_snapshot`.
    pub fn begin(&mut self, parts: impl Iterator<Item = (i32, bool)>) {
        self.parts = parts.map(|(part, in_snapshot)| (part, Part { in_snapshot, ..Part::default() })).collect();
        (self.changes, self.changes_reported) = (0, 0);
        self.report();
    }

    pub fn written(&mut self, deliveries: &[Delivery]) {
        for Delivery { from, page, .. } in deliveries {
            let part = self.parts.entry(from.part).or_default();
            (part.behind_ms, part.in_snapshot) = (page.behind_ms, page.in_snapshot);
            part.has_caught_up |= page.is_last();
            self.changes += page.data.len();
            self.written_at = Instant::now();
        }
        let every = if self.has_caught_up() { FOLLOWING_EVERY } else { CATCHING_UP_EVERY };
        if self.changes > self.changes_reported && self.reported_at.elapsed() >= every {
            self.report();
        }
    }

    /// True if every part has reached the end of the feed in this session.
    pub fn has_caught_up(&self) -> bool {
        self.parts.values().all(|part| part.has_caught_up)
    }

    pub fn report(&mut self) {
        let (parts, changes) = (self.parts.len(), self.changes);
        let loaded = self.parts.values().filter(|part| !part.in_snapshot).count();
        let behind_ms = self.parts.values().map(|part| part.behind_ms).max().unwrap_or(0);
        let state = if loaded < parts {
            format!("loading: {changes} rows copied, {loaded} of {parts} parts done")
        } else if self.has_caught_up() {
            format!("caught up: {changes} changes copied, {behind_ms} ms behind")
        } else if changes == 0 {
            format!("catching up from the stored cursors of {parts} parts")
        } else {
            format!("catching up: {changes} changes copied, {behind_ms} ms behind")
        };
        match self.set_aside {
            0 => self.note(&state),
            1 => self.note(&format!("{state}; 1 row is set aside in _set_aside")),
            rows => self.note(&format!("{state}; {rows} rows are set aside in _set_aside")),
        }
        (self.changes_reported, self.reported_at) = (changes, Instant::now());
    }

    pub fn note(&self, line: &str) {
        (self.options.note)(line);
    }

    /// Waits for a response of PostgreSQL that needs no lock, and reports a long wait. A pool accepts requests while
    /// its server is down, and holds them back.
    pub async fn wait_for<T, E: Into<Setback>>(
        &mut self,
        response: impl Future<Output = Result<T, E>>,
    ) -> Result<T, Setback> {
        let mut response = pin!(response);
        loop {
            match tokio::time::timeout(RESPONSE_EXPECTED, &mut response).await {
                Ok(result) => return result.map_err(Into::into),
                Err(_) => self.waiting("PostgreSQL does not respond").map_err(Setback::Fatal)?,
            }
        }
    }

    /// Reports that a server is down.
    ///
    /// # Errors
    /// A single run has waited for too long.
    pub fn waiting(&mut self, reason: &str) -> Result<(), Error> {
        if let Some(patience) = self.options.once.filter(|patience| self.written_at.elapsed() >= *patience) {
            return Err(Error::Unavailable(format!("{reason}; gave up after {patience:?}, which --wait sets")));
        }
        if self.complained_at.is_none_or(|at| at.elapsed() >= FOLLOWING_EVERY) {
            (self.options.note)(&format!("waiting: {reason}"));
            self.complained_at = Some(Instant::now());
        }
        Ok(())
    }
}
