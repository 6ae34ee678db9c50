//! Brings the folders of a directory into line with its plan.

use super::{
    certificates::Issuer,
    change::Change,
    directory::Directory,
    host::Host,
    node_file,
    plan::{self, HTTPS_PORT, Node, Plan},
    secrets,
    templates::{self, OPTIONAL_ADDRESSES},
    unit,
};
use crate::cli::{
    Failure,
    certs::{PUBLIC, SECRET},
};
use quorate_telemetry::__private::program;
use std::fs;

const HAPROXY: &str = "haproxy/haproxy.cfg";
const PROMETHEUS: &str = "prometheus/prometheus.yml";
const PLAN_COMMENT: &str = "# `quorate init` makes the other files from this one, and names those that differ. No node reads it.\n\
    # Write each key whole and in quotes, as in \"cluster.shards\" = 6.";

/// A new plan gets the hashes of its first tokens.
pub fn write(dir: &mut Directory, change: &mut Change) -> Result<(), Failure> {
    refuse_conflicts(dir, change)?;
    if change.is_first() {
        secrets::create(dir, change)?;
    }
    let change = &*change;
    let plan = &change.plan;
    let secret = secrets::current(dir, &change.before)?;
    let issuer = Issuer::load(dir, change)?;
    for node in change.removed() {
        delete_folder(dir, node)?;
    }
    let stored = toml::to_string(plan).map_err(|error| Failure::operation(error.to_string()))?;
    // An unchanged plan keeps the operator's comments.
    if toml::to_string(&Plan::read(&dir.path)?).as_ref() != Ok(&stored) {
        dir.replace(plan::FILE, &format!("{}\n\n{stored}", program::named(PLAN_COMMENT)), SECRET)?;
    }

    secrets::distribute(dir, plan, &secret)?;
    for node in &plan.nodes {
        issuer.write_root(dir, &node.name)?;
        issuer.write_node(dir, node)?;
        let values = node_file::write(dir, change, node)?;
        unit::write(dir, node, &values)?;
        node_file::check_named_files(dir, node, &values);
    }
    for folder in ["admin", "haproxy", "prometheus"] {
        issuer.write_root(dir, folder)?;
    }
    issuer.write_balancer(dir, plan)?;
    write_node_list(dir, change, HAPROXY, templates::haproxy)?;
    write_node_list(dir, change, PROMETHEUS, templates::prometheus)?;
    dir.add("prometheus/alerts.yml", &program::named(templates::ALERTS), PUBLIC)?;
    let admin = std::path::absolute(dir.path.join("admin")).map_err(|error| Failure::operation(error.to_string()))?;
    dir.replace("admin/env", &templates::variables(plan, &admin), PUBLIC)?;
    secrets::check_tokens(dir, plan);
    issuer.check_authority(dir);
    Ok(())
}

fn refuse_conflicts(dir: &Directory, change: &Change) -> Result<(), Failure> {
    let path = dir.path.display();
    if let Some(node) = change.added().iter().find(|node| dir.has(&node.name)) {
        return Err(Failure::operation(format!(
            "{path}/{} exists, but {} has no such node; move it away",
            node.name,
            plan::FILE
        )));
    }
    if change.is_first() && dir.has("admin/ca.crt") {
        return Err(Failure::operation(format!(
            "{path} has the files of a cluster, but no {}; put it back",
            plan::FILE
        )));
    }
    Ok(())
}

/// Deletes only the files that the command has written, because the folder may hold the node's data.
fn delete_folder(dir: &mut Directory, node: &Node) -> Result<(), Failure> {
    let name = &node.name;
    for file in ["secret", "ca.crt", "node.crt", "node.key", "https.crt", "https.key", "node.toml"] {
        dir.delete(&format!("{name}/{file}"))?;
    }
    dir.delete(&unit::name(node))?;
    if dir.has(name) && fs::remove_dir(dir.path.join(name)).is_err() {
        dir.warnings.push(format!("the folder {name} has other files, so it stays; delete it if you do not need them"));
    }
    Ok(())
}

/// Writes a file that lists the nodes. If it differs from the template, and is stale, the new text goes beside it.
fn write_node_list(
    dir: &mut Directory,
    change: &Change,
    name: &str,
    template: fn(&Plan) -> String,
) -> Result<(), Failure> {
    let text = template(&change.plan);
    let beside = format!("{name}.new");
    let found = dir.read(name).unwrap_or_default();
    // Files of old releases lack this option, and do not count as edited for that.
    let is_for = |plan| template(plan).replace(OPTIONAL_ADDRESSES, "") == found.replace(OPTIONAL_ADDRESSES, "");
    if !dir.has(name) || is_for(&change.before) || is_for(&change.plan) {
        dir.replace(name, &text, PUBLIC)?;
    } else if let Some(defect) = defect_of_list(name, &found, &change.plan) {
        dir.warnings.push(format!(
            "{name} differs from this release's text, so it stays, but it {defect}; correct it from {beside}"
        ));
        return dir.replace(&beside, &text, PUBLIC);
    }
    dir.delete(&beside)
}

/// The reason why an edited list of the nodes is stale. A node that only a comment names is left out on purpose.
fn defect_of_list(name: &str, text: &str, plan: &Plan) -> Option<String> {
    let planned: Vec<String> = plan.nodes.iter().map(Node::https_address).collect();
    let mut active = text.lines().flat_map(|line| addresses(line.split('#').next().unwrap_or(line)));
    if let Some(address) = active.find(|address| !planned.iter().any(|one| one == address)) {
        return Some(format!("has {address}, which is no node"));
    }
    if let Some(address) = planned.iter().find(|one| !addresses(text).any(|address| address == *one)) {
        return Some(format!("lacks {address}"));
    }
    if name == HAPROXY && !text.contains("backend keyed") {
        return Some("lacks `backend keyed`, so it can report a write as refused although it has taken effect".into());
    }
    let has_host_names = plan.nodes.iter().any(|node| !node.host.is_ip_address());
    (name == HAPROXY && has_host_names && !text.contains("init-addr"))
        .then(|| "lacks `init-addr`, so HAProxy does not start while a host name has no address".into())
}

/// The words of a text that could be the HTTPS address of a node.
fn addresses(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|one: char| one.is_whitespace() || "\"',#".contains(one));
    // Brackets belong to an IPv6 address, or to a list of YAML.
    let words = words.map(|word| word.trim_end_matches(']'));
    let words = words.map(|word| if word.contains("]:") { word } else { word.trim_start_matches('[') });
    words.filter(|word| word.ends_with(&format!(":{HTTPS_PORT}")) && Host::of_address(word).is_some())
}
