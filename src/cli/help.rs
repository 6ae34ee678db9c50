//! Puts a program's command line together, and words its help.

use super::{Program, args};
use clap::{Arg, Command, Subcommand as _};

/// The help texts are written for this program.
const WRITTEN_NAME: &str = "quorate";

/// The commands by who needs them. clap has headings only for options.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Commands for trials", &["demo", "dev", "chaos", "bench", "verify"]),
    ("Commands to set up a cluster", &["init", "node", "tokens", "config", "certs"]),
    ("Commands for operators", &["status", "ready", "members", "shards", "leave", "remove", "grow", "hold"]),
    ("Commands for backups and repairs", &["backup", "restore", "webhooks", "salvage", "replicas", "refill"]),
    ("Commands for developers of apps", &["entity", "actors", "jobs", "queues", "dead-letters", "documents", "mirror"]),
    ("Commands for the staff of a shop", &["sagas", "reconcile", "erase"]),
];

const LAST_LINES: &str = "  quorate dev                      a three-node cluster on this machine
  quorate status                   ask the node at http://127.0.0.1:8080
  quorate init --help              set up a secure cluster on several machines

Exit codes: 0 done · 1 the operation failed · 2 bad usage or configuration
            3 the cluster could not be reached or has no quorum";

pub(super) fn command_line(program: &Program) -> Command {
    let name = &program.name;
    let root = args::Command::augment_subcommands(Command::new(lasting(name)));
    let root = program.commands.iter().fold(root, |root, added| (added.augment)(root));
    let root = root.after_help(format!("Try it:\n{}{LAST_LINES}", program.examples.first_steps));
    let root = if name == WRITTEN_NAME { root } else { with_name(root, name) };
    let about =
        program.about.clone().unwrap_or_else(|| format!("Runs the nodes of {name}, and operates their cluster"));
    with_groups(root.about(about).version(lasting(&program.version)).subcommand_required(true))
        .arg_required_else_help(true)
}

/// Replaces the name in all texts, and in the paths that are defaults.
fn with_name(mut command: Command, name: &str) -> Command {
    if let Some(about) = command.get_about().map(ToString::to_string) {
        command = command.about(about.replace(WRITTEN_NAME, name));
    }
    if let Some(notes) = command.get_after_help().map(ToString::to_string) {
        command = command.after_help(notes.replace(WRITTEN_NAME, name));
    }
    command.mut_args(|arg| arg_with_name(arg, name)).mut_subcommands(|inner| with_name(inner, name))
}

fn arg_with_name(mut arg: Arg, name: &str) -> Arg {
    if let Some(help) = arg.get_help().map(ToString::to_string) {
        arg = arg.help(help.replace(WRITTEN_NAME, name));
    }
    let default = arg.get_default_values().first().and_then(|default| default.to_str());
    match default.filter(|default| default.contains(WRITTEN_NAME)).map(|default| default.replace(WRITTEN_NAME, name)) {
        Some(default) => arg.default_value(lasting(&default)),
        None => arg,
    }
}

fn with_groups(root: Command) -> Command {
    let header = root.get_styles().get_header();
    let literal = root.get_styles().get_literal();
    let width = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        let commands: Vec<&Command> = names.iter().filter_map(|name| root.find_subcommand(name)).collect();
        if !commands.is_empty() {
            template += &format!("\n{header}{title}:{header:#}\n");
        }
        for command in commands {
            let about = command.get_about().unwrap_or_default();
            template += &format!("  {literal}{:width$}{literal:#}  {about}\n", command.get_name());
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    root.help_template(template)
}

/// clap keeps names and defaults for ever. A process builds its command line once.
fn lasting(text: &str) -> &'static str {
    text.to_owned().leak()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all_help(command: &mut Command) -> String {
        let own = command.render_long_help().to_string();
        own + &command.get_subcommands_mut().map(all_help).collect::<String>()
    }

    #[cfg(feature = "cli")]
    #[test]
    fn help_lists_each_command_once() {
        let mut root = command_line(&crate::cli::included::program());
        root.clone().debug_assert();
        let help = root.render_help().to_string();
        for command in root.get_subcommands().filter(|command| command.get_name() != "help") {
            assert_eq!(help.matches(&format!("\n  {} ", command.get_name())).count(), 1, "{command} in {help}");
        }
    }

    #[test]
    fn help_of_an_app_names_only_the_app_and_its_own_commands() {
        let mut root = command_line(&Program::new("tickets", "1.2.3"));
        root.build();
        let help = all_help(&mut root);
        assert_eq!(help.lines().find(|line| line.contains("quorate") || line.contains("staff of a shop")), None);
        assert!(help.contains("[default: ./tickets-data]"), "{help}");
        assert_eq!(root.render_version(), "tickets 1.2.3\n");
        for after in help.split("tickets ").skip(1) {
            let word = after.split([' ', '`', '\n']).next().unwrap_or_default();
            let is_included = ["demo", "bench", "queues", "documents", "mirror", "sagas", "reconcile", "erase"];
            assert!(!is_included.contains(&word), "the help names the command `{word}`");
        }
    }
}
