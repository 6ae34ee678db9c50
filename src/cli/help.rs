//! Groups the commands in `quorate --help` by who needs them. clap has headings only for options.

use clap::Command;

const GROUPS: [(&str, &[&str]); 6] = [
    ("Commands to try Quorate", &["demo", "dev", "chaos", "bench", "verify"]),
    ("Commands to set up a cluster", &["init", "node", "tokens", "config", "certs"]),
    ("Commands for operators", &["status", "ready", "members", "shards", "leave", "remove", "grow", "hold"]),
    ("Commands for backups and repairs", &["backup", "restore", "salvage", "replicas", "refill"]),
    ("Commands for developers of apps", &["entity", "actors", "jobs", "queues", "dead-letters", "documents", "mirror"]),
    ("Commands for the staff of a shop", &["sagas", "reconcile", "erase"]),
];

pub(super) fn with_groups(root: Command) -> Command {
    let header = root.get_styles().get_header();
    let literal = root.get_styles().get_literal();
    let width = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        template += &format!("\n{header}{title}:{header:#}\n");
        // A build may lack the feature of a command.
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let about = command.get_about().unwrap_or_default();
            template += &format!("  {literal}{:width$}{literal:#}  {about}", command.get_name());
            for alias in command.get_visible_aliases() {
                template += &format!(" [alias: {alias}]");
            }
            template.push('\n');
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    root.help_template(template)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::args::Args;
    use clap::CommandFactory as _;

    #[test]
    fn help_lists_each_command_once() {
        let help = with_groups(Args::command()).render_help().to_string();
        for command in Args::command().get_subcommands() {
            assert_eq!(help.matches(&format!("\n  {} ", command.get_name())).count(), 1, "{command} in {help}");
        }
    }
}
