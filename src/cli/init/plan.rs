//! [`Plan`]: the nodes and the settings of a cluster, which `DIR/cluster.toml` keeps between the runs of the command.

use super::host::Host;
use crate::{
    cli::Failure,
    config::{CONFIG_DIR, Loaded, Override},
};
use quorate_runtime::config::{NODE_NAME_FIX, is_node_name};
use quorate_telemetry::__private::program;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt, io, net::SocketAddr, path::Path};
use toml::Value;

pub const FILE: &str = "cluster.toml";
const CLUSTER_PORT: u16 = 7101;
pub const HTTPS_PORT: u16 = 8080;
/// The directory has other things with these names.
const RESERVED_NAMES: [&str; 5] = ["admin", "authority", "haproxy", "prometheus", FILE];
/// The command itself sets the keys that begin with these words.
const OWN_KEYS: [&str; 7] =
    ["node.name", "node.advertise", "node.seeds", "cluster.secret", "transport.tls.", "http.tls.", "http.tokens"];
const GATEWAY_SECRETS: [&str; 2] = ["QUORATE__GATEWAY__API_KEY", "QUORATE__GATEWAY__WEBHOOK_SECRET"];
/// The keys with the addresses on which a node listens.
pub const LISTEN_KEYS: [&str; 2] = ["node.listen", "node.http"];
/// The keys that name a file in a node's folder.
const FILE_KEYS: [(&str, &str); 6] = [
    ("cluster.secret_file", "secret"),
    ("transport.tls.ca_file", "ca.crt"),
    ("transport.tls.certificate_file", "node.crt"),
    ("transport.tls.key_file", "node.key"),
    ("http.tls.certificate_file", "https.crt"),
    ("http.tls.key_file", "https.key"),
];

