//! The program `quorate`: the shop and the work app, with their commands.
//!
//! ```text
//! shop ─┬─ demo ──▶ 3 × `quorate node`, with orders and a kill ─▶ verdicts
//!       └─ sagas, reconcile ─▶ http ─▶ a running node
//! work ─── queues, documents ─▶ http ─▶ a running node
//! both ─┬─ bench ─▶ load on running nodes
//!       ├─ erase ─▶ http ─▶ a running node
//!       └─ mirror ─▶ the feed of running nodes ─▶ PostgreSQL
//! ```

mod bench;
mod erase;
#[cfg(feature = "mirror")]
mod mirror;
mod shop;
mod work;

use super::{Failure, Program, args::AddedCommands, block_on, single_threaded};
use clap::{FromArgMatches, Subcommand};

// The commands that concern both apps.
#[derive(Debug, Subcommand)]
enum Command {
    /// Measure running nodes under load
    Bench(bench::Bench),
    /// Remove a person from orders, payments, documents, tasks, workflows and actors; amounts stay
    Erase(erase::Erase),
    /// Keep a copy of orders, payments, stock and documents in PostgreSQL, for queries in SQL
    #[cfg(feature = "mirror")]
    Mirror(mirror::Mirror),
}

/// A set of commands. Its doc comment would replace the program's description, so it has none.
trait Commands: Subcommand + FromArgMatches {
    fn run(self) -> Result<(), Failure>;
}

pub(super) fn program() -> Program {
    let program = Program::new("quorate", env!("CARGO_PKG_VERSION"))
        .about("An actor-based clustered runtime: one binary, no broker, no database to run beside it")
        .node(|builder| builder.map_runtime(quorate_runtime::Builder::share_runtime));
    with_commands::<Command>(work::add_to(shop::add_to(program)))
}

fn with_commands<C: Commands>(mut program: Program) -> Program {
    program.commands.push(AddedCommands {
        augment: C::augment_subcommands,
        has: C::has_subcommand,
        run: |matches| C::from_arg_matches(matches).map(C::run),
    });
    program
}

impl Commands for Command {
    fn run(self) -> Result<(), Failure> {
        match self {
            // One thread leaves the other cores to the cluster under load.
            Self::Bench(args) => block_on(&single_threaded()?, bench::run(&args)),
            Self::Erase(args) => block_on(&single_threaded()?, erase::run(&args)),
            #[cfg(feature = "mirror")]
            Self::Mirror(args) => block_on(&single_threaded()?, mirror::run(args)),
        }
    }
}
