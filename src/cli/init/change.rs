//! [`Change`]: the checked input of one run. This module writes nothing.

use super::{
    Init, certificates,
    directory::Directory,
    host::Host,
    node_file,
    plan::{self, Node, Plan, Settings},
    successor::Predecessor,
};
use crate::{
    cli::Failure,
    config::{Override, given_values, is_empty_value},
};
use std::collections::BTreeSet;

pub struct Change {
    /// The plan for which the existing files were written.
    pub before: Plan,
    pub plan: Plan,
    /// The settings that this run changes in each `node.toml`.
    pub keys: Vec<String>,
    pub resets_seeds: bool,
    pub renews: bool,
    /// The directory of `--like`.
    pub predecessor: Option<Directory>,
}

impl Change {
    pub fn of(args: &Init, dir: &Directory) -> Result<Self, Failure> {
        if let Some((key, _)) = args.set.iter().find(|(_, value)| is_empty_value(value)) {
            return Err(Failure::usage(format!("`{key}` (--set) is empty; give a value, or [] for an empty list")));
        }
        let overrides = args.set.iter().map(|(key, value)| Override::new(key, value, "--set")).collect();
        let given = plan::given_settings(given_values(args.config.as_deref(), overrides)?)?;
        let (of_nodes, of_cluster): (Settings, Settings) =
            given.into_iter().partition(|(key, _)| key.starts_with("node."));
        let chooses_gateway = of_cluster.contains_key("gateway.kind");
        let plan = Plan::read(&dir.path)?;
        refuse_misplaced_flags(args, dir, &plan)?;
        let predecessor = args.like.as_deref().map(|path| Predecessor::read(path, &of_cluster)).transpose()?;

        let before = with_former_hosts(&plan, dir, &args.moves);
        let mut change =
            Self { before, plan, keys: Vec::new(), resets_seeds: false, renews: args.renew, predecessor: None };
        change.move_and_remove(args)?;
        change.set(of_cluster, args.nodes.is_empty())?;
        change.plan.add_nodes(&args.nodes, &of_nodes)?;
        change.predecessor = predecessor.map(|old| old.pass_on(&mut change.plan));
        if cfg!(feature = "shop") && change.is_first() {
            // Directories of old releases lack the key, and their clusters use the sandbox.
            let kind = if change.predecessor.is_some() { "sandbox" } else { "none" };
            change.plan.settings.entry("gateway.kind".into()).or_insert_with(|| kind.into());
        }
        for host in &args.balancer {
            if !change.plan.balancer.contains(host) {
                change.plan.balancer.push(host.clone());
            }
        }
        change.plan.check(chooses_gateway)?;
        if args.nodes.is_empty() && !of_nodes.is_empty() {
            return Err(Failure::usage("keys of `node` apply only to new nodes; name those with --node NAME=HOST"));
        }
        Ok(change)
    }

    pub fn is_first(&self) -> bool {
        self.before.nodes.is_empty()
    }

    pub fn added(&self) -> Vec<&Node> {
        self.plan.nodes.iter().filter(|node| self.before.node(&node.name).is_none()).collect()
    }

    pub fn moved(&self) -> Vec<&Node> {
        self.plan.nodes.iter().filter(|node| self.has_moved(node)).collect()
    }

    pub fn removed(&self) -> Vec<&Node> {
        self.before.nodes.iter().filter(|node| self.plan.node(&node.name).is_none()).collect()
    }

    pub fn has_moved(&self, node: &Node) -> bool {
        self.before.node(&node.name).is_some_and(|old| old.host != node.host)
    }

    /// The hosts that moved and removed nodes have left.
    pub fn former_hosts(&self) -> Vec<String> {
        let has_left = |old: &&Node| self.plan.node(&old.name).is_none_or(|node| node.host != old.host);
        self.before.nodes.iter().filter(has_left).map(|old| old.host.to_string()).collect()
    }

    fn move_and_remove(&mut self, args: &Init) -> Result<(), Failure> {
        for name in &args.removals {
            self.plan.remove_node(name)?;
        }
        for (name, host) in &args.moves {
            self.plan.move_node(name, host)?;
        }
        self.resets_seeds = !args.moves.is_empty() || !self.former_hosts().is_empty() || self.plan.has_unknown_seed();
        if self.resets_seeds {
            self.plan.reset_seeds();
        }
        Ok(())
    }

    /// With `--node`, a new value may be meant for that node alone. So only a run without it changes existing nodes.
    fn set(&mut self, settings: Settings, changes_existing_nodes: bool) -> Result<(), Failure> {
        for (key, value) in settings {
            if changes_existing_nodes {
                self.keys.push(key.clone());
            } else if !self.is_first() && self.plan.settings.get(&key) != Some(&value) {
                return Err(Failure::usage(format!(
                    "the existing nodes have another `{key}`; leave it out, or first set it for all nodes, without --node"
                )));
            }
            self.plan.settings.insert(key, value);
        }
        Ok(())
    }
}

fn refuse_misplaced_flags(args: &Init, dir: &Directory, plan: &Plan) -> Result<(), Failure> {
    let path = dir.path.display();
    let needs_cluster = args.renew || !args.moves.is_empty() || !args.removals.is_empty();
    if needs_cluster && plan.nodes.is_empty() {
        return Err(Failure::usage(format!("{path} has no {}; name the directory of an existing cluster", plan::FILE)));
    }
    if args.like.is_some() && !plan.nodes.is_empty() {
        return Err(Failure::usage(format!("{path} has a cluster already; give the successor a new directory")));
    }
    let mut named: BTreeSet<&String> = args.nodes.iter().map(|(name, _)| name).collect();
    for name in args.moves.iter().map(|(name, _)| name).chain(&args.removals) {
        if !named.insert(name) {
            return Err(Failure::usage(format!("{name} is named twice; either add, move or remove it, and only once")));
        }
    }
    Ok(())
}

/// Finds the hosts that somebody has changed in the plan's file, and returns the plan as it was.
fn with_former_hosts(plan: &Plan, dir: &Directory, moves: &[(String, Host)]) -> Plan {
    let mut before = plan.clone();
    for node in &mut before.nodes {
        let Some(former) = node_file::read(dir, node).ok().and_then(|values| node_file::host(&values)) else {
            continue;
        };
        // The certificate shows that the plan was edited, and not `node.toml`.
        let names = certificates::https_names(dir, node);
        let is_edited = names.contains(&former.to_string()) && !names.contains(&node.host.to_string());
        if is_edited || moves.contains(&(node.name.clone(), node.host.clone())) {
            node.host = former;
        }
    }
    before
}