/// Values by their whole keys, such as `cluster.shards`.
pub type Settings = BTreeMap<String, Value>;

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Plan {
    /// The further names in the certificate of HAProxy.
    pub balancer: Vec<Host>,
    /// The settings of all nodes.
    pub settings: Settings,
    pub nodes: Vec<Node>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Node {
    pub name: String,
    pub host: Host,
    /// Its seeds, and its other keys of the section `[node]`.
    pub settings: Settings,
}

impl Plan {
    /// An empty plan if the directory has none.
    pub fn read(dir: &Path) -> Result<Self, Failure> {
        let path = dir.join(FILE);
        let unusable = |why: &dyn fmt::Display| Failure::usage(format!("{}: {why}", path.display()));
        match quorate_net::files::text::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(unusable(&error)),
            // The whole error would quote a line, which may have a secret.
            Ok(text) => toml::from_str(&text).map_err(|error| {
                let before = text.get(..error.span().map_or(0, |span| span.start)).unwrap_or_default();
                unusable(&format_args!("line {}: {}", before.matches('\n').count() + 1, error.message()))
            }),
        }
    }

    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.name == name)
    }

    /// Adds the nodes that are new, with `settings` as their own.
    pub fn add_nodes(&mut self, nodes: &[(String, Host)], settings: &Settings) -> Result<(), Failure> {
        let known = self.nodes.len();
        for (name, host) in nodes {
            self.add_node(Node { name: name.clone(), host: host.clone(), settings: settings.clone() })?;
        }
        let addresses = self.addresses();
        for (index, node) in self.nodes.iter_mut().enumerate().skip(known) {
            let mut seeds = addresses.clone();
            if known > 0 {
                // An added node is not among its own seeds, so it can never found a second cluster.
                seeds.remove(index);
            }
            node.settings.insert("node.seeds".into(), seeds.into());
        }
        Ok(())
    }

    pub fn move_node(&mut self, name: &str, host: &Host) -> Result<(), Failure> {
        let index = self.index_of(name)?;
        let node = &mut self.nodes[index];
        if node.host != *host {
            node.host = host.clone();
            node.settings.retain(|key, value| !is_address_of_machine(key, value));
        }
        Ok(())
    }

    pub fn remove_node(&mut self, name: &str) -> Result<(), Failure> {
        let index = self.index_of(name)?;
        if self.nodes.len() == 1 {
            return Err(Failure::usage(format!("{name} is the last node, and cannot be removed; first add another")));
        }
        self.nodes.remove(index);
        Ok(())
    }

    /// Makes all nodes the seeds of each node. A node then finds its cluster through any member, and nodes that have
    /// never run can still form one.
    pub fn reset_seeds(&mut self) {
        let seeds = self.addresses();
        for node in &mut self.nodes {
            node.settings.insert("node.seeds".into(), seeds.clone().into());
        }
    }

    /// True if a seed is none of the nodes, as after an edit of the file.
    pub fn has_unknown_seed(&self) -> bool {
        let addresses = self.addresses();
        let lists = self.nodes.iter().filter_map(|node| node.settings.get("node.seeds")?.as_array());
        lists.flatten().filter_map(Value::as_str).any(|seed| !addresses.iter().any(|address| address == seed))
    }

    /// Checks the hosts, and the configuration of every node. `chooses_gateway` is true if this run sets its kind.
    pub fn check(&self, chooses_gateway: bool) -> Result<(), Failure> {
        if self.nodes.is_empty() {
            return Err(Failure::usage("a new cluster needs nodes; name each with --node NAME=HOST"));
        }
        for (index, node) in self.nodes.iter().enumerate() {
            if let Some(other) = self.nodes[..index].iter().find(|other| other.conflicts_with(node)) {
                return Err(conflict(node, other));
            }
        }
        let on_loopback = self.nodes.iter().filter(|node| node.host.is_loopback()).count();
        if (1..self.nodes.len()).contains(&on_loopback) {
            return Err(Failure::usage(
                "other machines cannot reach a loopback address; use those for all nodes, or for none",
            ));
        }
        self.nodes.iter().try_for_each(|node| self.check_node(node, chooses_gateway))
    }

    /// The content of a node's `node.toml`.
    pub fn settings_of(&self, node: &Node) -> Settings {
        let bound = node.host.to_bind();
        let own = [
            ("node.name", node.name.clone()),
            ("node.listen", bound.with_port(CLUSTER_PORT)),
            ("node.advertise", node.address()),
            ("node.http", bound.with_port(HTTPS_PORT)),
            ("node.data_dir", format!("/var/lib/{}", program::name())),
        ];
        let files = FILE_KEYS.map(|(key, file)| (key, format!("{CONFIG_DIR}{file}")));
        let mut all: Settings = own.into_iter().chain(files).map(|(key, value)| (key.into(), value.into())).collect();
        all.extend(self.settings.clone());
        all.extend(node.settings.clone());
        all
    }

    fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(Node::address).collect()
    }

    fn index_of(&self, name: &str) -> Result<usize, Failure> {
        self.nodes.iter().position(|node| node.name == name).ok_or_else(|| {
            let names: Vec<&str> = self.nodes.iter().map(|node| node.name.as_str()).collect();
            Failure::usage(format!("{FILE} has no node {name}; name one of {}", names.join(", ")))
        })
    }

    fn add_node(&mut self, node: Node) -> Result<(), Failure> {
        let Some(old) = self.nodes.iter().find(|old| old.conflicts_with(&node)) else {
            self.nodes.push(node);
            return Ok(());
        };
        let Node { name, host, settings } = old;
        if *name != node.name || *host != node.host {
            return Err(conflict(&node, old));
        }
        match node.settings.iter().find(|(key, value)| settings.get(*key) != Some(value)) {
            Some((key, _)) => {
                Err(Failure::usage(format!("{name} exists with another `{key}`; change it in its node.toml")))
            }
            None => Ok(()),
        }
    }

    fn check_node(&self, node: &Node, chooses_gateway: bool) -> Result<(), Failure> {
        check_name(&node.name).map_err(Failure::usage)?;
        let flag = |(key, value): (String, Value)| {
            Override::new(
                key,
                value.as_str().map_or_else(|| value.to_string(), str::to_owned),
                "--set, --config or DIR/cluster.toml",
            )
        };
        // The nodes may get these secrets from their environment. They are then in no file, and later runs go without them.
        let secrets = GATEWAY_SECRETS.into_iter().filter(|_| cfg!(feature = "shop")).filter_map(|variable| {
            let value = if chooses_gateway { std::env::var(variable).ok()? } else { "unknown".to_owned() };
            Some((variable.to_owned(), value))
        });
        let own = Loaded::load(None, secrets, self.settings_of(node).into_iter().map(flag))?.config.node;
        for (key, address, port) in [("node.listen", own.listen, CLUSTER_PORT), ("node.http", own.http, HTTPS_PORT)] {
            if !address.ends_with(&format!(":{port}")) {
                return Err(Failure::usage(format!("`{key}` = {address}: the other files expect the port {port}")));
            }
        }
        Ok(())
    }
}

