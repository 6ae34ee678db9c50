//! [`Directory`]: reads and writes the files of a cluster, and records what the operator must learn about them.

use super::templates::quoted;
use crate::cli::{Failure, certs::place};
use quorate_net::files::text;
use quorate_telemetry::__private::program;
use std::{
    fs::{self, DirBuilder},
    io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

/// The names of files are relative to the directory, as in `n1/node.toml`.
pub struct Directory {
    pub path: PathBuf,
    pub written: Vec<String>,
    /// Each describes a file that is stale or missing, or expires soon.
    pub warnings: Vec<String>,
    /// Each describes a file with which a node or HAProxy cannot work.
    pub errors: Vec<String>,
}

impl Directory {
    pub fn new(path: &Path) -> Self {
        Self { path: path.components().collect(), written: Vec::new(), warnings: Vec::new(), errors: Vec::new() }
    }

    /// The command line of another run, without its flags.
    pub fn command(&self) -> String {
        format!("{} init {}", program::name(), quoted(&self.path))
    }

    pub fn has(&self, name: &str) -> bool {
        self.path.join(name).symlink_metadata().is_ok()
    }

    pub fn read(&self, name: &str) -> io::Result<String> {
        text::read(&self.path.join(name))
    }

    /// Reads a file that the command cannot make again.
    pub fn require(&self, name: &str) -> Result<String, Failure> {
        self.read(name).map_err(|error| {
            Failure::operation(format!(
                "{}: {error}; put this file of the cluster back, because a new one would not work",
                self.path.join(name).display()
            ))
        })
    }

    /// Writes a file unless it exists.
    pub fn add(&mut self, name: &str, text: &str, mode: u32) -> Result<(), Failure> {
        if self.has(name) { Ok(()) } else { self.write(name, text, mode, false) }
    }

    /// Writes a file unless it has this text.
    pub fn replace(&mut self, name: &str, text: &str, mode: u32) -> Result<(), Failure> {
        if self.read(name).is_ok_and(|found| found == text) { Ok(()) } else { self.write(name, text, mode, true) }
    }

    /// Deletes a file if it exists.
    pub fn delete(&self, name: &str) -> Result<(), Failure> {
        let path = self.path.join(name);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(Failure::operation(format!("cannot delete {}: {error}", path.display())))
            }
            _ => Ok(()),
        }
    }

    fn write(&mut self, name: &str, text: &str, mode: u32, overwrite: bool) -> Result<(), Failure> {
        let path = self.path.join(name);
        let folder = path.parent().unwrap_or(&self.path);
        let created = DirBuilder::new().recursive(true).mode(0o700).create(folder);
        created.map_err(|error| Failure::operation(format!("cannot create {}: {error}", folder.display())))?;
        place(&path, text, mode, overwrite)?;
        self.written.push(name.to_owned());
        Ok(())
    }
}
