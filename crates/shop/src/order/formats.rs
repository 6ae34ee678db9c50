//! Chooses the form of a command that all nodes of the cluster can read.

use super::{Command, Extras, NewOrder, terms::Terms};
use crate::{
    payment::is_confirmation_token,
    stock::{batch, change::allow_skus},
};
use quorate_http::problem::Problem;
use quorate_runtime::{__private::Feature, Cluster};

/// An error if the command has no such form yet.
pub(super) fn readable(cluster: &Cluster, command: Command) -> Result<Command, Problem> {
    let feature = match command {
        Command::Place(order) => return placement(cluster, order, None, None),
        Command::PlaceWith(order, extras) => return placement(cluster, order, Some(extras), None),
        Command::PlaceOnTerms(order, extras, terms) => return placement(cluster, order, Some(extras), Some(terms)),
        Command::CancelWith { items, reason, restock: true, strict } if !cluster.supports(Feature::StaffRequests) => {
            let older = if strict { Command::CancelItems { items, reason } } else { Command::Cancel { reason } };
            return readable(cluster, older);
        }
        Command::ReturnWith { .. } => Feature::ReturnOptions,
        Command::CancelItems { .. } => Feature::CancelItems,
        Command::CorrectTracking { .. } => Feature::TrackingCorrection,
        Command::CancelWith { .. }
        | Command::ReturnFor { .. }
        | Command::Resolve(_)
        | Command::RecordPayment { .. }
        | Command::UndoFulfillment { .. } => Feature::StaffRequests,
        _ => return Ok(command),
    };
    cluster.require(feature)?;
    Ok(command)
}

fn placement(
    cluster: &Cluster,
    order: Box<NewOrder>,
    extras: Option<Box<Extras>>,
    mut terms: Option<Box<Terms>>,
) -> Result<Command, Problem> {
    let needs = [
        (Feature::ConfirmationToken, is_confirmation_token(&order.payment_method)),
        (Feature::OrderTerms, terms.is_some()),
        (Feature::OrderExtras, extras.is_some()),
        (Feature::Baskets, order.is_large()),
    ];
    for (feature, is_needed) in needs {
        if is_needed {
            cluster.require(feature)?;
        }
    }
    allow_skus(cluster, order.items.iter().map(|item| item.sku.as_str()))?;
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
