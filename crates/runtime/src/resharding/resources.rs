//! Measures a node's room for more shards, and pauses a copy before it fills a disk.

use crate::{
    config::Config,
    replica::registry::app_code::hand_off,
    routing::{InCluster, Receiver, Refusal, Request, Router, Tags},
};
use futures::future::join_all;
use parking_lot::Mutex;
use quorate_entity::{GroupId, NodeId};
use quorate_storage::Storage;
use serde::{Deserialize, Serialize};
use std::{fs, path::Path, sync::Arc, time::Duration};
use tokio::time::Instant;

/// The folders of a data directory that hold the state, with either engine.
const STATE_FOLDERS: [&str; 2] = ["runs", "sled"];
/// A copy pauses while the space of this many segments of the journal is left. Its rounds and checkpoints in progress can
/// still take half of that.
const SPARE_SEGMENTS: u64 = 8;
/// The pause between two checks of the space, for each member that is asked.
const CHECK_PAUSE: Duration = Duration::from_millis(50);
const ASK_TIMEOUT: Duration = Duration::from_millis(500);

/// A node's room for more shards.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Resources {
    /// Size of the state on its disk.
    pub state_bytes: u64,
    /// The space that it can use before it takes no more writes; `None` if there is no limit.
    pub free_bytes: Option<u64>,
    pub memory_max_bytes: Option<u64>,
}

/// Measures the room on this node. It may block. `None` if the disk cannot be read.
type Measure = Box<dyn Fn() -> Option<Resources> + Send + Sync>;

/// A node's knowledge of the room for a resharding.
pub struct Room {
    measure: Measure,
    short_of_space: Mutex<Option<String>>,
}

impl Room {
    pub fn new(config: &Config, storage: &Arc<dyn Storage>) -> Self {
        Self { measure: measure(config, storage), short_of_space: Mutex::default() }
    }

    /// During a resharding: the name of a member whose disk has no room for more of the copy.
    pub(super) fn short_of_space(router: &Router) -> Option<String> {
        router.parts().get::<Self>()?.short_of_space.lock().clone()
    }
}

/// Asks a node for its room, whatever the group.
#[derive(Clone, Serialize, Deserialize)]
pub struct ReadResources;

impl Request for ReadResources {
    type Response = Option<Resources>;
    const TAGS: Tags = Tags::new(&[16], &[19]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        Ok(at.router.parts().get::<Room>().and_then(|room| hand_off(|| (room.measure)())))
    }
}

/// The room on a node; `None` if it does not answer.
pub async fn resources_of(router: &Router, node: NodeId, timeout: Duration) -> Option<Resources> {
    router.ask_node(node, GroupId::CATALOG, ReadResources, Instant::now() + timeout).await.ok()?
}

/// A copy waits while a member has less space than this before it would refuse writes.
pub fn spare_bytes(config: &Config) -> u64 {
    config.storage.segment_bytes.as_u64().saturating_mul(SPARE_SEGMENTS)
}

/// During a resharding, tells this node's owners of a member that gets new shards and is short of space.
pub async fn watch_space(member: InCluster) {
    let spare_bytes = spare_bytes(&member.config);
    let router = &member.router;
    let mut layouts = router.layouts();
    while layouts.wait_for(|now| now.next.is_some()).await.is_ok() {
        let Some(next) = layouts.borrow().next else { continue };
        let placements: Vec<_> = next.to.groups().filter_map(|group| router.placement(group)).collect();
        let mut holders = member.view.members();
        holders.retain(|holder| placements.iter().any(|placement| placement.is_on(holder.node)));
        let resources = join_all(holders.iter().map(|holder| resources_of(router, holder.node, ASK_TIMEOUT))).await;
        let short =
            resources.iter().position(|has| has.and_then(|has| has.free_bytes).is_some_and(|free| free < spare_bytes));
        if let Some(room) = router.parts().get::<Room>() {
            *room.short_of_space.lock() = short.map(|at| holders[at].name.clone());
        }
        tokio::time::sleep(CHECK_PAUSE * (1 + holders.len() as u32)).await;
    }
}

fn measure(config: &Config, storage: &Arc<dyn Storage>) -> Measure {
    let (space, directory) = (storage.space().clone(), config.node.data_dir.clone());
    let memory_max_bytes = config.node.memory_max.map(|limit| limit.as_u64());
    let reserve_in_memory = config.storage.reserve_bytes.as_u64();
    Box::new(move || {
        let usage = space.check().ok()?;
        let folders = STATE_FOLDERS.iter().filter(|_| space.is_on_disk());
        // The node takes no writes while less than the size of its reserve is free.
        let reserve = if space.is_on_disk() { bytes_in(&directory.join("reserve")) } else { reserve_in_memory };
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
