//! Finds a service, which is a named set of parameters, in libpq's service files.

use super::{
    settings::{Environment, read_file},
    syntax::Parameters,
};
use crate::error::Error;
use std::path::{Path, PathBuf};

/// The directories of the system's file, as Debian, PostgreSQL's RPM packages and Red Hat build libpq.
const SYSTEM_DIRECTORIES: [&str; 3] = ["/etc/postgresql-common", "/etc/sysconfig/pgsql", "/etc"];

/// Returns the parameters of the service, and the file that has them. The user's file comes before the system's.
pub(super) fn find(service: &str, environment: Environment<'_>) -> Result<(Parameters, PathBuf), Error> {
    let in_home = || Some(Path::new(&environment("HOME")?).join(".pg_service.conf")).filter(|file| file.exists());
    let own = environment("PGSERVICEFILE").map(PathBuf::from).or_else(in_home);
    let directories = match environment("PGSYSCONFDIR") {
        Some(directory) => vec![PathBuf::from(directory)],
        None => SYSTEM_DIRECTORIES.map(PathBuf::from).into(),
    };
    let system = directories.iter().map(|directory| directory.join("pg_service.conf")).filter(|file| file.exists());
    for file in own.into_iter().chain(system) {
        let refuse = |reason| Error::Usage(format!("the service file {} cannot be used: {reason}", file.display()));
        let bytes = read_file(&file).map_err(|error| refuse(error.to_string()))?;
        if let Some(parameters) = section(&bytes, service).map_err(refuse)? {
            return Ok((parameters, file));
        }
    }
    Err(Error::Usage(format!(
        "no service file has the service {service:?}; add it to ~/.pg_service.conf or PGSERVICEFILE"
    )))
}

fn section(file: &[u8], service: &str) -> Result<Option<Parameters>, String> {
    let header = format!("[{service}]");
    let mut lines = file.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).zip(1..);
    if !lines.any(|(line, _)| line.starts_with(header.as_bytes())) {
        return Ok(None);
    }
    let mut parameters = Parameters::new();
    for (line, number) in lines.take_while(|(line, _)| !line.starts_with(b"[")) {
        if line.is_empty() || line.starts_with(b"#") {
            continue;
        }
        if line.starts_with(b"ldap") {
            return Err(format!("line {number} asks for a lookup with ldap, which the mirror does not support"));
        }
        let at = line.iter().position(|byte| *byte == b'=').ok_or_else(|| format!("line {number} has no ="))?;
        let name = String::from_utf8_lossy(line[..at].trim_ascii()).into_owned();
        if name == "service" {
            return Err(format!("line {number} names another service"));
        }
        // In a service, the first value of a parameter counts.
        if parameters.iter().all(|(earlier, _)| *earlier != name) {
            parameters.push((name, line[at + 1..].into()));
        }
    }
    Ok(Some(parameters))
}
