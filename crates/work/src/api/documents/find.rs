//! The queries of `GET /v1/documents/{collection}`.

use super::DocumentView;
use crate::{
    api::upgrade,
    documents::{
        Document,
        collections::{
            builder,
            declaration::{Declaration, Declared},
            finder::{self, Found, OVERSIZED_BYTES_MAX, OVERSIZED_MAX, Refused, Search},
            index::{ENTRIES_MAX, FIELDS_MAX, check_field},
            query::{Bounds, CURSOR_MARK, Plan, Query},
            value::{Kind, Value},
        },
    },
};
use quorate_entity::EntityKey;
use quorate_http::{
    Api,
    extract::{Params, invalid},
    lists::{Asked, no_place},
    problem::{Code, Problem},
    reply::List,
    resource::Shown,
};
use quorate_runtime::cluster::{Consistency, Unavailable};
use serde_json::json;
use std::ops::Bound;
use utoipa::IntoParams;

/// The parameters of a query. OpenAPI cannot describe `eq.<field>`.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[allow(dead_code, reason = "it only describes")]
pub struct QueryParams {
    /// The last field of an index, which sorts the result. With `-` before it, the highest value comes first.
    #[param(min_length = 1, max_length = 129)]
    order: Option<String>,
    /// Only documents whose last field is above this number or RFC 3339 time.
    #[param(min_length = 1)]
    gt: Option<String>,
    /// Only documents whose last field is at least this number or RFC 3339 time.
    #[param(min_length = 1)]
    gte: Option<String>,
    /// Only documents whose last field is below this number or RFC 3339 time.
    #[param(min_length = 1)]
    lt: Option<String>,
    /// Only documents whose last field is at most this number or RFC 3339 time.
    #[param(min_length = 1)]
    lte: Option<String>,
}

/// Takes the parameters of a query; `None` if there are none.
pub fn query(params: &mut Params) -> Result<Option<Query>, Problem> {
    let mut query = Query { bounds: bounds(params)?, ..Query::default() };
    for (field, text) in params.take_prefixed("eq.", "eq.<field>") {
        let wrong = |detail: &str| invalid(&format!("eq.{field}"), detail);
        check_field(&field).map_err(|rule| wrong(&rule))?;
        let value = Value::of_parameter(&text);
        let value = value.ok_or_else(|| wrong("must be no object and no array; name one member or element"))?;
        if query.equal.insert(field.clone(), value).is_some() {
            return Err(wrong("was given more than once"));
        }
    }
    if let Some(order) = params.take("order")? {
        let field = order.strip_prefix('-').unwrap_or(&order);
        check_field(field).map_err(|rule| invalid("order", rule))?;
        if !query.equal.contains_key(field) {
            (query.order, query.descending) = (Some(field.to_owned()), order.starts_with('-'));
        } else if query.bounds.is_some() {
            return Err(invalid("order", format!("`{field}` cannot have both a value and bounds")));
        }
    }
    Ok((!query.equal.is_empty() || query.order.is_some() || query.bounds.is_some()).then_some(query))
}

fn bounds(params: &mut Params) -> Result<Option<Bounds>, Problem> {
    let mut kind = None;
    let mut bound = |excluding: &'static str, including: &'static str| -> Result<Bound<Value>, Problem> {
        let (name, text) = match (params.take(excluding)?, params.take(including)?) {
            (None, None) => return Ok(Bound::Unbounded),
            (Some(text), None) => (excluding, text),
            (None, Some(text)) => (including, text),
            (Some(_), Some(_)) => return Err(invalid(excluding, format!("cannot be combined with `{including}`"))),
        };
        let with_kind =
            |value: Value| Some(([Kind::Number, Kind::Time].into_iter().find(|kind| value.is(*kind))?, value));
        let (found, value) = Value::of_parameter(&text).and_then(with_kind).ok_or_else(|| {
            invalid(name, "must be a number, or an RFC 3339 time like 2026-11-23T21:20:24Z (in a URL `+` is %2B)")
        })?;
        if *kind.get_or_insert(found) != found {
            return Err(invalid(name, "both bounds must be numbers, or both must be times"));
        }
        Ok(if name == excluding { Bound::Excluded(value) } else { Bound::Included(value) })
    };
    let (low, high) = (bound("gt", "gte")?, bound("lt", "lte")?);
    Ok(kind.map(|kind| Bounds { kind, low, high }))
}

/// A page of the result, from the first fitting index that is ready.
pub async fn page(api: &Api, collection: &str, query: &Query, asked: &Asked) -> Result<List<DocumentView>, Problem> {
    upgrade::require(api, "a query on documents")?;
    let declared = api.cluster.entity::<Declaration>(collection).state(Consistency::Linearizable).await?;
    let plans = plans(collection, query, &declared.state)?;
    let first = search(api, collection, &plans, asked).await;
    // A shard may not know the index yet, for example just after a restore. A small one is ready when it is announced.
    if first.as_ref().is_err_and(|problem| problem.code == Code::IndexBuilding)
        && builder::announce(&api.cluster, collection, &declared.state, declared.version).await.is_ok()
    {
        return search(api, collection, &plans, asked).await;
    }
    first
}

