//! Decides which fields a query means, before an index answers it. A query that can mean two things is refused.

use super::{find::of_refusal, parameters::Conditions};
use crate::documents::{
    collections::{
        declaration::Declared,
        field::{OwnField, shown},
        index::{self, FIELDS_MAX},
        query::{Plan, Query},
        usage::{self, Question, Usage},
    },
    id_of,
};
use quorate_http::{
    Api,
    extract::invalid,
    problem::{Code, Problem},
};
use quorate_runtime::__private::Feature;
use serde_json::json;
use std::collections::BTreeSet;

/// The plans for all declared indexes that fit; at least one.
pub async fn plans(
    api: &Api,
    collection: &str,
    conditions: &Conditions,
    declared: &Declared,
) -> Result<Vec<Plan>, Problem> {
    let mut conditions = conditions.clone();
    if conditions.has_unnamed_field() {
        conditions.order = Some(only_open_field(&conditions, declared).ok_or_else(unnamed_field)?.to_owned());
    }
    let mut id_names = vec![OwnField::Id.in_entry()];
    for own in OwnField::ALL {
        let Some(parameter) = conditions.parameter_of(own.name()) else { continue };
        match usage_of(api, collection, own, declared).await? {
            Some(Usage { with: Some(with), without: Some(without) }) => {
                return Err(ambiguous(&parameter, own, id_of(&with), id_of(&without)));
            }
            Some(Usage { with: None, .. }) if own == OwnField::Id => id_names.push(own.name().to_owned()),
            _ => {}
        }
    }
    let query = conditions.query(&id_names)?;
    let plans = query.plans(&declared.indexes);
    if plans.is_empty() { Err(no_index(api, collection, &query, declared)) } else { Ok(plans) }
}

/// The field in which all indexes end, apart from those that end in a field with a value.
fn only_open_field<'a>(conditions: &Conditions, declared: &'a Declared) -> Option<&'a str> {
    let last_fields = declared.indexes.iter().filter_map(|fields| fields.last()).map(|field| shown(field));
    let mut open: BTreeSet<&str> = last_fields.filter(|field| conditions.parameter_of(field).is_none()).collect();
    open.pop_first().filter(|_| open.is_empty())
}

/// `None` if no index lets this name stand for the field of the entry.
async fn usage_of(api: &Api, collection: &str, field: OwnField, declared: &Declared) -> Result<Option<Usage>, Problem> {
    let stored = field.in_either();
    let indexes: Vec<_> = declared.indexes.iter().filter(|fields| fields.contains(&stored)).collect();
    let Some(first) = indexes.first() else { return Ok(None) };
    let definitions = indexes.iter().map(|fields| index::definition(fields)).collect();
    let question = Question { collection: collection.to_owned(), field, definitions };
    let usage = usage::ask(&api.cluster, &question, api.options.write_timeout).await;
    usage.map(Some).map_err(|refused| of_refusal(collection, first, refused))
}

fn unnamed_field() -> Problem {
    invalid("order", "must name the field of the prefix or the bounds, as in `order=total&gte=1000`")
}

fn ambiguous(parameter: &str, own: OwnField, with: &str, without: &str) -> Problem {
    let name = own.name();
    let choice = how_to_choose(own);
    let detail =
        format!("`{name}` is ambiguous: the document `{with}` has such a field, and `{without}` has none; {choice}");
    invalid(parameter, detail)
}

fn how_to_choose(own: OwnField) -> String {
    format!(
        "in the index and in the query, write `{}` for the entry's own field, or `{}` for that of the documents",
        own.in_entry(),
        own.in_document()
    )
}

fn no_index(api: &Api, collection: &str, query: &Query, declared: &Declared) -> Problem {
    let fields = query.wanted_index();
    let index = json!(fields);
    if fields.len() > FIELDS_MAX {
        let detail =
            format!("the query needs an index of {} fields, and an index has at most {FIELDS_MAX}", fields.len());
        return Problem::new(Code::NoIndex, detail).with("index", index);
    }
    let mut clauses =
        vec![format!("the query needs the index {index}; declare it with PUT /v1/collections/{collection}")];
    for own in fields.iter().filter_map(|field| OwnField::named(field)) {
        let name = own.name();
        let meaning = if declared.has(name) || !api.cluster.supports(Feature::EntryFields) {
            "here means only the field of the documents"
        } else {
            "means the entry's own field unless the documents have such a field"
        };
        clauses.push(format!("`{name}` {meaning}; to choose, {}", how_to_choose(own)));
    }
    Problem::new(Code::NoIndex, clauses.join("; ")).with("index", index)
}
