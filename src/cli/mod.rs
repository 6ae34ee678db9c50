//! The command line: one binary that runs a node, a whole cluster on loopback, operator commands, a load generator,
//! and fault injection.
//!
//! ```text
//! main ─▶ args (clap) ─┬─ node ──▶ config ─▶ cluster + HTTP interface, until a signal
//!                      ├─ dev ───▶ N × `quorate node`, watched
//!                      ├─ demo ──▶ 3 × `quorate node`, with orders and a kill ─▶ verdicts
//!                      ├─ status, ready, members, leave, remove, hold, erase, shards, entity, jobs, queues, sagas, …
//!                      │     └─▶ http ─▶ a running node
//!                      ├─ backup, restore ─▶ a file ◀─▶ http ─▶ a running node
//!                      ├─ salvage ─▶ a stopped node's directory ─▶ a file
//!                      ├─ mirror ─▶ the feed of running nodes ─▶ PostgreSQL
//!                      ├─ init ──▶ a folder for each node, HAProxy and Prometheus
//!                      ├─ config check | show
//!                      ├─ certs init | node ─▶ PEM files
//!                      ├─ verify ─▶ receipts compared with every replica
//!                      ├─ bench ─▶ closed-loop load on running nodes
//!                      └─ chaos ─▶ N × `quorate node`, with faults ─▶ verdicts
//! ```
//!
//! Invariants:
//! - The requested output goes to stdout, everything else to stderr.
//! - An error is one line, `error: …`, that includes the fix.
//! - The exit code is 0, 1, 2 or 3, as [`Failure`] defines them.

mod actors;
mod allocator;
mod args;
mod backup;
mod bench;
mod certs;
mod chaos;
mod config;
mod credentials;
mod demo;
mod dev;
mod documents;
mod erase;
mod failure;
mod grow;
mod help;
mod hold;
mod init;
mod jobs;
mod leave;
#[cfg(feature = "mirror")]
mod mirror;
mod node;
mod open_files;
mod operator;
#[cfg(feature = "otlp")]
mod otlp;
mod output;
mod queues;
mod reconcile;
mod replicas;
mod serve;
mod signals;
mod table;
mod target;
mod tokens;
mod verify;

#[allow(deprecated)]
#[doc(hidden)]
pub use crate::compat::nested::http;
pub use failure::Failure;

use args::{Args, Command};
use clap::{CommandFactory as _, FromArgMatches as _};
use futures::FutureExt as _;
use std::process::ExitCode;

/// Parses the arguments of this process and runs the command.
pub fn main() -> ExitCode {
    output::install_panic_hook();
    let _flush = output::Flush;
    let matches = help::with_groups(Args::command()).try_get_matches();
    let args = match matches.and_then(|matches| Args::from_arg_matches(&matches)) {
        Ok(args) => args,
        Err(error) => {
            // Help and version are answers (stdout, 0); everything else is bad usage (stderr, 2). Clap makes this
            // distinction. An error means that the terminal is gone.
            let _ = error.print();
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
        }
    };
    match run(args.command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            output::note(&format!("error: {failure}"));
            failure.exit_code()
        }
    }
}

fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Demo(args) => block_on(&multi_threaded()?, demo::run(args)),
        Command::Dev(args) => block_on(&multi_threaded()?, dev::run(args)),
        Command::Init(args) => init::run(&args),
        Command::Tokens(args) => block_on(&single_threaded()?, tokens::run(&args)),
        Command::Node(args) => node::run(&args),
        Command::Status(args) => block_on(&single_threaded()?, operator::status(&args)),
        Command::Ready(target) => block_on(&single_threaded()?, target::ready(&target)),
        Command::Members(args) => block_on(&single_threaded()?, operator::members(&args)),
        Command::Leave(args) => block_on(&single_threaded()?, leave::leave(&args)),
        Command::Remove(args) => block_on(&single_threaded()?, leave::remove(&args)),
        Command::Shards(args) => block_on(&single_threaded()?, operator::shards(&args)),
        Command::Entity(args) => block_on(&single_threaded()?, operator::entity(&args)),
        Command::Actors(args) => block_on(&single_threaded()?, actors::run(&args)),
        Command::Jobs(args) => block_on(&single_threaded()?, jobs::jobs(&args)),
        Command::Queues(args) => block_on(&single_threaded()?, queues::run(&args)),
        Command::Sagas(args) => block_on(&single_threaded()?, jobs::sagas(&args)),
        Command::DeadLetters(args) => block_on(&single_threaded()?, jobs::dead_letters(&args.command)),
        Command::Replicas(args) => block_on(&single_threaded()?, replicas::show(&args)),
        Command::Refill(args) => block_on(&single_threaded()?, replicas::refill(&args)),
        Command::Grow(args) => block_on(&single_threaded()?, grow::run(&args)),
        Command::Hold(args) => block_on(&single_threaded()?, hold::run(&args)),
        Command::Documents(args) => block_on(&single_threaded()?, documents::run(&args)),
        Command::Erase(args) => block_on(&single_threaded()?, erase::run(&args)),
        Command::Backup(args) => block_on(&single_threaded()?, backup::backup(&args)),
        Command::Restore(args) => block_on(&single_threaded()?, backup::restore(&args)),
        Command::Reconcile(args) => block_on(&single_threaded()?, reconcile::run(&args)),
        Command::Salvage(args) => backup::salvage(&args),
        #[cfg(feature = "mirror")]
        Command::Mirror(args) => block_on(&single_threaded()?, mirror::run(args)),
        Command::Config(args) => config::run(&args),
        Command::Certs(args) => certs::run(&args),
        Command::Verify(args) => block_on(&single_threaded()?, verify::run(&args)),
        // One thread leaves the other cores to the cluster under load.
        Command::Bench(args) => block_on(&single_threaded()?, bench::run(&args)),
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
    // With one worker, every decision would have to hand the worker's tasks to another thread.
    let is_single_core = std::thread::available_parallelism().is_ok_and(|cores| cores.get() == 1);
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    if is_single_core && std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        builder.worker_threads(2);
    }
    // Idle threads take turns, so with tokio's 10 s, a few hand-offs per second would keep dozens of them alive.
    builder.thread_keep_alive(std::time::Duration::from_millis(250));
    builder.enable_all().build().map_err(no_runtime)
}

fn no_runtime(error: std::io::Error) -> Failure {
    Failure::operation(format!("cannot start threads: {error}; check the limits of this user (`ulimit -u`)"))
}
