//! Time series with labels, for the path of every request.
//!
//! The macros of `metrics` allocate for the labels at each call, and the recorder does so again. Here each thread keeps
//! its keys. It keeps handles only of Quorate's own recorder, so any other recorder still gets the values.

use metrics::{Counter, Gauge, Histogram, Key, Label, Level, Metadata, Recorder, with_recorder};
use std::{cell::RefCell, ptr, sync::OnceLock};

static METADATA: Metadata<'static> = Metadata::new("quorate", Level::INFO, None);

type Labels<'a> = &'a [(&'static str, &'a str)];

/// The address of Quorate's recorder, once that is the global one.
static OWN_RECORDER: OnceLock<usize> = OnceLock::new();

/// The series of one kind that a thread has used, sorted by name and labels. Their handles belong to Quorate's recorder.
type Known<H> = RefCell<Vec<(Key, Option<H>)>>;

thread_local! {
    static COUNTERS: Known<Counter> = const { RefCell::new(Vec::new()) };
    static GAUGES: Known<Gauge> = const { RefCell::new(Vec::new()) };
    static HISTOGRAMS: Known<Histogram> = const { RefCell::new(Vec::new()) };
}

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
    COUNTERS.with(|known| handle(known, name, labels, |recorder, key| recorder.register_counter(key, &METADATA)))
}

pub fn gauge(name: &'static str, labels: Labels<'_>) -> Gauge {
    GAUGES.with(|known| handle(known, name, labels, |recorder, key| recorder.register_gauge(key, &METADATA)))
}

pub fn histogram(name: &'static str, labels: Labels<'_>) -> Histogram {
    HISTOGRAMS.with(|known| handle(known, name, labels, |recorder, key| recorder.register_histogram(key, &METADATA)))
}

/// Call it after Quorate's recorder was installed, on a thread without a local one.
#[cfg(feature = "prometheus")]
pub(crate) fn note_own_recorder() {
    OWN_RECORDER.get_or_init(|| with_recorder(address));
}

fn address(recorder: &dyn Recorder) -> usize {
    ptr::from_ref(recorder).addr()
}

fn handle<H: Clone>(
    known: &Known<H>,
    name: &'static str,
    labels: Labels<'_>,
    register: fn(&dyn Recorder, &Key) -> H,
) -> H {
    let compare = |(key, _): &(Key, Option<H>)| {
        let known = key.labels().map(|label| (label.key(), label.value()));
        key.name().cmp(name).then_with(|| known.cmp(labels.iter().map(|(label, value)| (*label, *value))))
    };
    let mut series = known.borrow_mut();
    let at = series.binary_search_by(compare).unwrap_or_else(|at| {
        let labels: Vec<_> = labels.iter().map(|(label, value)| Label::new(*label, (*value).to_owned())).collect();
        series.insert(at, (Key::from_parts(name, labels).to_retained(), None));
        at
    });
    let (key, kept) = &mut series[at];
    with_recorder(|recorder| match OWN_RECORDER.get() == Some(&address(recorder)) {
        true => kept.get_or_insert_with(|| register(recorder, key)).clone(),
        false => register(recorder, key),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_series_gets_its_own_key_every_time() {
        let series = [("b", "/x", "200"), ("a", "/y", "200"), ("b", "/x", "404"), ("b", "/", "500"), ("a", "", "")];
        let known = Known::default();
        for (name, route, status) in series.into_iter().chain(series) {
            let labels = [("status", status), ("route", route)];
            assert_eq!(handle(&known, name, &labels, |_, key| key.clone()), Key::from_parts(name, &labels));
        }
    }

    #[test]
    #[cfg(feature = "prometheus")]
    fn kept_handle_takes_no_values_from_a_local_recorder() {
        let (global, local) =
            (crate::metrics(), metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder());
        note_own_recorder();
        let count = |by| counter("kept_total", &[("route", "a")]).increment(by);
        count(1);
        metrics::with_local_recorder(&local, || count(20));
        count(2);
        assert!(global.render().contains("kept_total{route=\"a\"} 3\n"));
        assert!(local.handle().render().contains("kept_total{route=\"a\"} 20\n"));
    }
}
