//! Time series with labels, for the path of every request.
//!
//! The macros of `metrics` allocate for the labels at each call, and the recorder does so again. Here each thread keeps
//! its keys. It keeps no handles, so a recorder that an app installs later still gets the values.

use metrics::{Counter, Gauge, Histogram, Key, Label, Level, Metadata, with_recorder};
use std::cell::RefCell;

static METADATA: Metadata<'static> = Metadata::new("quorate", Level::INFO, None);

type Labels<'a> = &'a [(&'static str, &'a str)];

/// Like `metrics::counter!`, for labels of type `&str`. It allocates only for a new series.
#[macro_export]
macro_rules! counter {
    ($name:expr, $($label:literal => $value:expr),+) => { $crate::series::counter($name, &[$(($label, $value)),+]) };
}

/// Like [`counter!`], for a gauge.
#[macro_export]
macro_rules! gauge {
    ($name:expr, $($label:literal => $value:expr),+) => { $crate::series::gauge($name, &[$(($label, $value)),+]) };
}

/// Like [`counter!`], for a histogram.
#[macro_export]
macro_rules! histogram {
    ($name:expr, $($label:literal => $value:expr),+) => { $crate::series::histogram($name, &[$(($label, $value)),+]) };
}

pub fn counter(name: &'static str, labels: Labels<'_>) -> Counter {
    with_recorder(|recorder| recorder.register_counter(&key(name, labels), &METADATA))
}

pub fn gauge(name: &'static str, labels: Labels<'_>) -> Gauge {
    with_recorder(|recorder| recorder.register_gauge(&key(name, labels), &METADATA))
}

pub fn histogram(name: &'static str, labels: Labels<'_>) -> Histogram {
    with_recorder(|recorder| recorder.register_histogram(&key(name, labels), &METADATA))
}

fn key(name: &'static str, labels: Labels<'_>) -> Key {
    thread_local! {
        /// Sorted by name and labels.
        static KEYS: RefCell<Vec<Key>> = const { RefCell::new(Vec::new()) };
    }
    let compare = |key: &Key| {
        let known = key.labels().map(|label| (label.key(), label.value()));
        key.name().cmp(name).then_with(|| known.cmp(labels.iter().map(|(label, value)| (*label, *value))))
    };
    KEYS.with_borrow_mut(|keys| {
        let at = keys.binary_search_by(compare).unwrap_or_else(|at| {
            let labels: Vec<_> = labels.iter().map(|(label, value)| Label::new(*label, (*value).to_owned())).collect();
            keys.insert(at, Key::from_parts(name, labels).to_retained());
            at
        });
        keys[at].clone()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_series_gets_its_own_key_every_time() {
        let series = [("b", "/x", "200"), ("a", "/y", "200"), ("b", "/x", "404"), ("b", "/", "500"), ("a", "", "")];
        for (name, route, status) in series.into_iter().chain(series) {
            let labels = [("status", status), ("route", route)];
            assert_eq!(key(name, &labels), Key::from_parts(name, &labels));
        }
    }
}
