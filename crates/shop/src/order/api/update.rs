//! `PATCH /v1/orders/{id}`.

use super::{view::OrderView, write::change};
use crate::{
    FieldError,
    fields::Checks,
    openapi::{ProblemResponse, WriteHeaders, metadata_changes},
    order::model::{Address, Command, Contact, Update},
};
use axum::{extract::Path, response::Response};
use quorate_http::{Routes, change::Change, problem::Problem, routes};
use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;
use utoipa::ToSchema;

pub(super) fn routes() -> Routes {
    routes![update]
}

/// Change the e-mail address, the addresses or the metadata of an order.
#[utoipa::path(
    patch, operation_id = "update_order", path = "/v1/orders/{id}", tag = "orders",
    params(("id" = String, Path), WriteHeaders),
    request_body = UpdateOrder,
    responses(
        (status = 200, description = "The order after it", body = OrderView),
        (status = 409, response = ProblemResponse),
    )
)]
async fn update(Path(id): Path<String>, order: Change<UpdateOrder>) -> Result<Response, Problem> {
    change(id, order, UpdateOrder::validate).await
}

/// Body of `PATCH /v1/orders/{id}`. Fields that are absent stay, and `null` removes one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"email": "ada@example.com", "metadata": {"gift": "yes"}}))]
pub struct UpdateOrder {
    /// The customer's new e-mail address; `null` removes it.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<String>, max_length = 254, pattern = r"^([^@\u0000-\u0020\u007f-\u00a0]+@[^@\u0000-\u0020\u007f-\u00a0]+)?$")]
    pub email: Option<Option<String>>,
    /// Replaces the whole shipping address; `null` removes it.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<Address>)]
    pub shipping_address: Option<Option<Address>>,
    /// Replaces the whole billing address; `null` removes it.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<Address>)]
    pub billing_address: Option<Option<Address>>,
    /// Members to add or replace; `null` removes one. The limits are those of a new order.
    #[serde(default)]
    #[schema(schema_with = metadata_changes)]
    pub metadata: BTreeMap<String, Option<String>>,
}

impl UpdateOrder {
    /// Builds the command, or reports all wrong fields at once.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let Self { email, shipping_address, billing_address, metadata } = self;
        let mut checks = Checks::default();
        let set = metadata.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
        checks.metadata(&set.collect());
        let given = (email.is_some(), shipping_address.is_some(), billing_address.is_some());
        let contact = Contact {
            email: email.flatten(),
            shipping_address: shipping_address.flatten(),
            billing_address: billing_address.flatten(),
        };
        let contact = contact.checked(&mut checks);
        let update = Update {
            email: given.0.then_some(contact.email),
            shipping_address: given.1.then_some(contact.shipping_address),
            billing_address: given.2.then_some(contact.billing_address),
            metadata,
        };
        checks.finish(Command::Update(Box::new(update)))
    }
}

/// Distinguishes a `null` from an absent field.
pub(super) fn given<'de, T: Deserialize<'de>, D: Deserializer<'de>>(field: D) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}
