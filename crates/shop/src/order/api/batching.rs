//! Chooses the way in which a new order reserves its stock.

use crate::{
    order::model::{Command, Terms},
    stock::batch::Way,
};
use quorate_http::problem::Problem;
use quorate_runtime::Cluster;

/// Adds the choice to a command that places an order. Fails if the order needs batches, and the program has none.
pub(super) fn choose(cluster: &Cluster, command: Command) -> Result<Command, Problem> {
    let (order, has_cart) = match &command {
        Command::Place(order) | Command::PlaceWith(order, _) => (order, false),
        Command::PlaceOnTerms(order, _, terms) => (order, terms.reservation.is_some()),
        _ => return Ok(command),
    };
    let way = Way::choose(cluster, order.items.len(), has_cart)?;
    Ok(in_way(command, way))
}

pub(crate) fn in_way(command: Command, way: Way) -> Command {
    if way == Way::Chain {
        return command;
    }
    let (order, extras, mut terms): (_, _, Box<Terms>) = match command {
        Command::Place(order) => (order, Box::default(), Box::default()),
        Command::PlaceWith(order, extras) => (order, extras, Box::default()),
        Command::PlaceOnTerms(order, extras, terms) => (order, extras, terms),
        command => return command,
    };
    terms.is_batched = true;
    Command::PlaceAllLines(order, extras, terms)
}
