//! Reads libpq's password file, whose lines are `host:port:database:user:password`.

use super::settings::read_file;
use std::{fs, io::ErrorKind, os::unix::fs::PermissionsExt, path::Path};

/// Returns the password of the first line that matches the host, the port, the database and the user in `wanted`.
///
/// # Errors
/// The reason why a file that exists is ignored.
pub(super) fn find(file: &Path, wanted: [&str; 4]) -> Result<Option<Vec<u8>>, String> {
    let ignored = |reason: String| format!("the password file {} is ignored: {reason}", file.display());
    match fs::metadata(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(ignored(error.to_string())),
        Ok(found) if !found.is_file() => return Err(ignored("it is no plain file".into())),
        Ok(found) if found.permissions().mode() & 0o077 != 0 => {
            return Err(ignored("other users have access to it, which `chmod 600` ends".into()));
        }
        Ok(_) => {}
    }
    let bytes = read_file(file).map_err(|error| ignored(error.to_string()))?;
    let lines = bytes.split(|byte| *byte == b'\n');
    let mut lines = lines.map(|line| line.strip_suffix(b"\r").unwrap_or(line)).filter(|line| !line.starts_with(b"#"));
    Ok(lines.find_map(|line| password(line, wanted)).filter(|password| !password.is_empty()))
}

fn password(mut line: &[u8], wanted: [&str; 4]) -> Option<Vec<u8>> {
    for expected in wanted {
        let (value, rest) = field(line);
        if !line.starts_with(b"*:") && value != expected.as_bytes() {
            return None;
        }
        line = rest?;
    }
    Some(field(line).0)
}

/// Returns the first field without its backslashes, and the rest of the line if a colon follows.
fn field(line: &[u8]) -> (Vec<u8>, Option<&[u8]>) {
    let (mut value, mut bytes) = (Vec::new(), line.iter());
    while let Some(byte) = bytes.next() {
        match byte {
            b':' => return (value, Some(bytes.as_slice())),
            b'\\' => value.push(*bytes.next().unwrap_or(byte)),
            _ => value.push(*byte),
        }
    }
    (value, None)
}