impl Node {
    /// The address at which the other nodes reach this one.
    pub fn address(&self) -> String {
        let edited = self.settings.get("node.advertise").and_then(Value::as_str);
        edited.map_or_else(|| self.host.with_port(CLUSTER_PORT), str::to_owned)
    }

    pub fn https_address(&self) -> String {
        self.host.with_port(HTTPS_PORT)
    }

    pub fn url(&self) -> String {
        format!("https://{}", self.https_address())
    }

    fn conflicts_with(&self, other: &Self) -> bool {
        self.name == other.name || self.host == other.host
    }
}

/// Converts the values of `--set` and `--config`.
pub fn given_settings(given: BTreeMap<String, serde_json::Value>) -> Result<Settings, Failure> {
    let mut settings = Settings::new();
    for (key, value) in given {
        if OWN_KEYS.iter().any(|own| key.starts_with(own)) {
            return Err(Failure::usage(format!("this command sets `{key}` itself; leave it out")));
        }
        let value = Value::try_from(value).map_err(|error| Failure::usage(format!("`{key}`: {error}")))?;
        settings.insert(key, value);
    }
    Ok(settings)
}

/// True for the keys that the plan keeps once for all nodes.
pub fn is_cluster_key(key: &str) -> bool {
    !key.starts_with("node.") && !FILE_KEYS.iter().any(|(own, _)| *own == key)
}

/// True for a setting that would be wrong on another machine.
pub fn is_address_of_machine(key: &str, value: &Value) -> bool {
    let address = value.as_str().and_then(|text| text.parse::<SocketAddr>().ok());
    let is_wildcard = address.is_some_and(|address| address.ip().is_unspecified());
    key == "node.advertise" || LISTEN_KEYS.contains(&key) && !is_wildcard
}

/// Parses `NAME`.
pub fn node_name(text: &str) -> Result<String, String> {
    check_name(text).map(|()| text.to_owned())
}

/// Parses `NAME=HOST`.
pub fn named_host(text: &str) -> Result<(String, Host), String> {
    let (name, host) = text.split_once('=').ok_or("write NAME=HOST, as in n1=10.0.0.1")?;
    Ok((node_name(name)?, host.parse()?))
}

fn conflict(node: &Node, other: &Node) -> Failure {
    let Node { name, host, .. } = node;
    let mut text = format!(
        "{name}={host} conflicts with {}={}; give each node its own name and its own host",
        other.name, other.host
    );
    if *name == other.name {
        text += &format!(", or move an existing node with --move {name}={host}");
    }
    Failure::usage(text)
}

fn check_name(name: &str) -> Result<(), String> {
    if !is_node_name(name) {
        return Err(format!("{name:?} is not a node name; {NODE_NAME_FIX}"));
    }
    if RESERVED_NAMES.contains(&name) || name.starts_with(['.', '-']) {
        return Err(format!("{name:?} cannot be the name of a node's folder; choose another one"));
    }
    Ok(())
}
