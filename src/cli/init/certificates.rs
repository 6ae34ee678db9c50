//! [`Issuer`]: writes the certificates that are missing or have the wrong hosts, renews them, and checks the others.

use super::{
    change::Change,
    directory::Directory,
    host::Host,
    plan::{Node, Plan},
    secrets::{ROOT, ROOT_KEY},
};
use crate::cli::{
    Failure,
    certs::{DAY, PUBLIC, SECRET, timestamp},
};
use quorate_net::{__private::certificates::Certificate, transport::tls::Authority};
use std::time::{Duration, SystemTime};

const LIFETIME: Duration = DAY.saturating_mul(365);
/// The nodes begin to warn at the same time.
const END_IS_NEAR: Duration = DAY.saturating_mul(30);
const BALANCER: &str = "haproxy/https.pem";

pub struct Issuer {
    authority: Authority,
    /// The text of the authority's `ca.crt`.
    root: String,
    /// The certificates in that text.
    roots: Vec<Certificate>,
    renews: bool,
    former_hosts: Vec<String>,
}

/// A certificate that the directory must have.
struct Wanted {
    file: String,
    /// HAProxy has the key in the certificate's file.
    key_file: String,
    is_https: bool,
    /// The names for a new certificate.
    names: Vec<String>,
    /// An existing certificate must have these names.
    required: Vec<String>,
}

impl Issuer {
    pub fn load(dir: &Directory, change: &Change) -> Result<Self, Failure> {
        let root = dir.require(ROOT)?;
        let unusable = |why| Failure::operation(format!("{}/authority: {why}", dir.path.display()));
        let authority = Authority::load(&root, &dir.require(ROOT_KEY)?).map_err(unusable)?;
        // An expired authority must fail before a file changes.
        authority.issue("test", LIFETIME).map_err(unusable)?;
        if dir.read("admin/ca.crt").is_ok_and(|trusted| !trusted.contains(root.trim())) {
            return Err(Failure::operation(
                "admin/ca.crt lacks authority/ca.crt; put the cluster's authority back, or first give the new ca.crt to every folder",
            ));
        }
        let roots = Certificate::all_in(&root);
        Ok(Self { authority, root, roots, renews: change.renews, former_hosts: change.former_hosts() })
    }

    /// Gives a folder the authority's certificate.
    pub fn write_root(&self, dir: &mut Directory, folder: &str) -> Result<(), Failure> {
        let file = format!("{folder}/ca.crt");
        dir.add(&file, &self.root, PUBLIC)?;
        if !dir.read(&file).is_ok_and(|trusted| trusted.contains(self.root.trim())) {
            dir.warnings.push(format!("{file} lacks {ROOT}; delete it, and run `{}`", dir.command()));
        }
        Ok(())
    }

    pub fn write_node(&self, dir: &mut Directory, node: &Node) -> Result<(), Failure> {
        let name = &node.name;
        let for_links = Wanted {
            file: format!("{name}/node.crt"),
            key_file: format!("{name}/node.key"),
            is_https: false,
            names: vec![name.clone()],
            required: vec![name.clone()],
        };
        self.write(dir, &for_links)?;
        let for_clients = Wanted {
            file: format!("{name}/https.crt"),
            key_file: format!("{name}/https.key"),
            is_https: true,
            names: with_loopback([&node.host]),
            required: vec![node.host.to_string()],
        };
        self.write(dir, &for_clients)
    }

    pub fn write_balancer(&self, dir: &mut Directory, plan: &Plan) -> Result<(), Failure> {
        let wanted = Wanted {
            file: BALANCER.into(),
            key_file: BALANCER.into(),
            is_https: true,
            names: with_loopback(plan.balancer.iter().chain(plan.nodes.iter().map(|node| &node.host))),
            required: plan.balancer.iter().map(ToString::to_string).collect(),
        };
        self.write(dir, &wanted)
    }

    /// Warns if the authority cuts new certificates short.
    pub fn check_authority(&self, dir: &mut Directory) {
        let key = dir.read(ROOT_KEY).unwrap_or_default();
        if let Some(root) = self.roots.iter().find(|root| root.has_key(&key))
            && root.not_after < SystemTime::now() + LIFETIME
        {
            let end = timestamp(root.not_after);
            dir.warnings.push(format!(
                "{ROOT} expires at {end}, and no certificate lasts longer; change the certificate authority"
            ));
        }
    }

