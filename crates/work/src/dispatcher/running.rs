//! [`Running`]: the leased tasks of a queue.

use crate::tasks::{Phase, State, token};
use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

/// The part of a lease that the index needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SeenLease {
    /// The request that got it: see [`token`].
    request: u64,
    until_ms: u64,
}

impl SeenLease {
    pub fn of(id: &str, state: &State) -> Option<Self> {
        match &state.phase {
            Phase::Running(lease) => Some(Self { request: token::request_of(id, lease), until_ms: lease.until_ms }),
            _ => None,
        }
    }
}

#[derive(Default)]
pub struct Running {
    leases: HashMap<Arc<str>, SeenLease>,
    by_request: BTreeSet<(u64, Arc<str>)>,
    by_end: BTreeSet<(u64, Arc<str>)>,
}

impl Running {
    pub fn count(&self) -> usize {
        self.leases.len()
    }

    /// Notes the lease of a task, or that it has none. Returns `true` if the task had one before.
    pub fn set(&mut self, id: &Arc<str>, lease: Option<SeenLease>) -> bool {
        let before = self.leases.remove(id);
        if let Some(before) = before {
            self.by_request.remove(&(before.request, id.clone()));
            self.by_end.remove(&(before.until_ms, id.clone()));
        }
        if let Some(lease) = lease {
            self.leases.insert(id.clone(), lease);
            self.by_request.insert((lease.request, id.clone()));
            self.by_end.insert((lease.until_ms, id.clone()));
        }
        before.is_some()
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
