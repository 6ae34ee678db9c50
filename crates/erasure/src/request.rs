//! The body of a request for an erasure. Each [`Kind`](crate::Kind) can add a field to it.

use crate::Kinds;
use quorate_entity::EntityKey;
use quorate_http::{
    extract::parse,
    problem::{Code, Problem},
};
use serde::Deserialize;
use serde_json::{Map, Value};
use std::collections::BTreeSet;
use utoipa::{
    ToSchema,
    openapi::{
        OpenApi, RefOr,
        schema::{ArrayBuilder, Schema},
    },
};

/// Maximum number of entities that one request names.
pub const NAMED_MAX: usize = 1000;
const CUSTOMER_ID_CHARS_MAX: usize = 255;
const EMAIL_CHARS_MAX: usize = 254;

/// Says what to erase. It must name a customer, an e-mail address or at least one entity, and at most 1,000 entities.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"customer_id": "alice"}))]
pub struct CreateErasure {
    /// Redact the orders that have this `customer_id`, and their payments.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 255)]
    customer_id: Option<String>,
    /// Redact the orders that have this e-mail address in any letter case, and their payments.
    #[serde(default)]
    #[schema(min_length = 3, max_length = 254)]
    email: Option<String>,
    /// Entities of any erasable type, such as a payment without an order.
    #[serde(default)]
    #[schema(max_items = 1000)]
    entities: Vec<ErasedEntity>,
    /// Also redact orders with units left to ship, which lose their addresses. Otherwise the erasure waits for them.
    #[serde(default)]
    unshipped: bool,
    /// Change nothing, and list what would go.
    #[serde(default)]
    dry_run: bool,
}

/// An entity, by its type and id.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ErasedEntity {
    /// An erasable type, such as `order`, `payment`, `document` or `task`.
    #[serde(rename = "type")]
    #[schema(example = "payment")]
    entity_type: String,
    /// The id of a document is `<collection>:<id>`.
    #[schema(min_length = 1, max_length = 255, pattern = "^[!-.0-~]+$", example = "pay_01h2xcejqtf2nbrexx3vqjhp41")]
    id: String,
}

/// A request that was checked.
pub struct Request {
    pub customer_id: Option<String>,
    /// In lower case.
    pub email: Option<String>,
    /// Sorted, and each one once.
    pub entities: Vec<EntityKey>,
    pub unshipped: bool,
    pub is_dry_run: bool,
}

impl Request {
    pub fn read(mut body: Map<String, Value>, kinds: &Kinds) -> Result<Self, Problem> {
        refuse_unknown_fields(&body, kinds)?;
        let mut keys = take_fields(&mut body, kinds)?;
        let CreateErasure { customer_id, email, entities, unshipped, dry_run } =
            parse(Value::Object(body).to_string().as_bytes())?;
        for (at, ErasedEntity { entity_type, id }) in entities.into_iter().enumerate() {
            if kinds.get(&entity_type).is_none() {
                let detail = format!("must be one of: {}", kinds.types().join(", "));
                return Err(wrong(format!("entities[{at}].type"), detail));
            }
            keys.insert(EntityKey::new(entity_type, id).map_err(|error| wrong(format!("entities[{at}].id"), error))?);
        }
        if customer_id.as_ref().is_some_and(|id| !(1..=CUSTOMER_ID_CHARS_MAX).contains(&id.chars().count())) {
            return Err(wrong("customer_id", format!("must have 1 to {CUSTOMER_ID_CHARS_MAX} characters")));
        }
        let email = email.as_deref().map(address).transpose()?;
        if customer_id.is_none() && email.is_none() && keys.is_empty() {
            return Err(wrong("body", "must have a `customer_id` or an `email`, or name at least one entity"));
        }
        if keys.len() > NAMED_MAX {
            return Err(wrong("body", format!("names {} entities; the limit is {NAMED_MAX}", keys.len())));
        }
        Ok(Self { customer_id, email, entities: keys.into_iter().collect(), unshipped, is_dry_run: dry_run })
    }
}

/// Adds the fields of the kinds to the schema of the request.
pub fn describe_fields(description: &mut OpenApi, kinds: &Kinds) {
    let schema = description.components.as_mut().and_then(|components| components.schemas.get_mut("CreateErasure"));
    let Some(RefOr::T(Schema::Object(request))) = schema else { return };
    for (_, field) in kinds.fields() {
        let list = ArrayBuilder::new().items((field.schema)()).max_items(Some(NAMED_MAX));
        request.properties.insert(field.name.to_owned(), list.description(Some(field.description)).into());
    }
}

/// The address as orders are listed under it. A text such as `Ada <ada@example.org>` is refused: it would find nothing.
fn address(given: &str) -> Result<String, Problem> {
    let email = given.trim();
    let is_part = |part: &str| !part.is_empty() && !part.contains(|c: char| "@ \u{a0}".contains(c) || c.is_control());
    let is_address = email.split_once('@').is_some_and(|(name, host)| is_part(name) && is_part(host));
    if !is_address || given.chars().count() > EMAIL_CHARS_MAX {
        return Err(wrong(
            "email",
            format!("must be one e-mail address of at most {EMAIL_CHARS_MAX} characters, without a name"),
        ));
    }
    Ok(email.to_lowercase())
}

/// serde's own error would leave out the fields of the kinds.
fn refuse_unknown_fields(body: &Map<String, Value>, kinds: &Kinds) -> Result<(), Problem> {
    let mut known = vec!["customer_id", "email", "entities", "unshipped", "dry_run"];
    for (_, field) in kinds.fields() {
        known.push(field.name);
    }
    match body.keys().find(|name| !known.contains(&name.as_str())) {
        Some(name) => Err(wrong(name, format!("unknown field, expected one of `{}`", known.join("`, `")))),
        None => Ok(()),
    }
}

/// Removes the fields of the kinds from the body, and returns the entities that they name.
fn take_fields(body: &mut Map<String, Value>, kinds: &Kinds) -> Result<BTreeSet<EntityKey>, Problem> {
    let mut keys = BTreeSet::new();
    for (entity_type, field) in kinds.fields() {
        let Some(value) = body.remove(field.name) else { continue };
        let Value::Array(items) = value else { return Err(wrong(field.name, "must be a list")) };
        for (at, item) in items.iter().enumerate() {
            let key = (field.id_of)(item).and_then(|id| EntityKey::new(entity_type, id).map_err(|e| e.to_string()));
            keys.insert(key.map_err(|detail| wrong(format!("{}[{at}]", field.name), detail))?);
        }
    }
    Ok(keys)
}

fn wrong(field: impl Into<String>, detail: impl ToString) -> Problem {
    Problem::field(Code::ValidationFailed, field, detail.to_string())
}
