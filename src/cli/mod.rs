//! The command line of a [`Program`]: it runs a node, a whole cluster on loopback, operator commands, and fault injection.
//! `quorate` is one such program, with further commands in `included`.
//!
//! ```text
//! run ─▶ args (clap) ─┬─ node ──▶ config ─▶ the app's set-up ─▶ cluster + HTTP interface, until a signal
//!                     ├─ dev ───▶ N × `node`, watched
//!                     ├─ status, ready, members, leave, remove, hold, shards, entity, jobs, …
//!                     │     └─▶ http ─▶ a running node
//!                     ├─ backup, restore ─▶ a file ◀─▶ http ─▶ a running node
//!                     ├─ salvage ─▶ a stopped node's directory ─▶ a file
//!                     ├─ init ──▶ a folder for each node, HAProxy and Prometheus
//!                     ├─ config check | show
//!                     ├─ certs init | node ─▶ PEM files
//!                     ├─ verify ─▶ receipts compared with every replica
//!                     └─ chaos ─▶ N × `node`, with faults ─▶ verdicts
//! ```
//!
//! Invariants:
//! - The requested output goes to stdout, everything else to stderr.
//! - An error is one line, `error: …`, that includes the fix.
//! - The exit code is 0, 1, 2 or 3, as `Failure` defines them.
//! - Texts write commands as `quorate status`. Help, errors and notes get the program's name when they are printed.
//!   Answers may contain users' data, so each of their hints gets the name by itself.

mod actors;
mod allocator;
mod args;
mod backup;
mod certs;
mod chaos;
mod config;
mod credentials;
mod dev;
mod entity;
mod failure;
mod grow;
mod help;
mod hold;
#[cfg(feature = "cli")]
mod included;
mod init;
mod jobs;
mod leave;
mod node;
mod open_files;
mod operator;
#[cfg(feature = "otlp")]
mod otlp;
mod output;
pub(crate) mod program;
mod replicas;
mod shell;
mod table;
mod target;
mod tokens;
mod verify;
mod write;

use crate::signals;
use args::Command;
use clap::{ArgMatches, FromArgMatches as _};
use failure::Failure;
use futures::FutureExt as _;
use program::Program;
use std::process::ExitCode;

/// Parses the arguments of this process and runs the command.
#[cfg(feature = "cli")]
pub fn main() -> ExitCode {
    let mut program = included::program();
    // src/main.rs has the same condition.
    program.has_jemalloc = cfg!(all(feature = "jemalloc", not(debug_assertions)));
    program.run()
}

fn run(program: Program) -> ExitCode {
    output::install_panic_hook();
    let _flush = output::Flush;
    if let Err(failure) = program.check() {
        return report(&failure);
    }
    quorate_telemetry::__private::program::set_name(&program.name);
    match help::command_line(&program).try_get_matches().and_then(|matches| dispatch(program, &matches)) {
        Ok(Ok(())) => ExitCode::SUCCESS,
        Ok(Err(failure)) => report(&failure),
        Err(error) => {
            // Help and version are answers (stdout, 0); everything else is bad usage (stderr, 2). Clap makes this
            // distinction. An error means that the terminal is gone.
            let _ = error.print();
            ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2))
        }
    }
}

fn report(failure: &Failure) -> ExitCode {
    output::note(&format!("error: {failure}"));
    failure.exit_code()
}

fn dispatch(program: Program, matches: &ArgMatches) -> Result<Result<(), Failure>, clap::Error> {
    let name = matches.subcommand_name().unwrap_or_default();
    match program.commands.iter().find(|added| (added.has)(name)) {
        Some(added) => (added.run)(matches),
        None => Ok(run_general(program, Command::from_arg_matches(matches)?)),
    }
}

fn run_general(program: Program, command: Command) -> Result<(), Failure> {
    match command {
        Command::Dev(args) => block_on(&multi_threaded()?, dev::run(args, program)),
        Command::Init(args) => init::run(&args, program.examples),
        Command::Tokens(args) => block_on(&single_threaded()?, tokens::run(&args)),
        Command::Node(args) => node::run(&args, program),
        Command::Status(args) => block_on(&single_threaded()?, operator::status(&args)),
        Command::Ready(target) => block_on(&single_threaded()?, target::ready(&target)),
        Command::Members(args) => block_on(&single_threaded()?, operator::members(&args)),
        Command::Leave(args) => block_on(&single_threaded()?, leave::leave(&args)),
        Command::Remove(args) => block_on(&single_threaded()?, leave::remove(&args)),
        Command::Shards(args) => block_on(&single_threaded()?, operator::shards(&args)),
        Command::Entity(args) => block_on(&single_threaded()?, entity::run(&args)),
        Command::Actors(args) => block_on(&single_threaded()?, actors::run(&args)),
        Command::Jobs(args) => block_on(&single_threaded()?, jobs::jobs(&args, &program)),
        Command::DeadLetters(args) => block_on(&single_threaded()?, jobs::dead_letters(&args.command)),
        Command::Replicas(args) => block_on(&single_threaded()?, replicas::show(&args)),
        Command::Refill(args) => block_on(&single_threaded()?, replicas::refill(&args)),
        Command::Grow(args) => block_on(&single_threaded()?, grow::run(&args)),
        Command::Hold(args) => block_on(&single_threaded()?, hold::run(&args)),
        Command::Backup(args) => block_on(&single_threaded()?, backup::backup(&args)),
        Command::Restore(args) => block_on(&single_threaded()?, backup::restore(&args)),
        Command::Salvage(args) => backup::salvage(&args, program),
        Command::Config(args) => config::run(&args),
        Command::Certs(args) => certs::run(&args),
        Command::Verify(args) => block_on(&single_threaded()?, verify::run(&args)),
        Command::Chaos(args) => {
            let begun = chaos::begin(&args)?;
            block_on(&multi_threaded()?, chaos::run(args, begun))
        }
    }
}

/// Boxes the command, so that the compiler generates tokio's scheduler once for all commands.
fn block_on(
    runtime: &tokio::runtime::Runtime,
    command: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    runtime.block_on(command.boxed_local())
}

fn single_threaded() -> Result<tokio::runtime::Runtime, Failure> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(no_runtime)
}

fn multi_threaded() -> Result<tokio::runtime::Runtime, Failure> {
    quorate_runtime::__private::multi_threaded().build().map_err(no_runtime)
}

fn no_runtime(error: std::io::Error) -> Failure {
    Failure::operation(format!("cannot start threads: {error}; check the limits of this user (`ulimit -u`)"))
}
