//! Reads the standard environment variables of OpenTelemetry, by the rules of its specification.
//!
//! An empty variable counts as unset. The case of a choice such as `none` does not matter. A value that the node cannot
//! use gives a warning and is ignored: platforms set these variables for every program, so none may stop a node.

use crate::config::without_credentials;
use opentelemetry_sdk::trace::Sampler;
use quorate_client::outbound::HttpUrl;
use std::collections::HashMap;

const DEFAULT_ENDPOINT: &str = "http://localhost:4318";

/// The variables of a process, and the warnings about those that were read.
pub(in crate::cli) struct Variables {
    values: HashMap<String, String>,
    warnings: Vec<String>,
}

impl Variables {
    pub fn of_process() -> Self {
        let texts = std::env::vars_os().map(|(name, value)| (name.display().to_string(), value.display().to_string()));
        Self::new(texts)
    }

    fn new(all: impl Iterator<Item = (String, String)>) -> Self {
        let values = all.filter(|(name, value)| name.starts_with("OTEL_") && !value.trim().is_empty());
        Self { values: values.map(|(name, value)| (name, value.trim().to_owned())).collect(), warnings: Vec::new() }
    }

    /// The warnings so far. The log does not exist yet when the variables are read.
    pub fn into_warnings(self) -> Vec<String> {
        self.warnings
    }

    /// The URL that gets the traces, or `None` if the node sends none. `setting` is `telemetry.otlp_endpoint`.
    pub(super) fn traces_url(&mut self, setting: Option<&str>) -> Option<String> {
        if self.choice("OTEL_SDK_DISABLED", &["true", "false"]) == Some("true") {
            return None;
        }
        let exporter = self.exporter();
        if exporter == Some("none") {
            return None;
        }
        let url = setting
            .map(with_traces_path)
            .or_else(|| self.url("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"))
            .or_else(|| self.url("OTEL_EXPORTER_OTLP_ENDPOINT").as_deref().map(with_traces_path))
            .or_else(|| exporter.map(|_| with_traces_path(DEFAULT_ENDPOINT)))?;
        self.check_only("PROTOCOL", "http/protobuf", "the node sends only `http/protobuf`, whose usual port is 4318");
        self.check_only("COMPRESSION", "none", "the node sends its traces uncompressed");
        Some(url)
    }

    /// The headers of each request to the collector.
    pub(super) fn headers(&mut self) -> HashMap<String, String> {
        self.pairs(&self.exporter_variable("HEADERS"))
    }

    /// The attributes of the resource. `service` and `instance` apply unless the variables name others.
    pub(super) fn attributes(&mut self, service: &str, instance: &str) -> HashMap<String, String> {
        let mut attributes = self.pairs("OTEL_RESOURCE_ATTRIBUTES");
        if let Some(name) = self.values.get("OTEL_SERVICE_NAME") {
            attributes.insert("service.name".into(), name.clone());
        }
        attributes.entry("service.name".into()).or_insert_with(|| service.into());
        attributes.entry("service.instance.id".into()).or_insert_with(|| instance.into());
        attributes
    }

    pub(super) fn sampler(&mut self) -> Sampler {
        let known = [
            "always_on",
            "always_off",
            "traceidratio",
            "parentbased_always_on",
            "parentbased_always_off",
            "parentbased_traceidratio",
        ];
        let name = self.choice("OTEL_TRACES_SAMPLER", &known).unwrap_or("parentbased_always_on");
        let root = match name.trim_start_matches("parentbased_") {
            "always_off" => Sampler::AlwaysOff,
            "traceidratio" => Sampler::TraceIdRatioBased(self.ratio("OTEL_TRACES_SAMPLER_ARG").unwrap_or(1.0)),
            _ => Sampler::AlwaysOn,
        };
        if name.starts_with("parentbased_") { Sampler::ParentBased(Box::new(root)) } else { root }
    }

