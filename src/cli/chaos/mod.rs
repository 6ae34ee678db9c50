//! `quorate chaos`: runs a cluster under load, injects faults, and writes a report with the verdicts.

mod args;

pub(super) use args::Chaos;

use super::{Failure, output, shell::quoted, signals::Signals};
use quorate_chaos as chaos;
use quorate_chaos::{
    Commands, Error, Extras, Settings,
    history::History,
    load::Workload,
    network::{Entrance, Namespace, Way},
    plan::Wanted,
    progress::News,
    report::Report,
    scenario::{Scenario, WantedScenario},
};
use quorate_telemetry::__private::program;
use rand::RngExt as _;
use std::{
    os::unix::fs::PermissionsExt as _,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

/// Interval of the progress lines if the output is not a terminal.
const LINE_EVERY: Duration = Duration::from_secs(5);
/// Begins the error of a run that has started. That error is the last line of the output.
const NOT_PASSED: &str = "the run did not pass";
const NEEDS_LINUX: &str = "`chaos` needs Linux, because it gives each node loopback addresses of its own and reads \
                           /proc; run it in a Linux container or virtual machine";

/// The decisions before the run starts.
pub(super) struct Begun {
    scenario: Scenario,
    way: Way,
}

/// Chooses the plan and the network. For a run in its own namespace, this process is restarted there, with
/// [`args::Chaos::left_network`].
pub(super) fn begin(args: &args::Chaos) -> Result<Begun, Failure> {
    if !cfg!(target_os = "linux") {
        return Err(Failure::operation(NEEDS_LINUX));
    }
    // Check the plan first, so that an invalid plan is the only error reported.
    let scenario = scenario(args)?;
    if let Some(binary) = &args.binary {
        check_program("--binary", binary)?;
    }
    if let Some(rollout) = &scenario.rollout {
        let source = if args.next_binary.is_some() { "--next-binary" } else { "`next_binary` =" };
        check_program(source, &rollout.next_binary)?;
    }
    let way = way(args, &scenario.commands)?;
    Ok(Begun { scenario, way })
}

/// `source` is the flag or the key that names the program.
fn check_program(source: &str, path: &Path) -> Result<(), Failure> {
    let problem = match path.metadata() {
        Ok(file) if file.is_file() && file.permissions().mode() & 0o111 != 0 => return Ok(()),
        Ok(file) if file.is_file() => "the file is not executable",
        _ => "there is no such file",
    };
    Err(Failure::usage(format!("{source} {}: {problem}", path.display())))
}

fn way(args: &args::Chaos, commands: &Commands) -> Result<Way, Failure> {
    if let Some(left) = &args.left_network {
        return Namespace::furnish(left).map(Way::Namespace).map_err(Failure::operation);
    }
    if args.network == args::ChaosNetwork::Proxy {
        return Ok(Way::Proxy { why: "as asked for".into() });
    }
    if args.network == args::ChaosNetwork::Auto && *commands != Commands::default() {
        return Ok(Way::Proxy { why: "so that your commands can reach other services".into() });
    }
    let why = match Entrance::check() {
        // Returns only if it failed.
        Ok(entrance) => entrance.enter(),
        Err(why) => why,
    };
    match args.network {
        args::ChaosNetwork::Namespace => {
            Err(Failure::operation(format!("--network namespace: {why}; --network proxy needs no privileges")))
        }
        _ => Ok(Way::Proxy { why }),
    }
}

pub(super) async fn run(args: args::Chaos, begun: Begun) -> Result<(), Failure> {
    let mut signals = Signals::listen()?;
    let Begun { scenario, way } = begun;
    output::answer(&scenario.render())?;
    let command = command(&args, &scenario, &way);
    let Scenario { plan, combined, moves, overloads, commands, rollout, .. } = scenario;
    let mut extras = Extras::default();
    extras.moves = moves;
    extras.overloads = overloads;
    extras.commands = commands;
    // A bare file name would be searched in `PATH`.
    (extras.combined, extras.binary) = (combined, args.binary.as_ref().map(|binary| Path::new(".").join(binary)));
    extras.rollout = rollout;
    if let Some(rollout) = &mut extras.rollout {
        rollout.next_binary = Path::new(".").join(&rollout.next_binary);
    }
    let settings =
        Settings { command, plan, way, workloads: Workload::ALL.to_vec(), keep_evidence: true, news: teller() };
    let ended = tokio::select! {
        ended = Box::pin(chaos::run_with(settings, extras)) => ended,
        // The run is dropped here, and its processes end with it.
        why = signals.next() => {
            return Err(Failure::operation(format!("{NOT_PASSED}: {why}: stopped before the checks")));
        }
    };
    output::redraw("");
    let (report, history) = ended.map_err(|error| match error {
        Error::Environment(_) => Failure::operation(format!("{NOT_PASSED}: {error}")),
        Error::NotStarted(_) => Failure::unavailable(format!("{NOT_PASSED}: {error}")),
    })?;
    tell(&report, &history, &args.report)
}

fn scenario(args: &args::Chaos) -> Result<Scenario, Failure> {
    let file = args.plan.as_deref().map(WantedScenario::read).transpose().map_err(Failure::usage)?.unwrap_or_default();
    let mut flags = WantedScenario::from(Wanted {
        nodes: args.nodes,
        duration: args.duration,
        clients: args.clients,
        seed: args.seed,
        ..Wanted::default()
    });
    if let Some(names) = &args.faults {
        flags = flags.with_faults(names).map_err(|error| Failure::usage(format!("--faults: {error}")))?;
    }
    let mut commands = Commands::default();
    commands.load = args.load.clone();
    commands.worker = args.worker.clone();
    commands.check = args.check.clone();
    let flags = flags.with_next_binary(args.next_binary.clone());
    // A small seed is easy to pass on.
    flags.with_commands(commands).or(file).decide(rand::rng().random_range(1..1_000_000)).map_err(Failure::usage)
}

/// The command that repeats this schedule.
fn command(args: &args::Chaos, scenario: &Scenario, way: &Way) -> String {
    let plan = &scenario.plan;
    let mut words = vec![format!("{} chaos", program::name()), format!("--nodes {}", plan.nodes)];
    words.push(format!("--duration {}ms", plan.duration.as_millis()).replace("000ms", "s"));
    if let Some(file) = &args.plan {
        words.push(format!("--plan {}", quoted(&file.to_string_lossy())));
    }
    if let Some(faults) = &args.faults {
        words.push(format!("--faults {}", quoted(faults)));
    }
    for (flag, binary) in [("--binary", &args.binary), ("--next-binary", &args.next_binary)] {
        if let Some(binary) = binary {
            words.push(format!("{flag} {}", quoted(&binary.to_string_lossy())));
        }
    }
    for (flag, command) in [("--load", &args.load), ("--worker", &args.worker), ("--check", &args.check)] {
        if let Some(command) = command {
            words.push(format!("{flag} {}", quoted(command)));
        }
    }
    if scenario.commands.load.is_none() {
        words.push(format!("--clients {}", plan.clients));
    }
    words.push(format!("--seed {} --network {}", plan.seed, way.name()));
    if let Ok(engine) = std::env::var(chaos::STATE_ENGINE_VARIABLE) {
        words.insert(0, format!("{}={engine}", chaos::STATE_ENGINE_VARIABLE));
    }
    words.join(" ")
}

/// Prints the events of the run. On a terminal, the progress is one line that is redrawn; elsewhere, plain lines.
fn teller() -> Arc<dyn Fn(News) + Send + Sync> {
    let terminal = output::is_terminal();
    let last = parking_lot::Mutex::new(None::<Instant>);
    Arc::new(move |news| match news {
        News::Note(text) if terminal => {
            output::redraw("");
            output::note(&text);
        }
        News::Note(text) => output::note(&text),
        News::Progress(progress) if terminal => output::redraw(&progress.render()),
        News::Progress(progress) => {
            let mut last = last.lock();
            if last.is_none_or(|last| last.elapsed() >= LINE_EVERY) {
                *last = Some(Instant::now());
                output::note(&progress.render());
            }
        }
    })
}

fn tell(report: &Report, history: &History, dir: &Path) -> Result<(), Failure> {
    let page = report.write(dir, history);
    output::answer(&report.render())?;
    let page =
        page.map_err(|error| Failure::operation(format!("{NOT_PASSED}: --report {}: {error}", dir.display())))?;
    output::answer(&format!("  report: {}", page.display()))?;
    let Some(failure) = report.failure() else {
        return output::answer(&format!("the run passed: all {} checks hold", report.verdicts.len()));
    };
    let evidence = report.evidence.as_ref().map_or(String::new(), |dir| format!("; logs and data are in {dir}"));
    Err(Failure::operation(format!("{NOT_PASSED}: {failure}{evidence}")))
}
