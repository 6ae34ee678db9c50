//! The texts that `quorate init` writes. Those for other programs are the files of `cluster-config`, with the plan's nodes.

use super::plan::{Node, Plan};
use crate::cli::shell;
use quorate_telemetry::__private::program;
use std::{collections::BTreeMap, path::Path};

pub const ALERTS: &str = include_str!("../../../cluster-config/alerts.yml");
const HAPROXY: &str = include_str!("../../../cluster-config/haproxy.cfg");
const PROMETHEUS: &str = include_str!("../../../cluster-config/docker/prometheus.secure.yml");

pub const BALANCER_PORT: u16 = 8443;
/// Without this option, HAProxy does not start while one host name has no address.
pub const OPTIONAL_ADDRESSES: &str = " init-addr last,libc,none";

pub fn node(plan: &Plan, node: &Node) -> String {
    let mut sections = BTreeMap::<String, String>::new();
    for (key, value) in plan.settings_of(node) {
        let (section, leaf) = key.rsplit_once('.').unwrap_or(("", &key));
        *sections.entry(section.to_owned()).or_default() += &format!("{leaf} = {}\n", toml_value(&value));
    }
    let program = program::name();
    let mut text = format!(
        "# The node {}. Start it with `{program} node --config FOLDER/node.toml --data-dir DATA`.\n\
         # {{config_dir}} is the folder of this file. `{program} config show` lists all other keys.\n",
        node.name
    );
    for (section, lines) in sections.remove_entry("node").into_iter().chain(sections) {
        text += &format!("\n[{section}]\n{lines}");
    }
    text
}

/// A list has one line for each item.
pub fn toml_value(value: &toml::Value) -> String {
    match value.as_array() {
        Some(items) => format!("[\n{}]", items.iter().map(|item| format!("    {item},\n")).collect::<String>()),
        None => value.to_string(),
    }
}

pub fn haproxy(plan: &Plan) -> String {
    let for_hosts: Vec<&str> =
        body(HAPROXY).split("\n\n").filter(|part| !part.contains("\nresolvers docker")).collect();
    let adapted = for_hosts
        .join("\n\n")
        .replace(" resolvers docker", "")
        .replacen("global\n", "global\n    # The certificates are beside this file.\n    default-path config\n", 1)
        .replace("127.0.0.1:8000", &format!(":{BALANCER_PORT}"))
        .replace(r#""${CLIENT_TLS[*]}""#, "ssl crt https.pem")
        .replace(r#""${TLS[*]}""#, "ssl verify required ca-file ca.crt");
    let mut text = format!(
        "# HTTPS and gRPC on port {BALANCER_PORT}, or at the address in the variable LISTEN. Start it with `haproxy -f haproxy.cfg`.\n\n"
    );
    for line in adapted.lines() {
        if let Some(options) = line.strip_prefix(r#"    server n1 "${N1-127.0.0.1:8080}""#) {
            for node in &plan.nodes {
                text += &format!(
                    "    server {} {}{}\n",
                    node.name,
                    node.https_address(),
                    options.replace("n1", &node.name)
                );
            }
        } else if !line.starts_with("    server n") {
            text += &format!("{line}\n");
        }
    }
    text
}

pub fn prometheus(plan: &Plan) -> String {
    let targets: Vec<String> = plan.nodes.iter().map(Node::https_address).collect();
    let adapted = body(PROMETHEUS).replace("/etc/prometheus/", "");
    let adapted = adapted.replace(r#"["n1:8080", "n2:8080", "n3:8080"]"#, &format!("{targets:?}"));
    format!(
        "# Start it with `prometheus --config.file prometheus.yml`. The other files are beside this one.\n\n{adapted}"
    )
}

/// The variables for commands and the Python client. `admin` is the absolute path of their folder.
pub fn variables(plan: &Plan, admin: &Path) -> String {
    let urls: Vec<String> = plan.nodes.iter().map(Node::url).collect();
    let admin = quoted(admin);
    let program = program::name();
    format!(
        "# `source` this file. `{program} init` replaces it at each run.\n\
         export QUORATE_URL='{}'\n\
         export QUORATE_CA_FILE={admin}/ca.crt\n\
         export QUORATE_TOKEN=\"$(cat {admin}/token)\"\n",
        urls.join(",")
    )
}

/// A path as one word of a shell.
pub fn quoted(path: &Path) -> String {
    shell::quoted(&path.to_string_lossy())
}

/// A file without the comment at its top.
fn body(file: &str) -> &str {
    file.split_once("\n\n").map_or(file, |(_, body)| body)
}
