//! Tells the operator what a run has done, and what to do next.

use super::{
    change::Change,
    directory::Directory,
    plan::{Node, Plan},
    templates::{BALANCER_PORT, quoted},
    unit,
};
use crate::{cli::program::Examples, config::default_shards};
use quorate_telemetry::__private::program;
use serde_json::json;

/// A cluster reads these settings only when it forms.
const FOUNDING_KEYS: [&str; 2] = ["cluster.shards", "cluster.replication_factor"];

pub fn json(dir: &Directory, change: &Change) -> String {
    let node = |node: &Node| json!({"name": node.name, "folder": dir.path.join(&node.name).to_string_lossy(), "url": node.url()});
    let nodes: Vec<_> = change.plan.nodes.iter().map(node).collect();
    let problems: Vec<_> = dir.warnings.iter().chain(&dir.errors).collect();
    json!({"nodes": nodes, "written": dir.written, "notes": notes(dir, change), "problems": problems}).to_string()
}

pub fn text(dir: &Directory, change: &Change, examples: Examples) -> String {
    let path = quoted(&dir.path);
    if dir.written.is_empty() {
        let has_problems = !dir.warnings.is_empty() || !dir.errors.is_empty();
        let state = if has_problems { "needs your attention" } else { "is complete" };
        return format!("{path} {state}, and nothing was written.");
    }
    let steps = if change.is_first() { first_steps(dir, change, examples) } else { later_steps(dir, change) };
    let numbered: Vec<String> = steps.iter().zip(1..).map(|(step, number)| format!("{number}. {step}")).collect();
    let notes: Vec<String> = notes(dir, change).iter().map(|note| format!("- {note}")).collect();
    let mut paragraphs = vec![headline(&path, change), numbered.join("\n"), notes.join("\n")];
    paragraphs.retain(|paragraph| !paragraph.is_empty());
    paragraphs.join("\n\n")
}

fn headline(path: &str, change: &Change) -> String {
    let added = change.added().iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(", ");
    let keep = "Keep this directory, and keep it secret: you need it to add nodes and to renew certificates.";
    if change.is_first() {
        format!("{path} has a new cluster of {added}. {keep}")
    } else if added.is_empty() {
        format!("Files in {path} have changed.")
    } else {
        format!("{path} now also has {added}. {keep}")
    }
}

fn first_steps(dir: &Directory, change: &Change, examples: Examples) -> Vec<String> {
    let program = program::name();
    let path = quoted(&dir.path);
    let third = match change.predecessor {
        Some(_) => format!(
            "Stop or hold the old cluster for good. Then restore its backup, revoke the tokens that you had revoked\n   \
             since, and let the others work again:\n     \
             {program} restore {}\n     {program} tokens resume --all",
            store(&change.plan).map_or_else(|| "BACKUP".into(), |store| quoted(store.as_ref()))
        ),
        None => {
            format!("Give each program a token with the least rights:\n     {program} tokens create {}", examples.token)
        }
    };
    let last = format!(
        "If you want a load balancer (HTTPS and gRPC on port {BALANCER_PORT}) and monitoring:\n     \
         haproxy -f {path}/haproxy/haproxy.cfg\n     \
         prometheus --config.file {path}/prometheus/prometheus.yml"
    );
    vec![start_step(&change.added()), check_step(dir), third, last]
}

fn later_steps(dir: &Directory, change: &Change) -> Vec<String> {
    let program = program::name();
    let mut steps = Vec::new();
    let added = change.added();
    if !added.is_empty() {
        steps.push(start_step(&added));
    }
    for node in change.moved() {
        let Node { name, host, .. } = node;
        steps.push(format!(
            "Make sure that the old process of {name} has ended. Copy the folder {name} to {host}, and start the node there:\n     \
             {} --replace\n   \
             Leave out --replace after this start, and also if the node has its data or the cluster has never run.\n   \
             Under systemd, put `replace = true` into the section [node] of node.toml instead.",
            start_command(node)
        ));
    }
    for Node { name, .. } in change.removed() {
        steps.push(format!("If {name} is still a member, remove it from the cluster:\n     {program} remove {name}"));
    }
    steps.extend(copy_step(dir, change));
    if !steps.is_empty() {
        steps.push(check_step(dir));
    }
    steps
}

fn start_step(nodes: &[&Node]) -> String {
    let mut text = format!(
        "Copy each node's folder to its machine, and start the node there. Open port 7101 (TCP and UDP) to the other\n   \
         nodes, and port 8080 to clients. For systemd, see {}.service in the folder.",
        program::name()
    );
    for node in nodes {
        text += &format!("\n     on {}:  {}", node.host, start_command(node));
    }
    text
}

fn start_command(Node { name, .. }: &Node) -> String {
    format!("{} node --config {name}/node.toml --data-dir {name}-data", program::name())
}

fn check_step(dir: &Directory) -> String {
    format!(
        "Check the cluster from here:\n     source {}/admin/env\n     {} status",
        quoted(&dir.path),
        program::name()
    )
}

