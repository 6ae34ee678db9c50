//! The work app's part of the program `quorate`.

mod documents;
mod queues;

use super::{Commands, with_commands};
use crate::{
    cli::{Failure, Program, block_on, single_threaded},
    work::Work,
};

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// List the queues with their tasks and workers, cancel the waiting tasks of one, or retry its failed tasks
    Queues(queues::Queues),
    /// Import the documents of a file into a collection, or export them
    Documents(documents::Documents),
}

pub(super) fn add_to(mut program: Program) -> Program {
    program.examples.token = "mailer --role write --only queues:mail";
    with_commands::<Command>(program).node(|builder| builder.app(Work::new()))
}

impl Commands for Command {
    fn run(self) -> Result<(), Failure> {
        match self {
            Self::Queues(args) => block_on(&single_threaded()?, queues::run(&args)),
            Self::Documents(args) => block_on(&single_threaded()?, documents::run(&args)),
        }
    }
}