async fn search(api: &Api, collection: &str, plans: &[Plan], asked: &Asked) -> Result<List<DocumentView>, Problem> {
    let mut building = None;
    for plan in plans {
        let Some(from) = start(api, collection, plan, asked).await? else { continue };
        let (limit, consistency) = (asked.limit, asked.consistency);
        let search =
            Search { collection: collection.to_owned(), plan: plan.clone(), from, until: None, limit, consistency };
        match finder::find(&api.cluster, search, api.options.write_timeout).await {
            Ok(part) => {
                let view = |Found { position, id, version, state }: Found| {
                    Some(DocumentView { cursor: Some(plan.cursor(&position)), ..Document::view(&id, &state, version)? })
                };
                return Ok(List {
                    has_more: part.rest.is_some(),
                    data: part.found.into_iter().filter_map(view).collect(),
                });
            }
            Err(Refused::Building) => building = building.or(Some(json!(plan.fields))),
            Err(Refused::Oversized(id)) => return Err(oversized(plan, &id)),
            Err(Refused::Unavailable(unavailable)) => return Err(of_read(unavailable)),
        }
    }
    Err(match building {
        Some(index) => Problem::new(Code::IndexBuilding, format!("the index {index} of `{collection}` is being built"))
            .with("index", index),
        None => invalid(
            "starting_after",
            "has no place in this result; send the `cursor` of the last document, which stays valid after its deletion",
        ),
    })
}

/// The plans for all declared indexes that fit; at least one.
fn plans(collection: &str, query: &Query, declared: &Declared) -> Result<Vec<Plan>, Problem> {
    let plans = query.plans(&declared.indexes);
    let has_unnamed_field = query.bounds.is_some() && query.order.is_none();
    match &plans[..] {
        [] => Err(no_index(collection, query, has_unnamed_field)),
        [first, others @ ..] if has_unnamed_field => {
            match others.iter().find(|other| other.fields.last() != first.fields.last()) {
                Some(other) => {
                    let (first, other) = (json!(first.fields), json!(other.fields));
                    Err(invalid("order", format!("must name the field of the bounds: {first} and {other} both fit")))
                }
                None => Ok(plans),
            }
        }
        _ => Ok(plans),
    }
}

/// The first position after `starting_after`; `None` if that has no place in this index.
async fn start(api: &Api, collection: &str, plan: &Plan, asked: &Asked) -> Result<Option<Vec<u8>>, Problem> {
    let Some(last) = &asked.starting_after else { return Ok(Some(Vec::new())) };
    let id = format!("{collection}:{last}");
    let position = if last.contains(CURSOR_MARK) {
        plan.position_in(last)
    } else if EntityKey::check_id(&id).is_err() {
        return Err(no_place(last, "document"));
    } else if plan.is_sorted_by_id() {
        plan.position_if_equal(&id, "null")
    } else {
        let found = api.cluster.entity::<Document>(id.as_str()).state(Consistency::Linearizable).await?;
        found.state.json.and_then(|json| plan.position_if_equal(&id, json.as_str()))
    };
    Ok(position.map(|position| [position, vec![0]].concat()))
}

fn no_index(collection: &str, query: &Query, has_unnamed_field: bool) -> Problem {
    let mut fields = query.wanted_index();
    if has_unnamed_field {
        fields.push("<field of the bounds>".to_owned());
    }
    let index = json!(fields);
    let detail = match fields.len() {
        0..=FIELDS_MAX => {
            format!("the query needs the index {index}; declare it with PUT /v1/collections/{collection}")
        }
        count => format!("the query needs an index of {count} fields, and an index has at most {FIELDS_MAX}"),
    };
    Problem::new(Code::NoIndex, detail).with("index", index)
}

fn oversized(plan: &Plan, id: &str) -> Problem {
    let (index, mebibytes) = (json!(plan.fields), OVERSIZED_BYTES_MAX >> 20);
    let document = id.split_once(':').map_or(id, |(_, document)| document);
    let detail = format!(
        "too many documents have more than {ENTRIES_MAX} entries in the index {index}, for example `{document}`: the \
         limit is {OVERSIZED_MAX} such documents and {mebibytes} MiB in each shard; shorten their arrays"
    );
    Problem::new(Code::Conflict, detail).with("index", index)
}

/// A request to a service has an unknown outcome if its owner does not answer. A read has changed nothing.
pub fn of_read(unavailable: Unavailable) -> Problem {
    match unavailable {
        Unavailable::OutcomeUnknown { shard } => Unavailable::NoQuorum { shard }.into(),
        other => other.into(),
    }
}
