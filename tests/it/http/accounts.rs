//! The account of an order: credits, undone payments and lost disputes.