    fn write(&self, dir: &mut Directory, wanted: &Wanted) -> Result<(), Failure> {
        let Wanted { file, key_file, .. } = wanted;
        let Some(found) = first_in(dir, file) else {
            if self.renews || !dir.has(file) && !dir.has(key_file) {
                return self.issue(dir, wanted, &[]);
            }
            dir.errors.push(format!("{file} is missing or damaged; run `{} --renew`", dir.command()));
            return Ok(());
        };
        let is_ours = found.is_from_quorate() || self.has_issued(&found);
        let is_former = |name: &String| self.former_hosts.contains(name) && !wanted.names.contains(name);
        let has_wrong_hosts = lacking_name(&found, wanted).is_some() || found.names.iter().any(is_former);
        if is_ours && (self.renews || wanted.is_https && has_wrong_hosts) {
            // The operator may have added names.
            let kept: Vec<String> = found.names.iter().filter(|name| !is_former(name)).cloned().collect();
            return self.issue(dir, wanted, &kept);
        }
        let fix = if is_ours {
            format!("run `{} --renew`", dir.command())
        } else {
            format!("get a new one from its authority, or delete it with its key, and run `{}`", dir.command())
        };
        let end = timestamp(found.not_after);
        if let Some(defect) = defect(dir, &found, wanted) {
            dir.errors.push(format!("{file} {defect}; {fix}"));
        } else if let Some(name) = lacking_name(&found, wanted) {
            dir.warnings.push(format!("{file} lacks the name {name}; {fix}"));
        } else if is_ours && !self.has_issued(&found) {
            dir.warnings.push(format!("{file} is from another authority than {ROOT}; {fix}"));
        } else if found.not_after < SystemTime::now() + END_IS_NEAR {
            dir.warnings.push(format!("{file} expires at {end}; {fix}"));
        } else if self.renews {
            dir.warnings.push(format!("{file} is from another authority, so it stays; renew it there before {end}"));
        }
        Ok(())
    }

    fn has_issued(&self, certificate: &Certificate) -> bool {
        self.roots.iter().any(|root| root.subject == certificate.issuer)
    }

    fn issue(&self, dir: &mut Directory, wanted: &Wanted, kept: &[String]) -> Result<(), Failure> {
        let mut names = wanted.names.clone();
        names.extend(kept.iter().filter(|name| !wanted.names.contains(name)).cloned());
        let issued = if wanted.is_https {
            self.authority.issue_https(&names, LIFETIME)
        } else {
            self.authority.issue(&names[0], LIFETIME)
        };
        let issued = issued.map_err(Failure::operation)?;
        if wanted.file == wanted.key_file {
            return dir.replace(&wanted.file, &(issued.certificate + &issued.key), SECRET);
        }
        dir.replace(&wanted.key_file, &issued.key, SECRET)?;
        dir.replace(&wanted.file, &issued.certificate, PUBLIC)
    }
}

/// The names in a node's certificate for HTTPS, if it has one.
pub fn https_names(dir: &Directory, node: &Node) -> Vec<String> {
    first_in(dir, &format!("{}/https.crt", node.name)).map_or_else(Vec::new, |found| found.names)
}

fn first_in(dir: &Directory, file: &str) -> Option<Certificate> {
    Certificate::all_in(&dir.read(file).ok()?).into_iter().next()
}

/// The reason why no program can use the certificate.
fn defect(dir: &Directory, found: &Certificate, wanted: &Wanted) -> Option<String> {
    let now = SystemTime::now();
    if !dir.read(&wanted.key_file).is_ok_and(|key| found.has_key(&key)) {
        Some(format!("lacks its key in {}", wanted.key_file))
    } else if found.not_after < now {
        Some(format!("expired at {}", timestamp(found.not_after)))
    } else if found.not_before > now {
        Some(format!("is not valid before {}", timestamp(found.not_before)))
    } else {
        None
    }
}

fn lacking_name<'a>(found: &Certificate, wanted: &'a Wanted) -> Option<&'a String> {
    wanted.required.iter().find(|name| {
        let wildcard = name.split_once('.').map(|(_, domain)| format!("*.{domain}"));
        !found.names.iter().any(|has| has.eq_ignore_ascii_case(name) || Some(has) == wildcard.as_ref())
    })
}

/// The names for an HTTPS certificate. Health checks and tunnels use loopback.
fn with_loopback<'a>(hosts: impl IntoIterator<Item = &'a Host>) -> Vec<String> {
    hosts.into_iter().map(ToString::to_string).chain(["localhost".into(), "127.0.0.1".into()]).collect()
}
