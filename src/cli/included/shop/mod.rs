//! The shop's part of the program `quorate`.

mod demo;
mod reconcile;
mod sagas;
mod webhooks;

use super::{Commands, with_commands};
use crate::{
    cli::{Failure, Program, block_on, multi_threaded, single_threaded},
    shop::Shop,
};

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Start three nodes, kill one while orders are placed, and check that nothing is lost
    Demo(demo::Demo),
    /// List the orders, payments and reservations in progress, and what each waits for
    Sagas(sagas::Sagas),
    /// Compare the payments of a period with Stripe's records, and record what Stripe has done
    Reconcile(reconcile::Reconcile),
    /// Resume the webhook endpoints that a restore has suspended
    Webhooks(webhooks::Webhooks),
}

pub(super) fn add_to(mut program: Program) -> Program {
    program.examples.first_steps = "  quorate demo                     see an order survive the death of its node\n";
    program.examples.requests = first_order;
    with_commands::<Command>(program).node(|builder| builder.app(Shop::new()))
}

impl Commands for Command {
    fn run(self) -> Result<(), Failure> {
        match self {
            Self::Demo(args) => block_on(&multi_threaded()?, demo::run(args)),
            Self::Sagas(args) => block_on(&single_threaded()?, sagas::run(&args)),
            Self::Reconcile(args) => block_on(&single_threaded()?, reconcile::run(&args)),
            Self::Webhooks(args) => block_on(&single_threaded()?, webhooks::run(&args)),
        }
    }
}

fn first_order(first: &str, last: &str) -> String {
    format!(
        r#"
Try it: put something in stock, order it and wait for the outcome, read it from another node.

  curl -sX PUT http://{first}/v1/inventory/widget -H 'content-type: application/json' -d '{{"on_hand":100}}'
  curl -sX POST http://{first}/v1/orders -H 'content-type: application/json' -H 'idempotency-key: try-1' -H 'prefer: wait=5' \
    -d '{{"customer_id":"alice","currency":"USD","payment_method":"pm_card_ok","items":[{{"sku":"widget","quantity":2,"unit_price":1999}}]}}'
  curl -s http://{last}/v1/inventory/widget
"#
    )
}
