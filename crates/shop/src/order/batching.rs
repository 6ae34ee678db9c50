//! Decides whether a new order reserves its stock in batches.

use super::{Command, Extras, NewOrder, terms::Terms};
use crate::stock::batch;
use quorate_http::problem::Problem;
use quorate_runtime::Cluster;

/// Adds the choice to a command that places an order. Fails if the order needs batches, and the program has none.
pub(super) fn choose(cluster: &Cluster, command: Command) -> Result<Command, Problem> {
    match command {
        Command::Place(order) => placement(cluster, order, None, None),
        Command::PlaceWith(order, extras) => placement(cluster, order, Some(extras), None),
        Command::PlaceOnTerms(order, extras, terms) => placement(cluster, order, Some(extras), Some(terms)),
        command => Ok(command),
    }
}

fn placement(
    cluster: &Cluster,
    order: Box<NewOrder>,
    extras: Option<Box<Extras>>,
    mut terms: Option<Box<Terms>>,
) -> Result<Command, Problem> {
    let has_cart = terms.as_ref().is_some_and(|terms| terms.reservation.is_some());
    if batch::is_used(cluster, order.items.len(), has_cart)? {
        terms.get_or_insert_default().is_batched = true;
    }
    Ok(match (extras, terms) {
        (None, None) => Command::Place(order),
        (Some(extras), None) => Command::PlaceWith(order, extras),
        (extras, Some(terms)) => Command::PlaceOnTerms(order, extras.unwrap_or_default(), terms),
    })
}
