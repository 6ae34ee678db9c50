//! The authority, the cluster's secret and the first tokens. The command creates them once, and never replaces them.

use super::{
    change::Change,
    directory::Directory,
    plan::{self, Plan},
};
use crate::cli::{
    Failure,
    certs::{DAY, PUBLIC, SECRET},
    tokens::new_secret,
};
use quorate_http::__private::token_hash;
use quorate_net::transport::tls::Authority;
use std::{
    collections::BTreeMap,
    time::{Duration, SystemTime},
};
use toml::Value;

pub const ROOT: &str = "authority/ca.crt";
pub const ROOT_KEY: &str = "authority/ca.key";
const CLUSTER_SECRET: &str = "authority/secret";
const AUTHORITY_LIFETIME: Duration = DAY.saturating_mul(3650);
/// The name and the role of each first token. Its file is `NAME/token`.
const TOKENS: [(&str, &str); 2] = [("admin", "admin"), ("prometheus", "metrics")];

/// A file with the cluster's secret.
pub struct SecretFile {
    name: String,
    text: String,
    modified: SystemTime,
}

/// Creates the files of a new cluster. A successor gets the authority and the tokens of its predecessor, so that
/// clients need no change.
pub fn create(dir: &mut Directory, change: &mut Change) -> Result<(), Failure> {
    if !dir.has(ROOT) {
        let (root, key) = match &change.predecessor {
            Some(old) => (old.require(ROOT)?, old.require(ROOT_KEY)?),
            None => {
                let (_, issued) = Authority::create(AUTHORITY_LIFETIME).map_err(Failure::operation)?;
                (issued.certificate, issued.key)
            }
        };
        if dir.has(ROOT_KEY) {
            let path = dir.path.display();
            return Err(Failure::operation(format!(
                "{path} has {ROOT_KEY}, but no {ROOT}; delete it to get a new pair"
            )));
        }
        dir.add(ROOT_KEY, &key, SECRET)?;
        dir.add(ROOT, &root, PUBLIC)?;
    }
    dir.add(CLUSTER_SECRET, &(new_secret() + "\n"), SECRET)?;
    match &change.predecessor {
        Some(old) => copy_tokens(dir, old),
        None => create_tokens(dir, &mut change.plan),
    }
}

/// The secret for folders that have none. A rotation may have changed only the authority's file, or only those of
/// the nodes. So this is the authority's secret or that of most nodes, whichever was written later.
pub fn current(dir: &Directory, plan: &Plan) -> Result<SecretFile, Failure> {
    let of_nodes = || plan.nodes.iter().filter_map(|node| SecretFile::read(dir, &format!("{}/secret", node.name)));
    let holders = |file: &SecretFile| of_nodes().filter(|other| other.text.trim() == file.text.trim()).count();
    let of_most = of_nodes().max_by_key(|file| (holders(file), file.modified));
    let latest = SecretFile::read(dir, CLUSTER_SECRET).into_iter().chain(of_most).max_by_key(|file| file.modified);
    latest.ok_or_else(|| {
        let path = dir.path.join(CLUSTER_SECRET);
        Failure::operation(format!("{} is missing or empty; put the cluster's secret into it", path.display()))
    })
}

/// Gives the secret to the folders that have none, and warns of those with another one.
pub fn distribute(dir: &mut Directory, plan: &Plan, secret: &SecretFile) -> Result<(), Failure> {
    let mut stale = Vec::new();
    for name in plan.nodes.iter().map(|node| format!("{}/secret", node.name)).chain([CLUSTER_SECRET.to_owned()]) {
        dir.add(&name, &secret.text, SECRET)?;
        if !dir.read(&name).is_ok_and(|text| text.trim() == secret.text.trim()) {
            stale.push(name);
        }
    }
    if !stale.is_empty() {
        dir.warnings.push(format!(
            "the secret in {} differs from that in {}, which new nodes get; delete the stale files, and run `{}`",
            stale.join(", "),
            secret.name,
            dir.command()
        ));
    }
    Ok(())
}

/// Warns of a first token that is missing, or that the nodes would refuse.
pub fn check_tokens(dir: &mut Directory, plan: &Plan) {
    let entries = plan.settings.get("http.tokens").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    for (name, _) in TOKENS {
        let file = format!("{name}/token");
        let entry = entries.iter().find(|entry| entry.get("name").and_then(Value::as_str) == Some(name));
        let hash = entry.and_then(|entry| entry.get("sha256")?.as_str());
        let problem = match dir.read(&file) {
            Err(_) => "is missing or unreadable",
            Ok(token) if hash.is_some_and(|hash| !hash.eq_ignore_ascii_case(&hash_of(&token))) => "has another token",
            Ok(_) => continue,
        };
        dir.warnings
            .push(format!("{file} {problem}; put the token into it whose hash `http.tokens` has in {}", plan::FILE));
    }
}

impl SecretFile {
    fn read(dir: &Directory, name: &str) -> Option<Self> {
        let text = dir.read(name).ok().filter(|text| !text.trim().is_empty())?;
        let modified = dir.path.join(name).metadata().and_then(|file| file.modified()).ok()?;
        Some(Self { name: name.to_owned(), text, modified })
    }
}

fn create_tokens(dir: &mut Directory, plan: &mut Plan) -> Result<(), Failure> {
    let mut tokens = Vec::new();
    for (name, role) in TOKENS {
        let file = format!("{name}/token");
        dir.add(&file, &(new_secret() + "\n"), SECRET)?;
        let hash = hash_of(&dir.require(&file)?);
        tokens.push(BTreeMap::from([("name", name.to_owned()), ("role", role.to_owned()), ("sha256", hash)]));
    }
    plan.settings.insert("http.tokens".into(), tokens.into());
    Ok(())
}

/// The operator may keep a token elsewhere. [`check_tokens`] then names its file.
fn copy_tokens(dir: &mut Directory, old: &Directory) -> Result<(), Failure> {
    for file in TOKENS.map(|(name, _)| format!("{name}/token")) {
        if old.has(&file) {
            dir.add(&file, &old.require(&file)?, SECRET)?;
        }
    }
    Ok(())
}

fn hash_of(token: &str) -> String {
    token_hash(token.trim().as_bytes())
}
