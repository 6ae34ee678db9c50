//! `quorate config check` and `show`.

use super::{
    Failure,
    args::{Config, ConfigCommand, NodeSettings},
    open_files, output,
};
use crate::config::{Error, Loaded, container};
use quorate_net::transport::tls::Tls;
use std::path::Path;

pub(super) fn run(args: &Config) -> Result<(), Failure> {
    match &args.command {
        ConfigCommand::Check { file, json } => check(file, *json),
        ConfigCommand::Show { settings, json } => show(settings, *json),
    }
}

/// Loads the configuration for `settings` (file, environment, flags) and adapts it to the limits of this process.
pub(super) fn load(settings: &NodeSettings) -> Result<Loaded, Error> {
    Loaded::load(settings.config.as_deref(), variables(), settings.overrides())?
        .fit_container(container::memory_limit(Path::new("/")))
        .fit_open_files(open_files::raise_limit())
}

/// Leaves out variables whose name or value is not UTF-8: the configuration has none.
pub(super) fn variables() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}

/// Checks the file alone, the files that it names, and that this machine has the resources that it requires.
fn check(file: &Path, json: bool) -> Result<(), Failure> {
    let loaded = Loaded::load(Some(file), std::iter::empty(), []);
    let result = loaded.and_then(|loaded| loaded.fit_open_files(open_files::raise_limit()));
    let mut problems = result.map_or_else(|error| error.problems(), |loaded| file_problems(&loaded.config));
    if json {
        let report = serde_json::json!({ "file": file, "valid": problems.is_empty(), "problems": problems });
        output::answer(&report.to_string())?;
    }
    // The last problem becomes the error of the command.
    match (problems.pop(), json) {
        (None, true) => Ok(()),
        (None, false) => output::answer(&format!("{}: valid", file.display())),
        (Some(last), _) => {
            if !json {
                problems.iter().for_each(|problem| output::note(&format!("error: {problem}")));
            }
            Err(Failure::usage(last))
        }
    }
}

/// Reads the files that the configuration names, as a node does at its start.
fn file_problems(config: &crate::Config) -> Vec<String> {
    let results = [
        config.cluster.resolve_secret().map(drop),
        config.check_exposure(),
        Tls::open(&config.transport.tls, &config.node.name).map(drop),
        #[cfg(feature = "shop")]
        quorate_client::outbound::Trust::of(&config.outbound).map(drop),
        quorate_telemetry::__private::check_filter(&config.telemetry).map_err(|error| error.to_string()),
        config.backup.store().map(drop).map_err(|error| format!("`backup.to`: {error}")),
    ];
    results.into_iter().filter_map(Result::err).chain(config.http.file_problems()).collect()
}

fn show(settings: &NodeSettings, json: bool) -> Result<(), Failure> {
    let loaded = load(settings)?;
    if json {
        return output::answer(&format!("{:#}", loaded.config.show_json(&loaded.sources)));
    }
    output::answer(&loaded.config.show(&loaded.sources))
}
