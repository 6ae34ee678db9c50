//! A node's systemd unit, which must let the node write to the folder of its backups.

use super::{
    directory::Directory,
    plan::{Node, Settings},
};
use crate::{
    cli::{Failure, certs::PUBLIC},
    config::CONFIG_DIR,
};
use quorate_telemetry::__private::program;
use std::path::{Component, Path, PathBuf};

const SERVICE: &str = include_str!("../../../cluster-config/quorate.service");
/// The first line of the paragraph about backups. The command replaces only this paragraph of an existing unit.
const HEADING: &str = "# The folder in `backup.to`. It must exist at the start, and belong to this user.";
/// `ProtectHome` hides these folders.
const HOMES: [&str; 3] = ["/home", "/root", "/run/user"];
/// `PrivateTmp` replaces these folders.
const TEMPORARY: [&str; 2] = ["/tmp", "/var/tmp"];

pub fn name(node: &Node) -> String {
    format!("{}/{}.service", node.name, program::name())
}

/// `values` are those of the node's `node.toml`.
pub fn write(dir: &mut Directory, node: &Node, values: &Settings) -> Result<(), Failure> {
    let name = name(node);
    // The executable, the user and the folders have the program's name.
    let new = with_paragraph(&SERVICE.replace("quorate", program::name()), &[]);
    let Some(folder) = backup_folder(values) else { return dir.add(&name, &new, PUBLIC) };
    let Some(paragraph) = paragraph(&folder) else {
        dir.warnings.push(format!(
            "{name} cannot name the folder in `backup.to`; choose a path without `..` and control characters"
        ));
        return dir.add(&name, &new, PUBLIC);
    };
    let text = if dir.has(&name) { dir.require(&name)? } else { new };
    if paragraph[1..].iter().all(|needed| text.lines().any(|line| line == needed)) {
        return Ok(());
    }
    dir.replace(&name, &with_paragraph(&text, &paragraph), PUBLIC)
}

/// The folder of the backups as the service sees it. `None` for a bucket.
pub fn backup_folder(values: &Settings) -> Option<PathBuf> {
    let store = values.get("backup.to")?.as_str().filter(|store| !store.starts_with("s3://"))?;
    let folder = match store.strip_prefix(CONFIG_DIR) {
        Some(rest) => Path::new("/etc").join(program::name()).join(rest),
        None => Path::new("/").join(store),
    };
    Some(folder.components().collect())
}

/// `None` if systemd accepts no such path. With `-`, the node starts even if the folder is missing.
fn paragraph(folder: &Path) -> Option<Vec<String>> {
    let path = folder.to_str()?;
    if path.contains(char::is_control) || folder.components().any(|part| part == Component::ParentDir) {
        return None;
    }
    let is_plain = path.chars().all(|one| one.is_ascii_alphanumeric() || "/._-".contains(one));
    let escaped = path.replace('\\', r"\\").replace('"', "\\\"").replace('%', "%%");
    let word = if is_plain { format!("-{path}") } else { format!("\"-{escaped}\"") };
    let mut lines = vec![HEADING.to_owned(), format!("ReadWritePaths={word}")];
    let is_in = |parents: &[&str]| parents.iter().any(|parent| folder.starts_with(parent));
    if is_in(&HOMES) {
        lines.push("ProtectHome=tmpfs".into());
    }
    if is_in(&HOMES) || is_in(&TEMPORARY) {
        lines.push(format!("BindPaths={word}"));
    }
    Some(lines)
}

/// Puts the paragraph at the end of the section `[Service]`, where it overrides earlier lines.
fn with_paragraph(unit: &str, paragraph: &[String]) -> String {
    let mut lines: Vec<&str> = unit.lines().collect();
    if let Some(start) = lines.iter().position(|line| *line == HEADING) {
        let is_ours =
            |line: &str| ["ReadWritePaths=", "ProtectHome=tmpfs", "BindPaths="].iter().any(|key| line.starts_with(key));
        let end = start + 1 + lines[start + 1..].iter().take_while(|line| is_ours(line)).count();
        let blank = usize::from(lines.get(end) == Some(&""));
        lines.drain(start..end + blank);
    }
    if !paragraph.is_empty() {
        let service = lines.iter().position(|line| line.trim() == "[Service]").map_or(0, |header| header + 1);
        let end = service + lines[service..].iter().take_while(|line| !line.starts_with('[')).count();
        lines.splice(end..end, paragraph.iter().map(String::as_str).chain([""]));
    }
    lines.join("\n") + "\n"
}