    /// `otlp` or `none`, if the list of exporters has one of them.
    fn exporter(&mut self) -> Option<&'static str> {
        let name = "OTEL_TRACES_EXPORTER";
        let list = self.values.get(name)?.to_ascii_lowercase();
        let mut chosen = None;
        for exporter in list.split(',').map(str::trim) {
            match exporter {
                "otlp" => chosen = Some("otlp"),
                "none" => chosen = chosen.or(Some("none")),
                "" => {}
                other => self.ignore(name, other, "the node knows only the exporters `otlp` and `none`"),
            }
        }
        chosen
    }

    /// The name of an option of the exporter: that for traces if it is set, or else that for all signals.
    fn exporter_variable(&self, option: &str) -> String {
        let for_traces = format!("OTEL_EXPORTER_OTLP_TRACES_{option}");
        if self.values.contains_key(&for_traces) { for_traces } else { format!("OTEL_EXPORTER_OTLP_{option}") }
    }

    /// Warns if an option of the exporter has any value but the supported one.
    fn check_only(&mut self, option: &str, supported: &str, why: &str) {
        let name = self.exporter_variable(option);
        if let Some(value) = self.values.get(&name).cloned()
            && !value.eq_ignore_ascii_case(supported)
        {
            self.ignore(&name, &value, why);
        }
    }

    fn choice(&mut self, name: &str, known: &[&'static str]) -> Option<&'static str> {
        let value = self.values.get(name)?.clone();
        let found = known.iter().copied().find(|known| known.eq_ignore_ascii_case(&value));
        if found.is_none() {
            self.ignore(name, &value, &format!("write one of {}", known.join(", ")));
        }
        found
    }

    fn ratio(&mut self, name: &str) -> Option<f64> {
        let value = self.values.get(name)?.clone();
        let ratio = value.parse().ok().filter(|ratio| (0.0..=1.0).contains(ratio));
        if ratio.is_none() {
            self.ignore(name, &value, "write a number from 0 to 1");
        }
        ratio
    }

    fn url(&mut self, name: &str) -> Option<String> {
        let url = self.values.get(name)?.clone();
        if let Err(why) = HttpUrl::parse(&url) {
            self.ignore(name, &without_credentials(&url), &why.to_string());
            return None;
        }
        Some(url)
    }

    /// Reads `key=value,key=value`. The warning does not show the text, because headers hold credentials.
    fn pairs(&mut self, name: &str) -> HashMap<String, String> {
        let Some(list) = self.values.get(name) else { return HashMap::new() };
        let pairs = list.split(',').filter(|pair| !pair.trim().is_empty()).map(|pair| {
            let (key, value) = pair.split_once('=')?;
            Some((percent_decoded(key.trim())?, percent_decoded(value.trim())?))
        });
        let Some(mut pairs) = pairs.collect::<Option<HashMap<_, _>>>() else {
            self.warnings.push(format!("{name} is ignored: write it as key=value,key=value"));
            return HashMap::new();
        };
        pairs.retain(|_, value| !value.is_empty());
        pairs
    }

    fn ignore(&mut self, name: &str, value: &str, why: &str) {
        self.warnings.push(format!("`{value}` in {name} is ignored: {why}"));
    }
}

/// The URL for traces at a collector that takes all signals.
fn with_traces_path(endpoint: &str) -> String {
    let (base, query) = endpoint.split_at(endpoint.find('?').unwrap_or(endpoint.len()));
    format!("{}/v1/traces{query}", base.trim_end_matches('/'))
}

/// A `%` without two hexadecimal digits stays as it is. `None` if the result is not UTF-8.
fn percent_decoded(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let digits = part.get(..2).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
        let (byte, rest) = match digits {
            Some(digits) => (u8::from_str_radix(digits, 16).ok()?, &part[2..]),
            None => (b'%', part),
        };
        bytes.push(byte);
        bytes.extend_from_slice(rest.as_bytes());
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests;
