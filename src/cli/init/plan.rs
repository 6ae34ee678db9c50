//! [`Plan`]: the nodes and the settings of a cluster, which `DIR/cluster.toml` keeps between the runs of the command.

use crate::{
    cli::Failure,
    config::{CONFIG_DIR, Loaded, Override},
};
use quorate_runtime::config::{NODE_NAME_FIX, is_loopback, is_node_name};
use quorate_telemetry::__private::program;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt, io, net::IpAddr, path::Path, str::FromStr};
use toml::Value;

pub const FILE: &str = "cluster.toml";
const CLUSTER_PORT: u16 = 7101;
const HTTPS_PORT: u16 = 8080;
/// The directory has other things with these names.
const RESERVED_NAMES: [&str; 5] = ["admin", "authority", "haproxy", "prometheus", FILE];
/// The command itself sets the keys that begin with these words.
const OWN_KEYS: [&str; 7] =
    ["node.name", "node.advertise", "node.seeds", "cluster.secret", "transport.tls.", "http.tls.", "http.tokens"];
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
    settings: Settings,
}

/// A host name or an IP address. It is safe in every file that the command writes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Host(String);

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

    /// Adds the input of one run, and checks the configuration of every node.
    pub fn extend(
        &mut self,
        nodes: &[(String, Host)],
        balancer: &[Host],
        given: BTreeMap<String, serde_json::Value>,
    ) -> Result<(), Failure> {
        let of_nodes = self.take_settings(given)?;
        let known = self.nodes.len();
        for (name, host) in nodes {
            self.add_node(Node { name: name.clone(), host: host.clone(), settings: of_nodes.clone() })?;
        }
        if self.nodes.is_empty() {
            return Err(Failure::usage("a new cluster needs nodes; name each with --node NAME=HOST"));
        }
        if nodes.is_empty() && !of_nodes.is_empty() {
            return Err(Failure::usage("keys of `node` apply only to new nodes; name those with --node NAME=HOST"));
        }
        let on_loopback = self.nodes.iter().filter(|node| is_loopback(&node.host.0)).count();
        if (1..self.nodes.len()).contains(&on_loopback) {
            return Err(Failure::usage(
                "other machines cannot reach a loopback address; use those for all nodes, or for none",
            ));
        }
        // An added node is not among its own seeds, so it can never found a second cluster.
        let seeds = if known == 0 { &self.nodes[..] } else { &self.nodes[..known] };
        let seeds: Vec<String> = seeds.iter().map(|seed| seed.host.with_port(CLUSTER_PORT)).collect();
        for node in &mut self.nodes[known..] {
            node.settings.insert("node.seeds".into(), seeds.clone().into());
        }
        for host in balancer {
            if !self.balancer.contains(host) {
                self.balancer.push(host.clone());
            }
        }
        self.nodes.iter().try_for_each(|node| self.check(node))
    }

    /// The content of a node's `node.toml`.
    pub fn settings_of(&self, node: &Node) -> Settings {
        let bound = node.host.to_bind();
        let own = [
            ("node.name", node.name.clone()),
            ("node.listen", bound.with_port(CLUSTER_PORT)),
            ("node.advertise", node.host.with_port(CLUSTER_PORT)),
            ("node.http", bound.with_port(HTTPS_PORT)),
            ("node.data_dir", format!("/var/lib/{}", program::name())),
        ];
        let files = FILE_KEYS.map(|(key, file)| (key, format!("{CONFIG_DIR}{file}")));
        let mut all: Settings = own.into_iter().chain(files).map(|(key, value)| (key.into(), value.into())).collect();
        all.extend(self.settings.clone());
        all.extend(node.settings.clone());
        all
    }

    /// Keeps the settings of the cluster, and returns those of the section `[node]`.
    fn take_settings(&mut self, given: BTreeMap<String, serde_json::Value>) -> Result<Settings, Failure> {
        let mut of_nodes = Settings::new();
        for (key, value) in given {
            let value = Value::try_from(value).map_err(|error| Failure::usage(format!("`{key}`: {error}")))?;
            if OWN_KEYS.iter().any(|own| key.starts_with(own)) {
                return Err(Failure::usage(format!("this command sets `{key}` itself; leave it out")));
            } else if key.starts_with("node.") {
                of_nodes.insert(key, value);
            } else if self.nodes.is_empty() {
                self.settings.insert(key, value);
            } else if self.settings.get(&key) != Some(&value) {
                return Err(Failure::usage(format!(
                    "the existing nodes have another `{key}`; leave it out, or first change it in {FILE} and in each node.toml"
                )));
            }
        }
        Ok(of_nodes)
    }

    fn add_node(&mut self, node: Node) -> Result<(), Failure> {
        let Some(old) = self.nodes.iter().find(|old| old.name == node.name || old.host == node.host) else {
            self.nodes.push(node);
            return Ok(());
        };
        let Node { name, host, settings } = old;
        if *name != node.name || *host != node.host {
            return Err(Failure::usage(format!(
                "{}={} conflicts with {name}={host}; give each node its own name and its own host",
                node.name, node.host
            )));
        }
        match node.settings.iter().find(|(key, value)| settings.get(*key) != Some(value)) {
            Some((key, _)) => {
                Err(Failure::usage(format!("{name} exists with another `{key}`; change it in its node.toml")))
            }
            None => Ok(()),
        }
    }

    fn check(&self, node: &Node) -> Result<(), Failure> {
        check_name(&node.name).map_err(Failure::usage)?;
        let flag = |(key, value): (String, Value)| {
            Override::new(
                key,
                value.as_str().map_or_else(|| value.to_string(), str::to_owned),
                "--set, --config or DIR/cluster.toml",
            )
        };
        // The nodes may get this key from their environment. It is then in no file.
        let gateway_key = crate::cli::config::variables()
            .filter(|(name, _)| cfg!(feature = "shop") && name == "QUORATE__GATEWAY__API_KEY");
        let own = Loaded::load(None, gateway_key, self.settings_of(node).into_iter().map(flag))?.config.node;
        for (key, address, port) in [("node.listen", own.listen, CLUSTER_PORT), ("node.http", own.http, HTTPS_PORT)] {
            if !address.ends_with(&format!(":{port}")) {
                return Err(Failure::usage(format!("`{key}` = {address}: the other files expect the port {port}")));
            }
        }
        Ok(())
    }
}

