//! Released macros that Quorate no longer uses.

/// Like `metrics::counter!`, for labels of type `&str`.
#[macro_export]
macro_rules! counter {
    ($name:expr, $($label:literal => $value:expr),+) => {
        $crate::__private::metrics::counter!($name, $($label => <str as ToOwned>::to_owned($value)),+)
    };
}

/// Like [`counter!`], for a gauge.
#[macro_export]
macro_rules! gauge {
    ($name:expr, $($label:literal => $value:expr),+) => {
        $crate::__private::metrics::gauge!($name, $($label => <str as ToOwned>::to_owned($value)),+)
    };
}

/// Like [`counter!`], for a histogram.
#[macro_export]
macro_rules! histogram {
    ($name:expr, $($label:literal => $value:expr),+) => {
        $crate::__private::metrics::histogram!($name, $($label => <str as ToOwned>::to_owned($value)),+)
    };
}

#[cfg(all(test, feature = "prometheus"))]
mod tests {
    #[test]
    fn macros_take_borrowed_labels() {
        let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
        let route = String::from("a");
        metrics::with_local_recorder(&recorder, || {
            counter!("calls", "route" => &route).increment(1);
            gauge!("open", "route" => route.as_str()).set(2.0);
            histogram!("took", "route" => "a").record(3.0);
        });
        let text = recorder.handle().render();
        for line in [r#"calls{route="a"} 1"#, r#"open{route="a"} 2"#, r#"took_sum{route="a"} 3"#] {
            assert!(text.contains(line), "{text}");
        }
    }
}
