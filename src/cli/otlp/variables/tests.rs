use super::*;

/// `text` has `NAME=value` for each variable, with a semicolon between them, and without `OTEL_`.
fn variables(text: &str) -> Variables {
    let pairs = text.split(';').filter_map(|pair| pair.split_once('='));
    Variables::new(pairs.map(|(name, value)| (format!("OTEL_{name}"), value.to_owned())))
}

#[test]
fn the_setting_comes_before_the_endpoint_for_traces_and_that_before_the_general_one() {
    let both = "EXPORTER_OTLP_ENDPOINT=http://all;EXPORTER_OTLP_TRACES_ENDPOINT=http://traces/in/";
    for (text, setting, url) in [
        ("", None, None),
        (both, Some("http://ours/"), Some("http://ours/v1/traces")),
        (both, None, Some("http://traces/in/")),
        ("EXPORTER_OTLP_ENDPOINT=http://all/a/?b=c", None, Some("http://all/a/v1/traces?b=c")),
        ("EXPORTER_OTLP_ENDPOINT=http://all;EXPORTER_OTLP_TRACES_ENDPOINT=", None, Some("http://all/v1/traces")),
        ("EXPORTER_OTLP_ENDPOINT=;TRACES_EXPORTER=", None, None),
        ("TRACES_EXPORTER=OTLP", None, Some("http://localhost:4318/v1/traces")),
        ("TRACES_EXPORTER=None", Some("http://ours"), None),
        ("SDK_DISABLED=TRUE;TRACES_EXPORTER=otlp", Some("http://ours"), None),
        ("SDK_DISABLED=False;EXPORTER_OTLP_PROTOCOL=HTTP/protobuf", Some("http://ours"), Some("http://ours/v1/traces")),
        ("EXPORTER_OTLP_PROTOCOL=grpc", None, None),
    ] {
        let mut variables = variables(text);
        assert_eq!(variables.traces_url(setting).as_deref(), url, "{text}");
        assert_eq!(variables.into_warnings(), [""; 0], "{text}");
    }
}

#[test]
fn a_value_that_the_node_cannot_use_is_ignored_with_a_warning() {
    for (text, warning) in [
        ("SDK_DISABLED=1", "`1` in OTEL_SDK_DISABLED is ignored: write one of true, false"),
        ("TRACES_EXPORTER=zipkin", "`zipkin` in OTEL_TRACES_EXPORTER is ignored"),
        ("TRACES_EXPORTER=console, otlp", "`console` in OTEL_TRACES_EXPORTER is ignored"),
        ("EXPORTER_OTLP_PROTOCOL=grpc", "only `http/protobuf`"),
        ("EXPORTER_OTLP_PROTOCOL=http/protobuf;EXPORTER_OTLP_TRACES_PROTOCOL=http/json", "OTLP_TRACES_PROTOCOL"),
        ("EXPORTER_OTLP_COMPRESSION=gzip", "uncompressed"),
        ("EXPORTER_OTLP_TRACES_ENDPOINT=collector:4317", "`collector:4317` in OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"),
        ("EXPORTER_OTLP_TRACES_ENDPOINT=http://ada:hunter2@collector", "@collector"),
        ("EXPORTER_OTLP_HEADERS=Bearer hunter2", "OTEL_EXPORTER_OTLP_HEADERS is ignored"),
        ("TRACES_SAMPLER=xray", "`xray` in OTEL_TRACES_SAMPLER"),
        ("TRACES_SAMPLER=traceidratio;TRACES_SAMPLER_ARG=NaN", "from 0 to 1"),
    ] {
        let mut variables = variables(&format!("EXPORTER_OTLP_ENDPOINT=http://all;{text}"));
        assert_eq!(variables.traces_url(None).as_deref(), Some("http://all/v1/traces"), "{text}");
        assert_eq!(variables.headers(), HashMap::new());
        variables.sampler();
        let warnings = variables.into_warnings();
        assert!(matches!(&warnings[..], [only] if only.contains(warning) && !only.contains("hunter2")), "{warnings:?}");
    }
}

#[test]
fn the_service_name_comes_from_its_variable_then_from_the_attributes_then_from_the_program() {
    for (text, service, instance) in [
        ("", "quorate", "n1"),
        ("SERVICE_NAME=;RESOURCE_ATTRIBUTES=service.name=", "quorate", "n1"),
        ("SERVICE_NAME=;RESOURCE_ATTRIBUTES=a=b, service.name = caf%C3%A9%2C 5%,", "café, 5%", "n1"),
        ("SERVICE_NAME=till;RESOURCE_ATTRIBUTES=service.name=shop,service.instance.id=pod-7", "till", "pod-7"),
    ] {
        let attributes = variables(text).attributes("quorate", "n1");
        assert_eq!([&attributes["service.name"], &attributes["service.instance.id"]], [service, instance], "{text}");
    }
}

#[test]
fn headers_for_traces_replace_the_general_ones_unless_they_are_empty() {
    for (for_traces, key) in [("", "Basic YQ=="), ("key=other", "other")] {
        let text = format!("EXPORTER_OTLP_HEADERS=key=Basic%20YQ==;EXPORTER_OTLP_TRACES_HEADERS={for_traces}");
        assert_eq!(variables(&text).headers()["key"], key);
    }
}

#[test]
fn the_case_of_a_sampler_does_not_matter() {
    for (text, sampler) in [
        ("TRACES_SAMPLER=", "ParentBased(AlwaysOn)"),
        ("TRACES_SAMPLER=ALWAYS_OFF", "AlwaysOff"),
        ("TRACES_SAMPLER=ParentBased_TraceIdRatio;TRACES_SAMPLER_ARG=0.01", "ParentBased(TraceIdRatioBased(0.01))"),
    ] {
        assert_eq!(format!("{:?}", variables(text).sampler()), sampler);
    }
}
