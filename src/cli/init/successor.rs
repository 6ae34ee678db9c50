//! [`Predecessor`]: the cluster from which `--like` takes the settings.

use super::{
    directory::Directory,
    node_file,
    plan::{self, Plan, Settings},
};
use crate::cli::Failure;
use std::path::Path;

/// A successor has its own values for these keys.
const NOT_PASSED_ON: [&str; 4] = ["cluster.secret", "node.name", "node.seeds", "node.replace"];

pub struct Predecessor {
    dir: Directory,
    /// The stored plan, with the settings that only a `node.toml` has.
    plan: Plan,
}

impl Predecessor {
    /// Refuses old files that disagree about a setting, unless `given` has that setting.
    pub fn read(path: &Path, given: &Settings) -> Result<Self, Failure> {
        let dir = Directory::new(path);
        let stored = Plan::read(path)?;
        if stored.nodes.is_empty() {
            return Err(Failure::usage(format!(
                "{} has no {}; give --like the directory of the old cluster",
                path.display(),
                plan::FILE
            )));
        }
        let mut plan = stored.clone();
        for node in plan.nodes.iter_mut().filter(|node| dir.has(&node_file::name(node))) {
            let planned = stored.settings_of(node);
            for (key, value) in node_file::read(&dir, node).map_err(Failure::usage)? {
                if planned.get(&key) == Some(&value) || given.contains_key(&key) || NOT_PASSED_ON.contains(&&*key) {
                    continue;
                }
                if key.starts_with("node.") {
                    node.settings.insert(key, value);
                } else if plan::is_cluster_key(&key)
                    && *plan.settings.entry(key.clone()).or_insert(value.clone()) != value
                {
                    return Err(Failure::usage(format!(
                        "{} has another `{key}` than the other files there; make them equal, or choose a value with --set",
                        path.join(node_file::name(node)).display()
                    )));
                }
            }
        }
        Ok(Self { dir, plan })
    }

    /// Gives `plan` the settings that it lacks. A node gets those of the old node with its name.
    pub fn pass_on(self, plan: &mut Plan) -> Directory {
        for node in &mut plan.nodes {
            if let Some(old) = self.plan.node(&node.name) {
                fill(&mut node.settings, &old.settings);
            }
        }
        fill(&mut plan.settings, &self.plan.settings);
        plan.balancer = self.plan.balancer;
        self.dir
    }
}

fn fill(settings: &mut Settings, old: &Settings) {
    for (key, value) in old {
        if !NOT_PASSED_ON.contains(&key.as_str()) && !plan::is_address_of_machine(key, value) {
            settings.entry(key.clone()).or_insert_with(|| value.clone());
        }
    }
}
