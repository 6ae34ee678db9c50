//! Takes the default of `node.memory_max` from the memory limit of the process's cgroup.

use super::{Loaded, Source};
use bytesize::ByteSize;
use quorate_runtime::config::memory_needed;
use std::{fs, path::Path};

const KEY: &str = "node.memory_max";
/// Version 1 of cgroups shows a number near 2^63 if there is no limit.
const UNLIMITED_BYTES: u64 = 1 << 60;

impl Loaded {
    /// Sets `node.memory_max` to half of a container's limit, unless it is set. The rest is for the kernel's buffers,
    /// and for the freed memory that the allocator keeps. The value is never below the minimum, so the node starts.
    pub(crate) fn fit_container(mut self, limit_bytes: Option<u64>) -> Self {
        if self.config.node.memory_max.is_none()
            && let Some(limit_bytes) = limit_bytes
        {
            let share = ByteSize::mib((limit_bytes / 2) >> 20);
            self.config.node.memory_max = Some(share.max(ByteSize::b(memory_needed(self.config.cluster.shards))));
            self.sources.set(KEY, Source::Container { limit_bytes });
        }
        self
    }

    /// Logs the value of `node.memory_max`, if it comes from a container.
    pub(crate) fn log_container(&self) {
        let (Source::Container { limit_bytes }, Some(memory_max)) = (self.sources.of(KEY), self.config.node.memory_max)
        else {
            return;
        };
        let limit = ByteSize::b(limit_bytes);
        if memory_max.as_u64() > limit_bytes / 2 {
            tracing::warn!(
                %memory_max, %limit,
                "`node.memory_max` is set to its minimum, which is too much for the container; raise its memory limit, \
                 or the kernel may kill this node under load"
            );
        } else {
            tracing::info!(%memory_max, %limit, "`node.memory_max` is set to half of the container's memory limit");
        }
    }
}

/// The lowest memory limit of this process's cgroup and its parents, in bytes. `root` is the root of the file system.
///
/// A container often has its own cgroup at the top of the mount, where the folders of its path do not exist.
pub(crate) fn memory_limit(root: &Path) -> Option<u64> {
    let memberships = fs::read_to_string(root.join("proc/self/cgroup")).ok()?;
    let mut limits = Vec::new();
    for line in memberships.lines() {
        let [_, controllers, cgroup] = line.splitn(3, ':').collect::<Vec<_>>()[..] else { continue };
        let (mount, file) = match controllers {
            "" => ("sys/fs/cgroup", "memory.max"),
            _ if controllers.split(',').any(|name| name == "memory") => {
                ("sys/fs/cgroup/memory", "memory.limit_in_bytes")
            }
            _ => continue,
        };
        for folder in Path::new(cgroup.trim_start_matches('/')).ancestors() {
            let read = |name| fs::read_to_string(root.join(mount).join(folder).join(name)).unwrap_or_default();
            limits.extend(read(file).trim().parse::<u64>());
            // In version 1, this includes the parents that the container cannot see.
            let statistics = read("memory.stat");
            let inherited = statistics.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "));
            limits.extend(inherited.and_then(|bytes| bytes.parse::<u64>().ok()));
        }
    }
    limits.into_iter().min().filter(|bytes| *bytes < UNLIMITED_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Override;

    fn limit_with(memberships: &str, files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        let in_mount = files.iter().map(|(path, text)| (format!("sys/fs/cgroup/{path}"), *text));
        for (path, text) in in_mount.chain([("proc/self/cgroup".to_owned(), memberships)]) {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, format!("{text}\n")).unwrap();
        }
        memory_limit(root.path())
    }

    #[test]
    fn limit_is_the_lowest_of_the_cgroup_and_its_parents() {
        assert_eq!(limit_with("0::/", &[("memory.max", "700")]), Some(700));
        assert_eq!(limit_with("0::/", &[("memory.max", "max")]), None);
        assert_eq!(limit_with("0::/a/b", &[("a/b/memory.max", "900"), ("a/memory.max", "800")]), Some(800));
        let version_1 = "5:cpu:/other\n4:memory:/docker/id\n0::/";
        assert_eq!(limit_with(version_1, &[("memory/memory.limit_in_bytes", "600")]), Some(600));
        let unlimited = ("memory/docker/id/memory.limit_in_bytes", "9223372036854771712");
        assert_eq!(limit_with(version_1, &[unlimited]), None);
        let inherited = ("memory/memory.stat", "cache 0\nhierarchical_memory_limit 500");
        assert_eq!(limit_with(version_1, &[unlimited, inherited]), Some(500));
    }

    #[test]
    fn default_follows_the_limit_and_is_always_valid() {
        let chosen = |limit_mib: Option<u64>, settings: &[(&str, &str)]| {
            let settings = settings.iter().map(|(key, value)| Override::new(*key, *value, "--set"));
            let loaded = Loaded::load(None, std::iter::empty(), settings).unwrap();
            let config = loaded.fit_container(limit_mib.map(|mib| mib << 20)).config;
            config.validate().expect("the node starts");
            config.node.memory_max.map(|bytes| bytes.as_u64() >> 20)
        };
        assert_eq!([None, Some(768), Some(100)].map(|limit| chosen(limit, &[])), [None, Some(384), Some(256)]);
        assert_eq!(chosen(Some(512), &[("cluster.shards", "256")]), Some(576));
        assert_eq!(chosen(Some(512), &[(KEY, "1GiB")]), Some(1024));
    }
}
