//! The placing of an order, and later changes of its contact and its metadata.

use super::{draft::Saga, reserve};
use crate::{
    fields::Checks,
    order::model::{Conflict, Extras, Fact, ID_BYTES_MAX, NewOrder, Rejection, Terms, Update},
};
use std::sync::Arc;

pub(super) fn place(
    saga: &mut Saga,
    order: NewOrder,
    extras: Option<Box<Extras>>,
    terms: Option<Box<Terms>>,
) -> Result<(), Rejection> {
    if saga.state().details.is_some() {
        return Err(Rejection::AlreadyExists);
    }
    if saga.id.len() > ID_BYTES_MAX {
        return Err(Rejection::Invalid { detail: format!("an order id has at most {ID_BYTES_MAX} bytes") });
    }
    let mut names = extras.iter().flat_map(|extras| &extras.names).flatten();
    if names.any(|name| name.starts_with(char::is_control)) {
        return Err(Rejection::Invalid { detail: "the name of a line has a control character".to_owned() });
    }
    let targets = extras.as_ref().map_or(&[][..], |extras| &extras.targets);
    let details = order.into_details(targets, saga.id, saga.now_ms);
    let details = Arc::new(details.map_err(|detail| Rejection::Invalid { detail })?);
    saga.emit(match (extras, terms) {
        (None, _) => Fact::Placed(details),
        (Some(extras), None) => Fact::PlacedWith(details, Arc::new(*extras)),
        (Some(extras), Some(terms)) => Fact::PlacedOnTerms(details, Arc::new(*extras), terms),
    });
    reserve::begin(saga);
    Ok(())
}

pub(super) fn update(saga: &mut Saga, update: Update) -> Result<(), Rejection> {
    if saga.state().redacted_at_ms.is_some() {
        return Err(Conflict::RedactedContact.into());
    }
    let details = saga.details().ok_or(Rejection::NotFound)?;
    let (mut contact, mut metadata) = (details.contact.clone(), details.metadata.clone());
    let Update { email, shipping_address, billing_address, metadata: changes } = update;
    contact.email = email.unwrap_or(contact.email);
    contact.shipping_address = shipping_address.unwrap_or(contact.shipping_address);
    contact.billing_address = billing_address.unwrap_or(contact.billing_address);
    for (key, value) in changes {
        match value {
            Some(value) => _ = metadata.insert(key, value),
            None => _ = metadata.remove(&key),
        }
    }
    // The limits hold for all members together.
    let mut checks = Checks::default();
    checks.metadata(&metadata);
    checks.finish(()).map_err(|errors| Rejection::Invalid { detail: errors[0].to_string() })?;
    if (&contact, &metadata) != (&details.contact, &details.metadata) {
        saga.emit(Fact::Updated { contact: Box::new(contact), metadata });
    }
    Ok(())
}
