//! `quorate certs`: creates the certificates for TLS on node links, and one for HTTPS.
//!
//! Invariants:
//! - A key is readable by its owner only, from the moment it exists.
//! - Files are overwritten only on request, and then atomically.
//! - A file that cannot be written completely is removed.

use super::{
    Failure,
    args::{Certs, CertsCommand, CertsPlace},
    output,
};
use quorate_http::time::rfc3339;
use quorate_net::transport::tls::{Authority, Issued};
use quorate_runtime::config::{NODE_NAME_FIX, is_node_name};
use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

pub(super) const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// File name of the authority.
const AUTHORITY: &str = "ca";
/// File name of the certificate for HTTPS.
const HTTPS: &str = "https";
pub(super) const SECRET: u32 = 0o600;
pub(super) const PUBLIC: u32 = 0o644;

pub(super) fn run(args: &Certs) -> Result<(), Failure> {
    match &args.command {
        CertsCommand::Init { place, days } => init(place, *days),
        CertsCommand::Node { name, place, days, overwrite } => {
            check_name(name)?;
            let issue = |by: &Authority, lifetime| by.issue(name, lifetime);
            certificate(name, place, *days, *overwrite, issue, "copy the key to that node only")
        }
        CertsCommand::Https { hosts, place, days, overwrite } => {
            let issue = |by: &Authority, lifetime| by.issue_https(hosts, lifetime);
            certificate(HTTPS, place, *days, *overwrite, issue, "copy both to every node, for `http.tls`")
        }
    }
}

fn init(place: &CertsPlace, days: u32) -> Result<(), Failure> {
    let made = Pair::named(&place.dir, AUTHORITY);
    made.refuse_existing("every cluster needs an authority of its own")?;
    let (_, issued) = Authority::create(DAY * days).map_err(Failure::operation)?;
    made.write(&issued, false)?;
    made.tell(place, &issued, "copy it to every node; keep the key away from the nodes")
}

fn check_name(name: &str) -> Result<(), Failure> {
    if !is_node_name(name) {
        return Err(Failure::usage(format!("{name:?} is not a node name; {NODE_NAME_FIX}")));
    }
    let taken = [(AUTHORITY, "of the authority"), (HTTPS, "for HTTPS")];
    match taken.iter().find(|(other, _)| *other == name) {
        None => Ok(()),
        Some((_, whose)) => Err(Failure::usage(format!(
            "the files of a node named {name:?} would be those {whose}; name it differently"
        ))),
    }
}

/// Creates a certificate with the authority in the same directory.
fn certificate(
    name: &str,
    place: &CertsPlace,
    days: u32,
    overwrite: bool,
    issue: impl Fn(&Authority, Duration) -> Result<Issued, String>,
    what_now: &str,
) -> Result<(), Failure> {
    let (authority, made) = (Pair::named(&place.dir, AUTHORITY), Pair::named(&place.dir, name));
    if !overwrite {
        made.refuse_existing("replace it with --overwrite")?;
    }
    let unusable = |why: String| {
        Failure::operation(format!(
            "{} and {}: {why}; create an authority with `quorate certs init`, or name its directory with --dir",
            authority.certificate.display(),
            authority.key.display()
        ))
    };
    let read = |file: &Path| quorate_net::files::text::read(file).map_err(|error| unusable(error.to_string()));
    let by = Authority::load(&read(&authority.certificate)?, &read(&authority.key)?).map_err(unusable)?;
    let asked = SystemTime::now() + DAY * days;
    let issued = issue(&by, DAY * days).map_err(unusable)?;
    made.write(&issued, overwrite)?;
    let limit = if issued.not_after + DAY < asked { "limited by the authority; " } else { "" };
    made.tell(place, &issued, &format!("{limit}{what_now}"))
}

/// The two files of a certificate.
struct Pair {
    certificate: PathBuf,
    key: PathBuf,
}

impl Pair {
    fn named(dir: &Path, name: &str) -> Self {
        Self { certificate: dir.join(format!("{name}.crt")), key: dir.join(format!("{name}.key")) }
    }

    fn refuse_existing(&self, why: &str) -> Result<(), Failure> {
        let files = [&self.certificate, &self.key];
        // A dangling link exists, too.
        match files.into_iter().find(|file| file.symlink_metadata().is_ok()) {
            Some(file) => Err(Failure::operation(format!("{} exists already; {why}", file.display()))),
            None => Ok(()),
        }
    }

    /// Writes the key first, so that every certificate has its key. A node that reads the files in between sees that
    /// they do not match, and keeps the pair that it has.
    fn write(&self, issued: &Issued, overwrite: bool) -> Result<(), Failure> {
        let dir = self.key.parent().unwrap_or(Path::new("."));
        fs::create_dir_all(dir).map_err(|error| failed(dir, &error))?;
        place(&self.key, &issued.key, SECRET, overwrite)?;
        let certificate = place(&self.certificate, &issued.certificate, PUBLIC, overwrite);
        if certificate.is_err() && !overwrite {
            // A key without a certificate would only block the next attempt.
            drop(fs::remove_file(&self.key));
        }
        certificate?;
        // Sync the directory, because it contains the names of the files.
        File::open(dir).and_then(|dir| dir.sync_all()).map_err(|error| failed(dir, &error))
    }

    fn tell(&self, place: &CertsPlace, issued: &Issued, what_now: &str) -> Result<(), Failure> {
        let not_after = timestamp(issued.not_after);
        let (certificate, key) = (self.certificate.display(), self.key.display());
        if place.json {
            let made = serde_json::json!({
                "certificate": certificate.to_string(), "key": key.to_string(), "not_after": not_after,
            });
            return output::answer(&made.to_string());
        }
        output::answer(&format!("{certificate} and {key}, valid until {not_after}: {what_now}"))
    }
}

/// A time in the form of RFC 3339.
pub(super) fn timestamp(time: SystemTime) -> String {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    rfc3339(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// Writes a file. An existing file is replaced atomically.
pub(super) fn place(file: &Path, text: &str, mode: u32, overwrite: bool) -> Result<(), Failure> {
    let written = match overwrite {
        false => write_new(file, text, mode),
        true => {
            let mut part = file.as_os_str().to_owned();
            part.push(format!(".{:08x}.part", rand::random::<u32>()));
            let part = PathBuf::from(part);
            write_new(&part, text, mode)
                .and_then(|()| fs::rename(&part, file).inspect_err(|_| drop(fs::remove_file(&part))))
        }
    };
    written.map_err(|error| failed(file, &error))
}

fn write_new(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    // An incomplete file would block the next attempt.
    written.inspect_err(|_| drop(fs::remove_file(path)))
}

fn failed(path: &Path, error: &io::Error) -> Failure {
    Failure::operation(format!("{}: {error}; name a directory that this user may write to", path.display()))
}
