//! The queries of `GET /v1/documents/{collection}`.

use super::DocumentView;
use crate::documents::{
    Document,
    collections::{
        builder,
        counter::{self, Count},
        declaration::{Declaration, Declared},
        finder::{self, Found, OVERSIZED_BYTES_MAX, OVERSIZED_MAX, Refused, Search},
        index::{ENTRIES_MAX, FIELDS_MAX},
        query::{CURSOR_MARK, Plan, Query},
    },
};
use quorate_entity::EntityKey;
use quorate_http::{
    Api,
    extract::invalid,
    lists::{Asked, no_place},
    problem::{Code, Problem},
    reply::List,
    resource::Shown,
};
use quorate_runtime::cluster::{Consistency, Unavailable};
use serde_json::json;

/// A page of the result, from the first fitting index that is ready.
pub async fn page(api: &Api, collection: &str, query: &Query, asked: &Asked) -> Result<List<DocumentView>, Problem> {
    with_plans(api, collection, query, |plans| search(api, collection, plans, asked)).await
}

/// The number of documents in the result; without a query, in the collection.
pub async fn count(api: &Api, collection: &str, query: Option<&Query>) -> Result<u64, Problem> {
    match query {
        Some(query) => with_plans(api, collection, query, |plans| count_first_ready(api, collection, plans)).await,
        None => count_by(api, collection, None).await,
    }
}

/// Calls `run` with the plans for all declared indexes that fit.
async fn with_plans<T, Run: Future<Output = Result<T, Problem>>>(
    api: &Api,
    collection: &str,
    query: &Query,
    run: impl Fn(Vec<Plan>) -> Run,
) -> Result<T, Problem> {
    let declared = api.cluster.entity::<Declaration>(collection).state(Consistency::Linearizable).await?;
    let plans = plans(collection, query, &declared.state)?;
    let first = run(plans.clone()).await;
    // A shard may not know the index yet, for example just after a restore. A small one is ready when it is announced.
    if first.as_ref().is_err_and(|problem| problem.code == Code::IndexBuilding)
        && builder::announce(&api.cluster, collection, &declared.state, declared.version).await.is_ok()
    {
        return run(plans).await;
    }
    first
}

async fn count_first_ready(api: &Api, collection: &str, plans: Vec<Plan>) -> Result<u64, Problem> {
    let mut building = None;
    for plan in plans {
        match count_by(api, collection, Some(plan)).await {
            Err(problem) if problem.code == Code::IndexBuilding => building = building.or(Some(problem)),
            counted => return counted,
        }
    }
    Err(building.expect("a query has at least one plan"))
}

async fn count_by(api: &Api, collection: &str, plan: Option<Plan>) -> Result<u64, Problem> {
    let count = Count { collection: collection.to_owned(), plan };
    let counted = counter::count(&api.cluster, &count, api.options.write_timeout).await;
    counted.map_err(|refused| of_refusal(collection, count.plan.as_ref().map_or(&[], |plan| &plan.fields), refused))
}

async fn search(api: &Api, collection: &str, plans: Vec<Plan>, asked: &Asked) -> Result<List<DocumentView>, Problem> {
    let mut building = None;
    for plan in &plans {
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
            Err(Refused::Building) => building = building.or(Some(plan)),
            Err(refused) => return Err(of_refusal(collection, &plan.fields, refused)),
        }
    }
    Err(match building {
        Some(plan) => of_refusal(collection, &plan.fields, Refused::Building),
        None => invalid(
            "starting_after",
            "has no place in this result; send the `cursor` of the last document, which stays valid after its deletion",
        ),
    })
}

/// The plans for all declared indexes that fit; at least one.
fn plans(collection: &str, query: &Query, declared: &Declared) -> Result<Vec<Plan>, Problem> {
    let plans = query.plans(&declared.indexes);
    let has_unnamed_field = query.last.is_some() && query.order.is_none();
    match &plans[..] {
        [] => Err(no_index(collection, query, has_unnamed_field)),
        [first, others @ ..] if has_unnamed_field => {
            match others.iter().find(|other| other.fields.last() != first.fields.last()) {
                Some(other) => {
                    let (first, other) = (json!(first.fields), json!(other.fields));
                    Err(invalid(
                        "order",
                        format!("must name the field of the prefix or the bounds: {first} and {other} both fit"),
                    ))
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

fn of_refusal(collection: &str, fields: &[String], refused: Refused) -> Problem {
    match refused {
        Refused::Building => {
            let index = json!(fields);
            let detail = format!("the index {index} of `{collection}` is being built");
            Problem::new(Code::IndexBuilding, detail).with("index", index)
        }
        Refused::Oversized(id) => oversized(fields, &id),
        Refused::Unavailable(unavailable) => of_read(unavailable),
    }
}

fn oversized(fields: &[String], id: &str) -> Problem {
    let (index, mebibytes) = (json!(fields), OVERSIZED_BYTES_MAX >> 20);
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
