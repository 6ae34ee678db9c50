//! Writes the files of a plan that are missing.

use super::{
    plan::{self, Plan},
    templates,
};
use crate::cli::{
    Failure,
    certs::{DAY, PUBLIC, SECRET, place},
    output,
    tokens::new_secret,
};
use quorate_http::__private::token_hash;
use quorate_net::{
    files::text,
    transport::tls::{Authority, Issued},
};
use quorate_telemetry::__private::program;
use std::{collections::BTreeMap, fs::DirBuilder, os::unix::fs::DirBuilderExt, path::Path, time::Duration};

const AUTHORITY_LIFETIME: Duration = DAY.saturating_mul(3650);
const LIFETIME: Duration = DAY.saturating_mul(365);
const BALANCER_CERTIFICATE: &str = "haproxy/https.pem";
const PLAN_COMMENT: &str = "# `quorate init` makes the files of further nodes from this one. No node reads it.\n\
    # A change here changes no existing file. Write each key whole and in quotes, as in \"cluster.shards\" = 6.";

struct Folders<'a> {
    dir: &'a Path,
    written: Vec<String>,
}

/// Returns the names of the files that were written. A new plan gets the hashes of its first tokens.
pub fn write(dir: &Path, before: &Plan, plan: &mut Plan) -> Result<Vec<String>, Failure> {
    let mut folders = Folders { dir, written: Vec::new() };
    folders.refuse_conflicts(before, plan)?;
    if before.nodes.is_empty() {
        folders.create_secrets(plan)?;
    }
    let secret = folders.read("authority/secret")?;
    let root = folders.read("authority/ca.crt")?;
    let authority = Authority::load(&root, &folders.read("authority/ca.key")?);
    let authority = authority.map_err(|why| Failure::operation(format!("{}/authority: {why}", dir.display())))?;
    if folders.read("admin/ca.crt").is_ok_and(|trusted| !trusted.contains(root.trim())) {
        return Err(Failure::operation(
            "admin/ca.crt lacks authority/ca.crt; put the cluster's authority back, or first give the new ca.crt to every folder",
        ));
    }
    let stored = toml::to_string(&*plan).map_err(|error| Failure::operation(error.to_string()))?;
    folders.replace(plan::FILE, &format!("{}\n\n{stored}", program::named(PLAN_COMMENT)), SECRET)?;

    for node in &plan.nodes {
        let file = |name: &str| format!("{}/{name}", node.name);
        folders.add(&file("secret"), &secret, SECRET)?;
        folders.add(&file("ca.crt"), &root, PUBLIC)?;
        folders.add_pair(&file("node"), || authority.issue(&node.name, LIFETIME))?;
        folders.add_pair(&file("https"), || authority.issue_https(&with_loopback([&node.host]), LIFETIME))?;
        folders.add(&file(&format!("{}.service", program::name())), &templates::service(), PUBLIC)?;
        // It may have the key of a card gateway.
        folders.add(&file("node.toml"), &templates::node(plan, node), SECRET)?;
    }
    for folder in ["admin", "haproxy", "prometheus"] {
        folders.add(&format!("{folder}/ca.crt"), &root, PUBLIC)?;
    }
    let hosts = with_loopback(plan.balancer.iter().chain(plan.nodes.iter().map(|node| &node.host)));
    let issued = authority.issue_https(&hosts, LIFETIME).map_err(Failure::operation)?;
    folders.add(BALANCER_CERTIFICATE, &(issued.certificate + &issued.key), SECRET)?;
    folders.update("haproxy/haproxy.cfg", &templates::haproxy(before), &templates::haproxy(plan))?;
    folders.update("prometheus/prometheus.yml", &templates::prometheus(before), &templates::prometheus(plan))?;
    folders.add("prometheus/alerts.yml", &program::named(templates::ALERTS), PUBLIC)?;
    let admin = std::path::absolute(dir.join("admin")).map_err(|error| Failure::operation(error.to_string()))?;
    folders.replace("admin/env", &templates::variables(plan, &admin), PUBLIC)?;
    Ok(folders.written)
}