impl Node {
    pub fn https_address(&self) -> String {
        self.host.with_port(HTTPS_PORT)
    }

    pub fn url(&self) -> String {
        format!("https://{}", self.https_address())
    }
}

impl Host {
    fn with_port(&self, port: u16) -> String {
        if self.0.contains(':') { format!("[{self}]:{port}") } else { format!("{self}:{port}") }
    }

    /// A machine often resolves its own name to loopback, so a node with a name listens on all interfaces.
    fn to_bind(&self) -> Self {
        if self.0.parse::<IpAddr>().is_ok() || is_loopback(&self.0) { self.clone() } else { Self("0.0.0.0".into()) }
    }
}

impl FromStr for Host {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
        let is_label = |label: &str| {
            let is_plain = label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
            is_plain && (1..=63).contains(&label.len()) && label.trim_matches('-') == label
        };
        let is_number = text.rsplit('.').next().is_some_and(|last| last.bytes().all(|byte| byte.is_ascii_digit()));
        match bare.parse::<IpAddr>() {
            Ok(address) if address.is_unspecified() => Err("write the address at which other machines reach this one"),
            Ok(address) => Ok(Self(address.to_string())),
            Err(_) if text.len() <= 253 && !is_number && text.split('.').all(is_label) => Ok(Self(text.to_lowercase())),
            Err(_) => Err("write a host name or an IP address, without a port"),
        }
    }
}

impl TryFrom<String> for Host {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Parses `NAME=HOST`.
pub fn named_host(text: &str) -> Result<(String, Host), String> {
    let (name, host) = text.split_once('=').ok_or("write NAME=HOST, as in n1=10.0.0.1")?;
    check_name(name)?;
    Ok((name.to_owned(), host.parse()?))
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
