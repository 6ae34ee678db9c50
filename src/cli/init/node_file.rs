//! A node's `node.toml`. The operator may have edited it, so single values change, and the rest of the text stays.

use super::{
    change::Change,
    directory::Directory,
    host::Host,
    plan::{self, LISTEN_KEYS, Node, Settings},
    templates,
};
use crate::{
    cli::{Failure, certs::SECRET},
    config::{CONFIG_DIR, given_values},
};
use std::{collections::BTreeSet, ops::Range};
use toml::{
    Value,
    de::{DeTable, DeValue},
};

pub fn name(node: &Node) -> String {
    format!("{}/node.toml", node.name)
}

/// The values in the file. The error is one line for the operator.
pub fn read(dir: &Directory, node: &Node) -> Result<Settings, String> {
    let name = name(node);
    // The node's own reader finds unknown keys, and quotes no secret.
    given_values(Some(&dir.path.join(&name)), Vec::new()).map_err(|error| error.problems().join("; "))?;
    let text = dir.read(&name).map_err(|error| format!("{name}: {error}"))?;
    values(&text).ok_or_else(|| format!("{name} is not TOML; correct it"))
}

/// The host for which a file with these values was written.
pub fn host(values: &Settings) -> Option<Host> {
    Host::of_address(values.get("node.advertise")?.as_str()?)
}

/// Writes the file, or changes the values that `change` concerns. Returns the values that the node will have.
pub fn write(dir: &mut Directory, change: &Change, node: &Node) -> Result<Settings, Failure> {
    let name = name(node);
    // It may have the key of a card gateway.
    dir.add(&name, &templates::node(&change.plan, node), SECRET)?;
    let planned = change.plan.settings_of(node);
    let mut found = match read(dir, node) {
        Ok(found) => found,
        Err(problem) => {
            dir.errors.push(problem);
            return Ok(planned);
        }
    };
    let mut changed = planned.clone();
    changed.retain(|key, value| found.get(key) != Some(value) && must_change(change, node, key, &found));
    if !changed.is_empty() {
        match with_values(&dir.require(&name)?, &changed) {
            Some(text) => dir.replace(&name, &text, SECRET)?,
            None => dir.errors.push(format!(
                "the layout of {name} lets this command change nothing; copy {} from {} by hand",
                listed(changed.keys()),
                plan::FILE
            )),
        }
        found.extend(changed);
    }
    compare(dir, &name, &found, &planned);
    Ok(found)
}

/// Warns of the files that the values name in the node's folder, and that it lacks.
pub fn check_named_files(dir: &mut Directory, node: &Node, values: &Settings) {
    let mut values: Vec<&Value> = values
        .iter()
        .filter(|(key, _)| key.ends_with("_file") || *key == "http.tokens")
        .map(|(_, value)| value)
        .collect();
    while let Some(value) = values.pop() {
        values.extend(value.as_array().into_iter().flatten().filter_map(|token| token.get("token_file")));
        let Some(file) = value.as_str().and_then(|text| text.strip_prefix(CONFIG_DIR)) else { continue };
        let file = format!("{}/{file}", node.name);
        if !dir.has(&file) {
            dir.warnings.push(format!("{file} is missing, and {} names it; put it there", name(node)));
        }
    }
}

fn must_change(change: &Change, node: &Node, key: &str, found: &Settings) -> bool {
    match key {
        "node.seeds" => change.resets_seeds,
        "node.advertise" => change.has_moved(node),
        _ if LISTEN_KEYS.contains(&key) => {
            // For an IP address, only the operator writes `0.0.0.0`, as NAT requires.
            let is_wildcard = found.get(key).is_some_and(|value| !plan::is_address_of_machine(key, value));
            let is_chosen = is_wildcard && host(found).is_some_and(|host| host.is_ip_address());
            change.has_moved(node) && !is_chosen
        }
        _ => change.keys.iter().any(|changed| changed == key),
    }
}

/// Warns of values that differ from the plan. Either file may be the stale one.
fn compare(dir: &mut Directory, name: &str, found: &Settings, planned: &Settings) {
    let is_compared = |key: &str| plan::is_cluster_key(key) || ["node.advertise", "node.seeds"].contains(&key);
    let keys = found.keys().chain(planned.keys());
    let differing: BTreeSet<&String> =
        keys.filter(|key| is_compared(key) && found.get(*key) != planned.get(*key)).collect();
    if !differing.is_empty() {
        dir.warnings.push(format!(
            "{name} and {} differ in {}; correct the stale file, or delete {name} and run `{}`",
            plan::FILE,
            listed(differing),
            dir.command()
        ));
    }
}

fn listed<'a>(keys: impl IntoIterator<Item = &'a String>) -> String {
    keys.into_iter().map(|key| format!("`{key}`")).collect::<Vec<_>>().join(", ")
}

fn values(text: &str) -> Option<Settings> {
    let mut values = Settings::new();
    let mut rest: Vec<(String, Value)> = toml::from_str::<toml::Table>(text).ok()?.into_iter().collect();
    while let Some((key, value)) = rest.pop() {
        match value {
            Value::Table(table) => rest.extend(table.into_iter().map(|(leaf, value)| (format!("{key}.{leaf}"), value))),
            value => drop(values.insert(key, value)),
        }
    }
    Some(values)
}

/// `None` if the result would not have exactly the intended values.
fn with_values(text: &str, changed: &Settings) -> Option<String> {
    let mut intended = values(text)?;
    intended.extend(changed.clone());
    let mut text = text.to_owned();
    for (key, value) in changed {
        let value = templates::toml_value(value);
        let span = span_of(DeTable::parse(&text).ok()?.get_ref(), key);
        match span {
            Some(span) => text.replace_range(span, &value),
            None => insert(&mut text, key, &value),
        }
    }
    (values(&text)? == intended).then_some(text)
}

/// The place of a key's value in the text.
fn span_of(table: &DeTable<'_>, key: &str) -> Option<Range<usize>> {
    let (first, rest) = key.split_once('.').unwrap_or((key, ""));
    let (_, value) = table.iter().find(|(name, _)| name.get_ref() == first)?;
    match value.get_ref() {
        _ if rest.is_empty() => Some(value.span()),
        DeValue::Table(inner) => span_of(inner, rest),
        _ => None,
    }
}

/// Adds a key below the header of its section, or with a new header.
fn insert(text: &mut String, key: &str, value: &str) {
    let (section, leaf) = key.rsplit_once('.').unwrap_or(("", key));
    let header = format!("[{section}]");
    let line = format!("{leaf} = {value}\n");
    if !text.ends_with('\n') {
        text.push('\n');
    }
    let mut lines: Vec<&str> = text.split_inclusive('\n').collect();
    match lines.iter().position(|line| line.trim_start().starts_with(&header)) {
        Some(index) => lines.insert(index + 1, &line),
        None => lines.extend(["\n", &header, "\n", &line]),
    }
    *text = lines.concat();
}
