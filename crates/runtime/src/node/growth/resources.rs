//! Measures a node's room for more shards.

use crate::{config::Config, owner::moving::Resources, routing::Measure};
use quorate_storage::Storage;
use std::{fs, path::Path, sync::Arc};

/// The folders of a data directory that hold the state, with either engine.
const STATE_FOLDERS: [&str; 2] = ["runs", "sled"];

pub(in crate::node) fn measure(config: &Config, storage: &Arc<dyn Storage>) -> Measure {
    let (space, directory) = (storage.space().clone(), config.node.data_dir.clone());
    let memory_max_bytes = config.node.memory_max.map(|limit| limit.as_u64());
    Box::new(move || {
        let usage = space.check().ok()?;
        let folders = STATE_FOLDERS.iter().filter(|_| space.is_on_disk());
        // The node takes no writes while less than the size of its reserve is free.
        let reserve = if space.is_on_disk() { bytes_in(&directory.join("reserve")) } else { 0 };
        let free_bytes = if usage.is_read_only { 0 } else { usage.free_bytes.saturating_sub(reserve) };
        Some(Resources {
            state_bytes: folders.map(|folder| bytes_in(&directory.join(folder))).sum(),
            free_bytes: (usage.free_bytes < u64::MAX).then_some(free_bytes),
            memory_max_bytes,
        })
    })
}

/// The size of a file, or of all files below a folder. A merge may delete some of them meanwhile.
fn bytes_in(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| bytes_in(&entry.path())).sum(),
        Err(_) => fs::metadata(path).map_or(0, |file| file.len()),
    }
}