/// Names the new files of the machines that keep running, and what makes each take effect.
fn copy_step(dir: &Directory, change: &Change) -> Option<String> {
    let stays = |node: &&Node| change.before.node(&node.name).is_some() && !change.has_moved(node);
    let nodes = change.plan.nodes.iter().filter(stays).map(|node| (node.name.as_str(), node.host.to_string()));
    let others = [("haproxy", "HAProxy".to_owned()), ("prometheus", "Prometheus".to_owned())];
    let mut list = String::new();
    let mut copied = Vec::new();
    for (folder, machine) in nodes.chain(others) {
        let is_in_folder = |file: &&str| file.starts_with(&format!("{folder}/")) && !file.ends_with(".new");
        let files: Vec<&str> = dir.written.iter().map(String::as_str).filter(is_in_folder).collect();
        if !files.is_empty() {
            list += &format!("\n     to {machine}:  {}", files.join(" "));
        }
        copied.extend(files);
    }
    let has = |part: &str| copied.iter().any(|file| file.ends_with(part));
    let has_folder = |folder: &str| copied.iter().any(|file| file.starts_with(folder));
    let has_only_seeds = change.resets_seeds && change.keys.is_empty();
    let hints = [
        (has("/node.crt") || has("/https.crt"), "The nodes use new certificates without a restart."),
        (has("/node.toml") && has_only_seeds, "The new seeds need a restart only if the cluster has not formed yet."),
        (has("/node.toml") && !has_only_seeds, "Restart the nodes that are running, one after the other."),
        (
            has(".service"),
            "Install the unit again, run `systemctl daemon-reload`, and restart one node after the other.",
        ),
        (has("/secret"), "If the secret has changed, stop all nodes, and then start them again."),
        (has_folder("haproxy/"), "Reload HAProxy."),
        (has_folder("prometheus/"), "Reload Prometheus."),
    ];
    let hints: String = hints.iter().filter(|(applies, _)| *applies).map(|(_, hint)| format!("\n   {hint}")).collect();
    (!copied.is_empty()).then(|| format!("Copy these files over the old ones:{list}{hints}"))
}

/// The settings that the operator may not expect, each with the way to change it.
fn notes(dir: &Directory, change: &Change) -> Vec<String> {
    let mut notes = if change.is_first() { first_notes(dir, change) } else { Vec::new() };
    let is_set = |key: &str| change.keys.iter().any(|changed| changed == key);
    if let Some(folder) = unit::backup_folder(&change.plan.settings)
        && (change.is_first() || is_set("backup.to"))
    {
        notes.push(format!(
            "Backups go to {}. All machines must share that folder. Create it, and give it to the user of the nodes.",
            quoted(&folder)
        ));
    }
    for key in FOUNDING_KEYS.into_iter().filter(|key| is_set(key)) {
        notes.push(format!("`{key}` has no effect on a cluster that has formed."));
    }
    notes
}

fn first_notes(dir: &Directory, change: &Change) -> Vec<String> {
    let plan = &change.plan;
    let init = dir.command();
    let mut notes = Vec::new();
    if change.predecessor.is_some() {
        notes.push(
            "The cluster has the old one's settings, authority and tokens, and a new secret. It acts as the old one did, so\n  \
             never use it to test a backup."
                .into(),
        );
    }
    // An app's own program has another name, and no shop.
    let has_shop = cfg!(feature = "cli") && program::name() == env!("CARGO_PKG_NAME");
    let gateway = plan.settings.get("gateway.kind").and_then(toml::Value::as_str);
    if has_shop && gateway == Some("none") {
        notes.push(format!(
            "Card payments are refused until you choose a gateway. Put `gateway.kind` and its secrets into a file, and\n  \
             run:  {init} --config FILE\n  \
             For trials that move no money, run:  {init} --set gateway.kind=sandbox"
        ));
    }
    if has_shop && gateway == Some("sandbox") {
        notes.push(format!(
            "Payments go to the sandbox, which moves no money. For a real gateway, put `gateway.kind` and\n  \
             its secrets into a file, and run:  {init} --config FILE"
        ));
    }
    if store(plan).is_none() {
        notes.push(format!(
            "No backup is scheduled. For a daily one, name a bucket or a folder that all machines share:\n  \
             {init} --set backup.to=s3://BUCKET/PREFIX"
        ));
    }
    let chosen = plan.settings.get("cluster.shards").and_then(toml::Value::as_integer);
    let shards = chosen.unwrap_or_else(|| default_shards(plan.nodes.len()).into());
    notes.push(format!(
        "The cluster has {shards} shard{}. For another number, run this before you copy the folders:\n  \
         {init} --set cluster.shards=NUMBER\n  \
         Later, `{} grow` gives it a multiple of that number.",
        if shards == 1 { "" } else { "s" },
        program::name()
    ));
    notes
}

fn store(plan: &Plan) -> Option<&str> {
    plan.settings.get("backup.to")?.as_str()
}
