//! The statistics of one world. Its process prints them as one line, which the parent process parses.

use quorate_chaos::{
    history::{History, Operation},
    load::Workload,
};
use std::{fmt, ops::AddAssign};

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Summary {
    pub faults: u64,
    pub orders: u64,
    pub unknown: u64,
    pub register_operations: u64,
    pub requests: u64,
    /// The number of requests that were refused or got no response.
    pub undecided: u64,
    /// The number of complete backups.
    pub backups: u64,
}

const NAMES: [&str; 7] =
    ["faults", "orders acknowledged", "unknown", "register operations", "requests", "of them undecided", "backups"];

impl Summary {
    /// Counts the requests of a history.
    pub fn of(history: &History) -> Self {
        let count = |counts: fn(&Operation) -> bool| history.operations.iter().filter(|one| counts(one)).count() as u64;
        Self {
            orders: history.acknowledged_orders().len() as u64,
            unknown: history.undecided().iter().filter(|operation| operation.is_order()).count() as u64,
            register_operations: count(|operation| operation.workload == Workload::Register && operation.is_decided()),
            requests: history.operations.len() as u64,
            undecided: count(|operation| !operation.is_decided()),
            ..Self::default()
        }
    }

    /// Parses the output of [`Display`](fmt::Display).
    pub fn read(line: &str) -> Option<Self> {
        let mut counts = [0; NAMES.len()];
        let mut parts = line.split(", ");
        for (count, name) in counts.iter_mut().zip(NAMES) {
            *count = parts.next()?.strip_suffix(name)?.trim_end().parse().ok()?;
        }
        let [faults, orders, unknown, register_operations, requests, undecided, backups] = counts;
        parts.next().is_none().then_some(Self {
            faults,
            orders,
            unknown,
            register_operations,
            requests,
            undecided,
            backups,
        })
    }

    fn counts(&self) -> [u64; NAMES.len()] {
        [self.faults, self.orders, self.unknown, self.register_operations, self.requests, self.undecided, self.backups]
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, (count, name)) in self.counts().into_iter().zip(NAMES).enumerate() {
            write!(f, "{}{count} {name}", if i == 0 { "" } else { ", " })?;
        }
        Ok(())
    }
}

impl AddAssign for Summary {
    fn add_assign(&mut self, other: Self) {
        self.faults += other.faults;
        self.orders += other.orders;
        self.unknown += other.unknown;
        self.register_operations += other.register_operations;
        self.requests += other.requests;
        self.undecided += other.undecided;
        self.backups += other.backups;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_written_is_read_again_and_nothing_else() {
        let one = Summary {
            faults: 1,
            orders: 20,
            unknown: 3,
            register_operations: 400,
            requests: 5_000,
            undecided: 60,
            backups: 7,
        };
        assert_eq!(Summary::read(&one.to_string()), Some(one));
        let mut sum = one;
        sum += one;
        assert_eq!(sum.requests, 10_000);
        for other in ["", "1 faults", &format!("{one}, 7 more"), &one.to_string().replace("20", "many")] {
            assert_eq!(Summary::read(other), None, "{other}");
        }
    }
}
