//! Faults in the data directory of a stopped node.

use super::{Stage, Trouble, journal};
use crate::{cluster::Node, local::describe};
use std::{fs, io, path::Path, time::Duration};

/// Time for a node to check its directory and refuse to start.
const REFUSES_WITHIN: Duration = Duration::from_secs(30);

/// Leaves an incomplete record behind the last one, as a crash during a write does. The write was never acknowledged:
/// the node must remove it and start.
pub async fn torn_write(stage: &Stage<'_>, node: u16) -> Result<(), Trouble> {
    let node = stage.take(node).await;
    node.kill9();
    stage.begun();
    journal::tear(&node.data_dir()).map_err(|error| not_done(&node, &error))?;
    stage.last().await;
    stage.healed();
    stage.bring_back(&node).await
}

/// Changes one byte of an acknowledged record. The node must report the damage instead of serving the rest. It is
/// repaired as docs/operate/operations.md says: with an empty directory that is filled from the other nodes.
pub async fn flip_bytes(stage: &Stage<'_>, node: u16) -> Result<(), Trouble> {
    let node = stage.take(node).await;
    node.kill9();
    stage.begun();
    journal::flip(&node.data_dir()).map_err(|error| not_done(&node, &error))?;
    let refused = must_refuse(&node, "corrupt").await;
    stage.last().await;
    // Replace the node in any case. If it served damaged data, the verdict reports that.
    node.kill9();
    replace(stage, &node).await?;
    refused
}

/// Removes the directory. The node may have voted and would not know it, so it must not rejoin as the same member. It
/// replaces that member under a new id.
pub async fn wipe(stage: &Stage<'_>, node: u16) -> Result<(), Trouble> {
    let node = stage.take(node).await;
    node.kill9();
    stage.begun();
    empty(&node)?;
    let refused = must_refuse(&node, "belongs to a node with another data directory").await;
    stage.last().await;
    node.kill9();
    replace(stage, &node).await?;
    refused
}

/// Lets the node run on and then restores an earlier copy of its directory. It has lost the writes that it
/// acknowledged since, and must not rejoin with this copy.
pub async fn restored_copy(stage: &Stage<'_>, node: u16) -> Result<(), Trouble> {
    let node = stage.take(node).await;
    node.kill9();
    stage.begun();
    let (data_dir, aside) = (node.data_dir(), node.data_dir().with_extension("copy"));
    copy(&data_dir, &aside).map_err(|error| not_done(&node, &error))?;
    stage.bring_back(&node).await?;
    stage.last().await;
    node.kill9();
    empty(&node)?;
    fs::rename(&aside, &data_dir).map_err(|error| not_done(&node, &error))?;
    let refused = must_refuse(&node, "is not its newest").await;
    node.kill9();
    stage.healed();
    stage.bring_back_with(&node, &["--replace"]).await?;
    refused
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        match entry.file_type()?.is_dir() {
            true => copy(&entry.path(), &target)?,
            false => drop(fs::copy(entry.path(), target)?),
        }
    }
    Ok(())
}

/// Starts the node on an empty directory as its own replacement. It is ready once it has all data and votes.
async fn replace(stage: &Stage<'_>, node: &Node) -> Result<(), Trouble> {
    empty(node)?;
    stage.healed();
    stage.bring_back_with(node, &["--replace"]).await
}

pub(super) fn empty(node: &Node) -> Result<(), Trouble> {
    match fs::remove_dir_all(node.data_dir()) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(not_done(node, &error)),
        _ => Ok(()),
    }
}

/// Starts the node and expects exit code 1 with a message that contains `why`.
async fn must_refuse(node: &Node, why: &str) -> Result<(), Trouble> {
    node.start(&[]).map_err(|error| not_done(node, &error))?;
    let unexpected = |what: String| Trouble::Unexpected(format!("{} {what}: {}", node.name, node.last_words()));
    let status = node
        .ended_within(REFUSES_WITHIN)
        .await
        .map_err(|_| unexpected("takes part with a damaged directory".into()))?;
    match status.code() {
        Some(1) if node.last_words().contains(why) => Ok(()),
        _ => Err(unexpected(format!("{} without naming the damage (`{why}`)", describe(status)))),
    }
}

fn not_done(node: &Node, error: &io::Error) -> Trouble {
    Trouble::NotDone(format!("the directory of {}: {error}", node.name))
}
