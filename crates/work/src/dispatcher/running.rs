//! [`Running`]: the leased tasks of a queue.

use crate::tasks::{Phase, State, token};
use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

/// The part of a lease that the index needs.
#[derive(Debug)]
pub struct SeenLease {
    /// The request that got it: see [`token`].
    pub request: u64,
    pub until_ms: u64,
    pub key: Option<Arc<str>>,
    pub worker: Arc<str>,
    /// The time at which it began, or was last extended.
    pub updated_at_ms: u64,
}

impl SeenLease {
    pub fn of(id: &str, state: &State) -> Option<Self> {
        match &state.phase {
            Phase::Running(lease) => Some(Self {
                request: token::request_of(id, lease),
                until_ms: lease.until_ms,
                key: state.later.key.clone(),
                worker: lease.worker.as_str().into(),
                updated_at_ms: state.updated_at_ms,
            }),
            _ => None,
        }
    }
}

#[derive(Default)]
pub struct Running {
    leases: HashMap<Arc<str>, SeenLease>,
    by_request: BTreeSet<(u64, Arc<str>)>,
    by_end: BTreeSet<(u64, Arc<str>)>,
    pub by_key: Tally,
    pub by_worker: Tally,
}

impl Running {
    pub fn count(&self) -> usize {
        self.leases.len()
    }

    pub fn get(&self, id: &str) -> Option<&SeenLease> {
        self.leases.get(id)
    }

    /// Notes the lease of a task, or that it has none. Returns the one that it had before.
    pub fn set(&mut self, id: &Arc<str>, lease: Option<SeenLease>) -> Option<SeenLease> {
        let before = self.leases.remove(id);
        if let Some(before) = &before {
            before.key.iter().for_each(|key| self.by_key.remove(key));
            self.by_worker.remove(&before.worker);
            self.by_request.remove(&(before.request, id.clone()));
            self.by_end.remove(&(before.until_ms, id.clone()));
        }
        if let Some(lease) = lease {
            lease.key.iter().for_each(|key| self.by_key.add(key));
            self.by_worker.add(&lease.worker);
            self.by_request.insert((lease.request, id.clone()));
            self.by_end.insert((lease.until_ms, id.clone()));
            self.leases.insert(id.clone(), lease);
        }
        before
    }

    pub fn into_leases(self) -> HashMap<Arc<str>, SeenLease> {
        self.leases
    }

    /// The tasks that were leased for a request.
    pub fn of_request(&self, request: u64) -> Vec<Arc<str>> {
        let found = self.by_request.range((request, Arc::from(""))..).take_while(|(of, _)| *of == request);
        found.map(|(_, id)| id.clone()).collect()
    }

    /// Up to `limit` tasks whose leases have run out.
    pub fn run_out(&self, now_ms: u64, limit: usize) -> Vec<Arc<str>> {
        let found = self.by_end.iter().take_while(|(until_ms, _)| *until_ms <= now_ms);
        found.take(limit).map(|(_, id)| id.clone()).collect()
    }
}

/// A number of tasks for each name.
#[derive(Default)]
pub struct Tally(HashMap<Arc<str>, usize>);

impl Tally {
    pub fn get(&self, name: &str) -> usize {
        self.0.get(name).copied().unwrap_or(0)
    }

    pub fn add(&mut self, name: &Arc<str>) {
        *self.0.entry(name.clone()).or_default() += 1;
    }

    pub fn remove(&mut self, name: &str) {
        match self.0.get_mut(name) {
            Some(count) if *count > 1 => *count -= 1,
            _ => _ = self.0.remove(name),
        }
    }
}