impl Folders<'_> {
    fn refuse_conflicts(&self, before: &Plan, plan: &Plan) -> Result<(), Failure> {
        let dir = self.dir.display();
        if let Some(node) = plan.nodes[before.nodes.len()..].iter().find(|node| self.has(&node.name)) {
            return Err(Failure::operation(format!(
                "{dir}/{} exists, but {} has no such node; move it away",
                node.name,
                plan::FILE
            )));
        }
        if before.nodes.is_empty() && self.has("admin/ca.crt") {
            return Err(Failure::operation(format!(
                "{dir} has the files of a cluster, but no {}; put it back",
                plan::FILE
            )));
        }
        if plan.balancer != before.balancer && self.has(BALANCER_CERTIFICATE) {
            return Err(Failure::operation(format!(
                "{dir}/{BALANCER_CERTIFICATE} lacks the new name; delete that file, and repeat the command"
            )));
        }
        Ok(())
    }

    fn create_secrets(&mut self, plan: &mut Plan) -> Result<(), Failure> {
        self.add_pair("authority/ca", || Authority::create(AUTHORITY_LIFETIME).map(|(_, issued)| issued))?;
        self.add("authority/secret", &(new_secret() + "\n"), SECRET)?;
        let mut tokens = Vec::new();
        for (name, role) in [("admin", "admin"), ("prometheus", "metrics")] {
            let file = format!("{name}/token");
            self.add(&file, &(new_secret() + "\n"), SECRET)?;
            let hash = token_hash(self.read(&file)?.trim().as_bytes());
            tokens.push(BTreeMap::from([("name", name.to_owned()), ("role", role.to_owned()), ("sha256", hash)]));
        }
        plan.settings.insert("http.tokens".into(), tokens.into());
        Ok(())
    }

    fn has(&self, name: &str) -> bool {
        self.dir.join(name).symlink_metadata().is_ok()
    }

    fn read(&self, name: &str) -> Result<String, Failure> {
        let path = self.dir.join(name);
        text::read(&path).map_err(|error| {
            Failure::operation(format!(
                "{}: {error}; put this file of the cluster back, because a new one would not work",
                path.display()
            ))
        })
    }

    /// Writes a file unless it exists.
    fn add(&mut self, name: &str, text: &str, mode: u32) -> Result<(), Failure> {
        if self.has(name) { Ok(()) } else { self.write(name, text, mode, false) }
    }

    /// Writes a certificate and its key unless they exist.
    fn add_pair(&mut self, name: &str, issue: impl FnOnce() -> Result<Issued, String>) -> Result<(), Failure> {
        let key = format!("{name}.key");
        let certificate = format!("{name}.crt");
        if self.has(&key) != self.has(&certificate) {
            let dir = self.dir.display();
            return Err(Failure::operation(format!(
                "{dir} has only one of {certificate} and {key}; delete it to get a new pair"
            )));
        }
        let issued = issue().map_err(Failure::operation)?;
        self.add(&key, &issued.key, SECRET)?;
        self.add(&certificate, &issued.certificate, PUBLIC)
    }

    /// Replaces the text `before`. If somebody has edited the file, the new text goes beside it.
    fn update(&mut self, name: &str, before: &str, text: &str) -> Result<(), Failure> {
        if !self.has(name) || self.read(name).is_ok_and(|found| found == before || found == text) {
            return self.replace(name, text, PUBLIC);
        }
        if before == text {
            return Ok(());
        }
        output::note(&format!("warning: {name} has other changes, so it stays; take the new nodes from {name}.new"));
        self.replace(&format!("{name}.new"), text, PUBLIC)
    }

    fn replace(&mut self, name: &str, text: &str, mode: u32) -> Result<(), Failure> {
        if self.read(name).is_ok_and(|found| found == text) { Ok(()) } else { self.write(name, text, mode, true) }
    }

    fn write(&mut self, name: &str, text: &str, mode: u32, overwrite: bool) -> Result<(), Failure> {
        let path = self.dir.join(name);
        let folder = path.parent().unwrap_or(self.dir);
        let created = DirBuilder::new().recursive(true).mode(0o700).create(folder);
        created.map_err(|error| Failure::operation(format!("cannot create {}: {error}", folder.display())))?;
        place(&path, text, mode, overwrite)?;
        self.written.push(name.to_owned());
        Ok(())
    }
}

/// The names for an HTTPS certificate. Health checks and tunnels use loopback.
fn with_loopback<'a>(hosts: impl IntoIterator<Item = &'a plan::Host>) -> Vec<String> {
    hosts.into_iter().map(ToString::to_string).chain(["localhost".into(), "127.0.0.1".into()]).collect()
}
