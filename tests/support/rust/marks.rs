//! Searches the files of nodes for a text.

use quorate_storage::__private::lz4;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The text that is searched for.
pub const MARK: &str = "4711 Zqxjkvw Street";
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// The files from `path` down that contain the mark, as it is or in a frame of zstd or LZ4.
pub fn marked_files(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().flat_map(|entry| marked_files(&entry.path())).collect(),
        // A running node may have deleted the file.
        Err(_) => Vec::from_iter(fs::read(path).is_ok_and(|bytes| is_marked(&bytes)).then(|| path.to_owned())),
    }
}

fn is_marked(bytes: &[u8]) -> bool {
    let is_in_frame = |at: usize| {
        let mut plain = Vec::new();
        // The bytes behind the frame are an error.
        let _ = zstd::stream::copy_decode(&bytes[at..], &mut plain);
        is_marked(&plain)
    };
    let mut frames = (0..bytes.len()).filter(|at| bytes[*at] == ZSTD_MAGIC[0] && bytes[*at..].starts_with(&ZSTD_MAGIC));
    let mut lz4_frames =
        (0..bytes.len()).filter(|at| bytes[*at] == b'Q').filter_map(|at| lz4::decompress(&bytes[at..]));
    String::from_utf8_lossy(bytes).contains(MARK)
        || lz4_frames.any(|plain| is_marked(&plain))
        || frames.any(is_in_frame)
}
